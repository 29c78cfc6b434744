package import NodeSettings

/// Builds the components of one replica, layer by layer.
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
    package let turn: ReplicaTurn

    package init(
        services: RequestServices, network: NetworkComponents, resources: ReplicaResources,
        locator: any PeerLocator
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
        turn = ReplicaTurn(
            services: services, network: network, replica: replica, operations: operations, cluster: cluster,
            drain: drain, effects: effectRouter)
    }

    /// Initializes the components from the restored state, before the first turn.
    package func prepare() throws(StartError) {
        precondition(services.admissionHost.authority != nil, "the replica can't check passwords")
        services.permissions.assessAuthState()
        try operations.serviceState.restore(from: services.records)
    }
}
