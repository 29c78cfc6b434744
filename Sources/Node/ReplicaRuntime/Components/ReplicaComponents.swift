import NodeServices

/// Builds the components of one replica, layer by layer.
///
/// A component retains only components of earlier layers. Calls to later layers go through closures that
/// capture `unowned`, so there are no retain cycles.
package struct ReplicaComponents {
    package let base: BaseComponents
    package let network: NetworkComponents
    package let handlers: RequestHandlers
    package let operations: OperationsComponents
    package let cluster: ClusterComponents
    package let drain: DrainCoordinator
    package let queries: ReplicaQueryHandler
    let requestRouter: RequestRouter
    let inputRouter: InputRouter
    let turn: ReplicaTurn

    init(
        core: ReplicaCore, shared: SharedServices, resources: ReplicaResources,
        requests: InFlightRequests.Storage
    ) {
        base = BaseComponents(core: core, shared: shared, resources: resources, requests: requests)
        network = NetworkComponents(base: base, resources: resources)
        handlers = RequestHandlers(base: base, network: network)
        operations = OperationsComponents(
            base: base, network: network, handlers: handlers, owned: resources)
        cluster = ClusterComponents(
            base: base, network: network, handlers: handlers, operations: operations)
        drain = DrainCoordinator(
            core: base.core, buffers: base.buffers, responder: base.responder, delegates: base.delegates,
            handlers: handlers, downloads: operations.downloads)
        queries = ReplicaQueryHandler(
            core: base.core, delegates: base.delegates, queues: base.queues, responder: base.responder,
            longPolls: handlers.longPolls,
            reports: ReplicaQueryHandler.Reports(
                trail: base.trail, quorum: base.quorum, consistency: operations.consistency,
                statusReporter: operations.statusReporter, downloads: operations.downloads,
                exporter: operations.exporter, sampler: operations.sampler))
        let dispatcher: PlanDispatcher = PlanDispatcher(
            core: base.core, clocks: base.clocks, responder: base.responder, delegates: base.delegates,
            reads: handlers.reads, imports: handlers.imports, writes: handlers.writes,
            inboxes: handlers.inboxes, messages: handlers.messages, leadership: handlers.leadership,
            transitions: handlers.transitions, queries: queries)
        requestRouter = RequestRouter(
            core: base.core, tracer: base.tracer, responder: base.responder,
            peers: cluster.peerRouter.route(_:on:), dispatch: dispatcher.dispatch,
            guards: RequestRouter.Guards(
                gate: base.gate, admission: base.admission, rateLimits: base.rateLimits,
                refusals: base.refusals))
        let resumer: RequestResumer = RequestResumer(
            delegates: base.delegates, responder: base.responder, reads: handlers.reads,
            coordination: handlers.coordination, leadership: handlers.leadership, inboxes: handlers.inboxes,
            messages: handlers.messages, downloads: operations.downloads, queries: queries,
            replies: handlers.replies)
        inputRouter = InputRouter(
            core: base.core, queues: base.queues, peerRouter: cluster.peerRouter,
            observers: InputRouter.Observers(
                metrics: base.metrics, doctor: base.doctor, explainer: base.explainer),
            files: InputRouter.Files(
                resources: operations.resources, diskSpace: operations.diskSpace, backups: operations.backups,
                downloads: operations.downloads, snapshots: cluster.snapshots),
            clients: InputRouter.Clients(
                admission: base.admission, waiters: base.waiters, serviceChecks: handlers.serviceChecks,
                queries: queries))
        let effectRouter: EffectRouter = EffectRouter(
            core: base.core, queues: base.queues, resources: operations.resources, handlers: handlers,
            resumer: resumer,
            observers: EffectRouter.Observers(
                metrics: base.metrics, tracer: base.tracer, explainer: base.explainer),
            peers: EffectRouter.Peers(
                peerChannel: base.peerChannel, peerSender: network.peerSender, snapshots: cluster.snapshots,
                consistency: operations.consistency))

        handlers.longPolls.onDue = { [unowned effectRouter] in effectRouter.resumer.resume($0, isOver: $1) }
        turn = ReplicaTurn(
            base: base, network: network, handlers: handlers, operations: operations, cluster: cluster,
            drain: drain, effects: effectRouter)
    }
}
