import API
import HTTP
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Adds the headers to a relayed response with which a client can send its next request to a replica.
struct RouteHeaders {
    private struct Values {
        let assignments: [ReplicaAssignment]
        let sharding: Sharding
        let replicas: [UInt8]
        let layout: [UInt8]
    }

    /// Limits how long a member's old URL is named, and how long a deleted namespace stays in the cache.
    private static let lifetime: Instant.TimeAmount = .seconds(1)

    private var cache: [String: Values] = [:]
    private var localURL: [UInt8] = []
    private var expiry: Instant = .zero

    /// `entry` is a shard, or a namespace without shards. `members` is evaluated only to fill the cache.
    mutating func add(
        to response: inout Response, for entry: Namespace, members: @autoclosure () -> MemberList,
        at now: Instant
    ) {
        guard entry.isReady else { return }
        if expiry <= now {
            let list: MemberList = members()
            cache.removeAll(keepingCapacity: true)
            localURL = Array((list.member(list.localID)?.clientURL ?? "").utf8)
            expiry = now + Self.lifetime
        }
        let values: Values = values(for: entry, members)
        response.setField(HTTPAPI.replicasHeader, values.replicas)
        response.addField("Parley-Relayed-By", localURL)
        if entry.sharding.count > 1 { response.addField("Parley-Sharding", values.layout) }
    }

    private mutating func values(for entry: Namespace, _ members: () -> MemberList) -> Values {
        if let known = cache[entry.name], known.assignments == entry.replicas,
            known.sharding == entry.sharding
        {
            return known
        }
        let values: Values = Values(
            assignments: entry.replicas, sharding: entry.sharding,
            replicas: Array(members().baseURLs(of: entry).joined(separator: ", ").utf8),
            layout: Array("shards=\(entry.sharding.count), depth=\(entry.sharding.depth)".utf8))
        cache[entry.name] = values
        return values
    }
}
