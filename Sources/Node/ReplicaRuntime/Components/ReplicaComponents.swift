package import NodeSettings

/// Builds the components of one replica, layer by layer, and registers them with the event loop.
///
/// A component retains only components of earlier layers. Calls to later layers go through closures that
/// capture `unowned`, so there are no retain cycles.
package struct ReplicaComponents {

    package let services: RequestServices
    package let network: NetworkComponents
    package let hostedReplica: HostedReplica
    package let operations: OperationsComponents
    package let cluster: ClusterComponents
    package let drain: DrainCoordinator
    package let queries: ReplicaQueryHandler
    package let requestRouter: RequestRouter
    package let inputRouter: InputRouter

    package init(
        services: RequestServices, network: NetworkComponents, resources: ReplicaResources,
        locator: any PeerLocator, scheduler: TurnScheduler
    ) {
        self.services = services
        self.network = network
        let replica: HostedReplica = HostedReplica(services: services, network: network)
        hostedReplica = replica
        operations = OperationsComponents(
            services: services, network: network, replica: replica, owned: resources)
        cluster = ClusterComponents(
            services: services, network: network, replica: replica, operations: operations, locator: locator)
        drain = DrainCoordinator(services: services, hostedReplica: replica, downloads: operations.downloads)
        queries = ReplicaQueryHandler(
            services: services, operations: operations, longPolls: replica.longPolls)
        let dispatcher: PlanDispatcher = PlanDispatcher(
            services: services, replica: replica, queries: queries)
        requestRouter = RequestRouter(
            services: services, gate: services.gate, peers: cluster.peerRouter.route(_:on:),
            dispatch: dispatcher.dispatch)
        let resumer: RequestResumer = RequestResumer(
            services: services, replica: replica, downloads: operations.downloads, queries: queries)
        inputRouter = InputRouter(
            services: services, replica: replica, operations: operations, snapshots: cluster.snapshots,
            peerRouter: cluster.peerRouter, queries: queries)
        let effectRouter: EffectRouter = EffectRouter(
            services: services, operations: operations, peerSender: network.peerSender,
            snapshots: cluster.snapshots, hostedReplica: hostedReplica, resumer: resumer)

        replica.longPolls.onDue = { [unowned resumer] in resumer.resume($0, isOver: $1) }
        for component in registrationOrder(effectRouter) { component?.register(with: scheduler) }
    }

    /// Initializes the components from the restored state, before the first turn.
    package func prepare() throws(StartError) {
        precondition(services.admissionHost.authority != nil, "the replica can't check passwords")
        services.permissions.assessAuthState()
        try operations.serviceState.restore(from: services.records)
    }

    /// Returns the components in the order in which their hooks run, both within each event loop phase and
    /// when a request closes.
    private func registrationOrder(_ effectRouter: EffectRouter) -> [(any LoopComponent)?] {
        let replica: HostedReplica = hostedReplica
        return [
            services.responder, replica, effectRouter, operations.resources, operations.sampler,
            services.auditor, replica.holds, network.injector, replica.voteCheck,
            operations.consistency,
            network.formatLevels, network.linkProber, cluster.membership, operations.restoredLocks,
            operations.backups,
            // The reauthorizer runs after membership, and before any component that delivers data to a
            // client.
            Reauthorizer(services: services, replica: replica), operations.serviceState,
            services.explainer, replica.deferred, drain, services.clocks,
            replica.reads, replica.longPolls, replica.writes, services.buffers, operations.downloads,
            replica.watches, replica.streamer, replica.reaper, replica.waiterRenewer,
            replica.heartbeats, replica.health, replica.messages, replica.inboxes.renewer,
            // These come after the component that releases a disconnected client's lease, because that
            // release still needs the caller's permissions.
            services.tracer, services.permissions, cluster.peerConnections,
        ]
    }
}
