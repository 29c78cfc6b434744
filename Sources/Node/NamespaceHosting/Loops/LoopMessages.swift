// What the main event loop and a `ReplicaLoop` send each other.

import API
import HTTP
import NamespaceRuntime
import NodeServices
import NodeStorage
import Primitives
import Store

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

enum LoopCommand: Sendable {
    /// The client is nil on the main event loop, whose transport has the connection.
    case request(RoutedRequest, ForwardedClient?)
    case closed(RequestHandle, GroupID, ForwardedClient?)
    case drained(RequestHandle, GroupID)
    case progress(OutputProgress)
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
    case returned(RoutedRequest)
    case root(RootRequest, ReplicaID)
    /// The replica moves to another node, and this node must relay the hold of a directly connected client.
    case holdDetached(HoldDescriptor, Request, Namespace, RequestHandle)
    case failed(ReplicaDirectory, reason: String)
    /// The node must exit.
    case fatal(String)
    /// The number of requests that were shed.
    case rejections(Int)
    /// A response has had to wait for memory.
    case responseShortage
}
