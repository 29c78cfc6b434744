import API
import HTTP
import NodeServices
import Primitives

/// A client request for a namespace. Its path no longer has the prefix.
final class NamespaceRequest {
    enum Lookup { case notStarted, running, finished(ProblemCode?) }

    var request: Request
    /// The name of the namespace, and once the request has been routed, that of its shard.
    var name: String
    let handle: RequestHandle, scope: RouteScope
    var hasShard = false
    /// Set once the namespace has been found.
    var choice: ShardChoice?
    /// The name of the whole namespace, if it is known without parsing ``name``.
    var baseName: String?
    /// The group that another node has relayed the request to. Such a request is never relayed again.
    var relayedTo: GroupID?
    /// The version of the permissions that the replica must have.
    var accessVersion: UInt64?
    var deadline: Instant?
    /// The state of the check whether an unknown namespace has just been created through another node.
    var lookup = Lookup.notStarted

    init(_ request: Request, on handle: RequestHandle, name: String, scope: RouteScope) {
        (self.request, self.handle, self.name, self.scope) = (request, handle, name, scope)
    }

    /// Restores a request that was on its way to a replica.
    convenience init(_ routed: RoutedRequest, _ route: RoutedRequest.Route) {
        self.init(routed.request, on: routed.handle, name: route.name, scope: route.scope)
        hasShard = true
        relayedTo = route.isRelayed ? routed.group : nil
        accessVersion = route.accessVersion
        deadline = route.deadline
    }

    func route(to shard: ShardID?) -> RoutedRequest.Route {
        RoutedRequest.Route(
            name: name, shard: shard, scope: scope, isRelayed: relayedTo != nil, accessVersion: accessVersion,
            deadline: deadline)
    }
}

/// The requests that wait for a namespace to become available, at most one per connection.
struct ParkedRequests {
    static let retryInterval = Instant.TimeAmount.milliseconds(50)

    private var requests: [NamespaceRequest] = []
    private var nextRetry = Instant.never
    /// For each local replica that a request waits for, the oldest version of the permissions that is needed.
    private var awaited: [GroupID: UInt64] = [:]

    mutating func add(_ pending: NamespaceRequest, at now: Instant) {
        nextRetry = min(nextRetry, now + Self.retryInterval)
        requests.append(pending)
    }

    mutating func wait(for group: GroupID, accessVersion: UInt64) {
        awaited[group] = min(accessVersion, awaited[group] ?? .max)
    }

    mutating func retrySoon() { if !requests.isEmpty { nextRetry = .zero } }

    func deadline(isReady: (GroupID, _ accessVersion: UInt64) -> Bool) -> Instant {
        !requests.isEmpty && awaited.contains(where: isReady) ? .zero : nextRetry
    }

    mutating func removeAll() -> [NamespaceRequest] {
        defer { self = ParkedRequests() }
        return requests
    }
}
