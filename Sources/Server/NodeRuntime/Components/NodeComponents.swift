/// Builds the components of one replica, layer by layer, and registers them with the event loop.
///
/// A component retains only components of earlier layers. Calls to later layers go through closures that
/// capture `unowned`, so there are no retain cycles.
struct NodeComponents {
    /// What the components of a namespace's replica use in place of the process's own.
    struct Host {
        let root: RootReplica
        let locator: ReplicaLocator
    }

    let services: RequestServices
    let network: NetworkComponents
    let hostedReplica: HostedReplica
    let operations: OperationsComponents
    let cluster: ClusterComponents
    let shutdown: ShutdownCoordinator
    let queries: NodeQueryHandler
    let requestRouter: RequestRouter
    let resumer: RequestResumer
    let inputRouter: InputRouter
    let effectRouter: EffectRouter

    /// `host` is nil for the root replica.
    init(core: ReplicaCore, process: ProcessResources, scheduler: TurnScheduler, host: Host? = nil) {
        services = RequestServices(
            core: core, transport: process.http, accounting: process.http, gate: process.gate,
            datagrams: process.datagrams, auditFile: process.auditFile, processID: process.processID,
            admissionHost: AdmissionAdapter(
                core: core, passwordQueue: process.passwordQueue, recoveryToken: process.machineToken),
            root: host?.root.services)
        network = NetworkComponents(services: services, process: process)
        if let root = host?.root { network.formatLevels.rootLevel = { root.level } }
        let replica = HostedReplica(services: services, network: network, process: process)
        hostedReplica = replica
        let auth = AuthComponents(services: services, replica: replica, process: process)
        operations = OperationsComponents(
            services: services, network: network, replica: replica, process: process,
            memory: host?.root.memory)
        let messaging = MessagingComponents(
            services: services, network: network, replica: replica, operations: operations, process: process)
        cluster = ClusterComponents(
            services: services, network: network, replica: replica, operations: operations,
            process: process, locator: host?.locator)
        shutdown = ShutdownCoordinator(
            environment: services.environment, core: services.core, http: process.http,
            buffers: services.buffers, responder: services.responder, participants: messaging.participants,
            downloads: operations.downloads, gossip: cluster.gossip, hostedReplica: hostedReplica)
        queries = NodeQueryHandler(
            environment: services.environment, core: services.core, waiters: services.waiters,
            trail: services.trail, datagrams: process.datagrams, diskQueue: process.queues.disk,
            quorum: services.quorum, clocks: services.clocks, responder: services.responder,
            longPolls: replica.longPolls, directory: messaging.directory, inboxReader: messaging.inboxReader,
            participants: messaging.participants, consistency: operations.consistency,
            statusReporter: operations.statusReporter, downloads: operations.downloads,
            diagnostics: operations.diagnostics, exporter: operations.exporter, sampler: operations.sampler)
        let dispatcher: PlanDispatcher = PlanDispatcher(
            services: services, replica: replica, auth: auth, messaging: messaging,
            faultEndpoint: operations.faultEndpoint, queries: queries)
        requestRouter = RequestRouter(
            services: services, gate: process.gate, peers: cluster.peerRouter.route(_:on:),
            dispatch: dispatcher.dispatch)
        resumer = RequestResumer(
            environment: services.environment, responder: services.responder,
            reads: replica.reads, coordination: replica.coordination, leadership: replica.leadership,
            largeBodies: auth.largeBodies,
            messageSender: messaging.messageSender, globalSnapshots: messaging.globalSnapshots,
            downloads: operations.downloads, queries: queries)
        inputRouter = InputRouter(
            environment: services.environment, core: services.core, metrics: services.metrics,
            doctor: services.doctor, waiters: services.waiters, gate: process.gate,
            datagrams: process.datagrams, serverSecrets: process.serverSecrets, explainer: services.explainer,
            reads: replica.reads, issuer: auth.issuer,
            resources: operations.resources, backups: operations.backups, downloads: operations.downloads,
            snapshots: cluster.snapshots, discovery: cluster.discovery, peerRouter: cluster.peerRouter,
            queries: queries, health: replica.health)
        effectRouter = EffectRouter(
            environment: services.environment, core: services.core, metrics: services.metrics,
            inboxes: services.inboxes, outbox: services.outbox, peerChannel: process.peerChannel,
            diskQueue: process.queues.disk, checkpointQueue: process.queues.checkpoints,
            tracer: services.tracer,
            explainer: services.explainer, peerSender: network.peerSender, directory: messaging.directory,
            snapshotRecorder: messaging.snapshotRecorder, receiver: messaging.receiver,
            participants: messaging.participants, resources: operations.resources,
            consistency: operations.consistency, snapshots: cluster.snapshots, hostedReplica: hostedReplica,
            resumer: resumer)

        replica.longPolls.onDue = { [unowned resumer] in resumer.resume($0, isOver: $1) }
        for component in registrationOrder(auth, messaging) { component?.register(with: scheduler) }
    }

    /// Returns the components in the order in which their hooks run, both within each event loop phase and
    /// when a request closes.
    private func registrationOrder(
        _ auth: AuthComponents, _ messaging: MessagingComponents
    ) -> [(any LoopComponent)?] {
        let replica = hostedReplica
        /// A component that works on the process's sockets, keys or diagnostics runs only in the root
        /// replica.
        func ifRoot(_ component: some LoopComponent) -> (any LoopComponent)? {
            services.environment.isRoot ? component : nil
        }
        return [
            services.responder, replica, effectRouter,
            // Diagnostics take their samples after the gossip timers have run, and before gossip publishes
            // its changes.
            operations.resources, ifRoot(operations.diagnostics), ifRoot(operations.collector),
            ifRoot(cluster.gossip), operations.sampler,
            services.auditor, ifRoot(services.rateLimits), ifRoot(auth.largeBodies), replica.imports,
            ifRoot(messaging.receiver), replica.holds, network.injector, replica.voteCheck,
            operations.consistency,
            network.formatLevels, network.linkProber, cluster.membership, operations.backups,
            // The reauthorizer runs after membership, and before any component that delivers data to a
            // client.
            auth.reauthorizer,
            ifRoot(cluster.peerAuth), operations.serviceState, ifRoot(messaging.snapshotRecorder),
            services.explainer,
            ifRoot(cluster.discovery), replica.membershipWaits, shutdown, services.clocks,
            replica.reads, replica.longPolls, replica.writes, services.buffers, operations.downloads,
            replica.watches, replica.streamer, replica.reaper,
            replica.heartbeats, replica.health,
            // These come after the component that releases a disconnected client's lease, because that
            // release still needs the caller's permissions.
            services.tracer, services.permissions, cluster.peerConnections,
        ]
    }
}
