// What the main event loop and a `ReplicaLoop` send each other.

import API
import Backups
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Storage
import Store
import Transport

/// Distinguishes a replica from an earlier one of its group.
struct ReplicaID: Hashable, Sendable {
    let group: GroupID
    let serial: UInt64
}

/// A request on its way to a replica.
struct RoutedRequest: Sendable {
    /// What the router needs to route a client's request again.
    struct Route: Sendable {
        let name: String
        /// Nil for the group's own store.
        let shard: ShardID?
        let scope: RouteScope
        let isRelayed: Bool
        /// The version of the permissions that the replica must have.
        let accessVersion: UInt64?
        let deadline: Instant?
    }

    let request: Request
    let handle: RequestHandle
    let group: GroupID
    /// Nil for a peer's request.
    let route: Route?
}

/// What the catalogue says about one of this node's replicas.
struct ReplicaSettings: Equatable, Sendable {
    let namespace: Namespace
    let preferredLeader: NodeID?
    /// The replica gets one part in this many of the node's budgets.
    let divisor: Int
    let backupDescription: StoreDescription?
    let shards: ShardCatalogue
}

/// A replica whose workers have ended.
struct ClosedReplica: Sendable {
    let id: ReplicaID
    /// Nil if it has never started.
    var backupSource: BackupSource?
    var locks: ReplicaLocks = ReplicaLocks()
    var hasFailed: Bool = true
    var isJoining: Bool = false
}

enum LoopCommand: Sendable {
    indirect case start(ReplicaID, LoadedReplica, ReplicaSettings, RootSnapshot, Published<ReplicaStatistics>)
    indirect case update(ReplicaID, ReplicaSettings)
    /// The catalogue no longer assigns the replica to this node.
    case drain(ReplicaID, awaitsDownloads: Bool)
    case close(ReplicaID)
    /// Gets a ``LoopReport/result(_:_:)`` with the same number.
    case run(ReplicaID, number: UInt64, @Sendable (NamespaceReplica) -> any Sendable)
    /// Gets a ``LoopReport/result(_:_:)`` with the outcome, if there is one.
    case submit(ReplicaID, number: UInt64, CoordinationCommand, to: ShardID)
    case peer(PeerReport, ReplicaID)
    case peerClosed(ConnectionID)
    /// An injected fault.
    case pause(Instant.TimeAmount)
    /// The second value is nil on the main event loop, whose transport has the connection.
    case request(RoutedRequest, SharedRequest?)
    case closed(RequestHandle, GroupID)
    case drained(RequestHandle, GroupID)
    indirect case openPort(Int, PortStatus, PortFactory)
    indirect case port(Int, PortCommand)
    /// Keeps a group from quiescing, or wakes it.
    case recordActivity(GroupID)
    case snapshot(RootSnapshot)
    case reply(RootReply, ReplicaID)
    /// Gives every replica a turn.
    case wakeAll
    /// The node is stopping.
    case drainAll
    /// The main event loop has had a long turn.
    case busy(until: Instant)
}

enum LoopReport: Sendable {
    case status(ReplicaSummary, ReplicaID)
    /// The replica is gone, or its status was out of date.
    indirect case returned(RoutedRequest)
    case root(RootRequest, ReplicaID)
    /// A port's call. Its reply has the same number.
    case port(Int, number: UInt64, RootCall)
    /// The replica moves to another node, and this node must relay the hold of a directly connected client.
    indirect case holdDetached(HoldDescriptor, Request, Namespace, RequestHandle)
    indirect case closed(ClosedReplica)
    /// The value is nil if the replica is gone.
    case result(UInt64, (any Sendable)?)
    case failed(ReplicaDirectory, reason: String)
    /// The node must exit.
    case fatal(String)
    /// The number of requests that were shed.
    case rejections(Int)
    /// A response has had to wait for memory.
    case responseShortage
}
