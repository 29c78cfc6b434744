import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// Serves the requests that concern the node or the cluster instead of the replica's store.
protocol RequestDelegate: AnyObject {
    func dispatch(_ plan: Plan, on handle: RequestHandle)
    /// Returns false to leave the query to the replica.
    func attempt(_ plan: LocalPlan, on handle: RequestHandle) -> Bool
    func resume(_ request: PendingRequest, failure: ProblemCode?)
    func resume(_ waiter: Waiter, isOver: Bool)
}

/// Follows the parts of the replicated state that the replica does not act on.
protocol StateDelegate: AnyObject {
    func perform(_ effect: ReplicaEffect)
    func rowChanged(_ row: RowKey)
    /// A snapshot has replaced the state, so changes were missed.
    func stateReplaced()
    /// Completes the removal of inbox messages from the replicated state.
    func finishRemoval(_ removal: PendingRequest.MessageRemoval, count: Int, failure: ProblemCode?)
}

/// Adds routes under `/peer/`. Both methods return whether they have handled their argument.
protocol PeerDelegate: AnyObject {
    func route(_ request: Request, on handle: RequestHandle) -> Bool
    func handleReport(_ event: PeerReport) -> Bool
}

/// The features that the owner of a replica builds on top of it, and retains.
final class ReplicaDelegates {
    unowned var requests: (any RequestDelegate)?
    unowned var state: (any StateDelegate)?
    unowned var peers: (any PeerDelegate)?
}
