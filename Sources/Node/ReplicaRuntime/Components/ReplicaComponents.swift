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
    let clients: ClientComponents
    let inputRouter: InputRouter
    let turn: ReplicaTurn
    /// The shards that the replica carries are built from these too.
    let resources: ReplicaResources
    let requests: InFlightRequests.Storage

    package var drain: DrainCoordinator { clients.drain }
    package var queries: ReplicaQueryHandler { clients.queries }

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
            base: base, network: network, operations: operations)
        self.resources = resources
        self.requests = requests
        clients = ClientComponents(
            base: base, handlers: handlers, store: operations.store, group: operations,
            peers: cluster.peerRouter.route(_:on:))
        inputRouter = InputRouter(
            core: base.core, queues: base.queues, peerRouter: cluster.peerRouter,
            observers: InputRouter.Observers(
                metrics: base.metrics, doctor: base.doctor, explainer: base.explainer),
            files: InputRouter.Files(
                resources: operations.resources, diskSpace: operations.diskSpace, backups: operations.backups,
                downloads: operations.downloads, snapshots: cluster.snapshots),
            clients: InputRouter.Clients(
                admission: base.admission, waiters: base.waiters, serviceChecks: handlers.serviceChecks,
                queries: clients.queries))
        let effectRouter: EffectRouter = EffectRouter(
            core: base.core, queues: base.queues, resources: operations.resources, handlers: handlers,
            resumer: clients.resumer,
            observers: EffectRouter.Observers(
                metrics: base.metrics, tracer: base.tracer, explainer: base.explainer),
            peers: EffectRouter.Peers(
                peerChannel: base.peerChannel, peerSender: network.peerSender, snapshots: cluster.snapshots,
                consistency: operations.consistency))

        handlers.longPolls.onDue = { [unowned effectRouter] in effectRouter.resumer.resume($0, isOver: $1) }
        turn = ReplicaTurn(
            base: base, network: network, handlers: handlers, operations: operations, cluster: cluster,
            drain: clients.drain, effects: effectRouter)
    }
}
