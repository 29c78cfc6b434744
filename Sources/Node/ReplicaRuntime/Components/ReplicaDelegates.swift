package import API
package import HTTP
package import NodeServices
package import Replication
package import Store
package import Transport

/// Serves the requests that concern the node or the cluster instead of the replica's store.
package protocol RequestDelegate: AnyObject {
    func dispatch(_ plan: Plan, on handle: RequestHandle)
    /// Returns false to leave the query to the replica.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) -> Bool
    func resume(_ request: PendingRequest, failure: ProblemCode?)
    func requestClosed(_ handle: RequestHandle)
}

/// Follows the parts of the replicated state that the replica does not act on.
package protocol StateDelegate: AnyObject {
    func perform(_ effect: ReplicaEffect)
    func rowChanged(_ row: RowKey)
    /// A snapshot has replaced the state, so changes were missed.
    func stateReplaced()
}

/// Adds routes under `/peer/`. Both methods return whether they have handled their argument.
package protocol PeerDelegate: AnyObject {
    func route(_ request: Request, on handle: RequestHandle) -> Bool
    func handleReport(_ event: PeerReport) -> Bool
}

/// The features that the owner of a replica builds on top of it, and retains.
package final class ReplicaDelegates {
    package unowned var requests: (any RequestDelegate)?
    package unowned var state: (any StateDelegate)?
    package unowned var links: (any LinkInboxDelegate)?
    package unowned var peers: (any PeerDelegate)?
    unowned var shards: CarriedShardHost?
}
