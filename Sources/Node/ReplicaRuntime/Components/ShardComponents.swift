import API
import NodeServices
import Primitives
import Replication

/// The components that serve the clients of one shard of a namespace.
struct ShardComponents {
    let base: BaseComponents
    let handlers: RequestHandlers
    let store: StoreComponents
    let clients: ClientComponents
    let turn: StoreTurn

    /// Takes those of a replica's own store.
    init(ownStoreOf replica: ReplicaComponents) {
        base = replica.base
        handlers = replica.handlers
        store = replica.operations.store
        clients = replica.clients
        turn = replica.turn.store
    }

    /// Builds those of a shard that a replica carries. `number` marks the tokens of its requests.
    init(_ shard: ShardID, named name: String, number: UInt64, in replica: ReplicaComponents) {
        let group: OperationsComponents = replica.operations
        let core: ReplicaCore = ReplicaCore(
            shard, number: number, beside: replica.base.core,
            environment: NodeEnvironment(shard: name, in: replica.base.environment))
        base = BaseComponents(
            core: core, shared: replica.base.shared, resources: replica.resources, requests: replica.requests,
            group: replica.base)
        handlers = RequestHandlers(base: base, network: replica.network)
        store = StoreComponents(
            base: base, network: replica.network, handlers: handlers, owned: replica.resources,
            resources: group.resources, serviceState: group.serviceState, consistency: group.consistency)
        let groupRouter: RequestRouter = replica.clients.requestRouter
        clients = ClientComponents(
            base: base, handlers: handlers, store: store, group: group, peers: groupRouter.route(_:on:))
        clients.requestRouter.groupRouter = groupRouter.route(_:on:)
        turn = StoreTurn(base: base, handlers: handlers, backups: store.backups, downloads: store.downloads)
    }
}
