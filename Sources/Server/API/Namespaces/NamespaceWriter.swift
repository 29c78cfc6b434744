import JSON
import Primitives
package import Store

/// What a shard's replicas report about it.
package struct ShardStatus: Sendable {
    package enum Availability: String, CaseIterable, Sendable { case unavailable, degraded, available }

    package var availability: Availability = .unavailable
    package var leader: String?
    package var bytes: Int = 0
    package var requestsPerSecond: Int = 0

    package init() {}
}

/// Renders the entries of the catalogue.
struct NamespaceWriter {
    /// Empty unless the client has asked for the health.
    var statuses: [ShardID: ShardStatus] = [:]

    /// Describes a namespace, given its catalogue entries, or a single shard.
    func write(_ shards: [Namespace], withGroups: Bool = false, to json: inout JSONWriter) {
        let first = shards[0]
        if shards.count == 1 {
            writeGroup(first, to: &json)
        } else {
            json.field("name", first.baseName)
            writeReplicas(of: shards, to: &json)
        }
        json.field("replicas", shards.map(\.replicaCount).min() ?? 0)
        json.field("pinned", shards.allSatisfy(\.isPinned))
        json.field("shards", first.sharding.count)
        if first.sharding.depth > 0 { json.field("depth", first.sharding.depth) }
        if first.maxBytes > 0 { json.field("max_bytes", first.maxBytes) }
        if !first.leaderZone.isEmpty { json.field("leader_zone", first.leaderZone) }
        json.field("created_at", first.createdAt.rfc3339)
        guard withGroups, shards.count > 1 else { return }
        json.name("groups")
        json.beginArray()
        for shard in shards {
            json.beginObject()
            writeGroup(shard, to: &json)
            json.field("pinned", shard.isPinned)
            json.endObject()
        }
        json.endArray()
    }

    func writeGroup(_ entry: Namespace, to json: inout JSONWriter) {
        json.field("name", entry.isCarrier ? entry.baseName : entry.name)
        writeReplicas(of: [entry], to: &json)
        if entry.residence.destination != nil {
            json.field("reason", "\(entry.residence.reason)")
        } else if entry.hasUnfinishedMove || entry.isCarrier {
            json.field("reason", "\(entry.moveReason)")
        }
        json.field("group", entry.group.rawValue)
        if entry.isCarried { json.field("id", entry.shardID.rawValue) }
    }

    /// Lists the groups whose replicas are changing, new carriers, and the shards that change their group.
    func writeMoves(of keyspace: Keyspace, to json: inout JSONWriter) {
        let shards: [Namespace] = keyspace.namespaces()
        json.beginArray()
        for group in keyspace.groups() where group.hasUnfinishedMove || group.isCarrier && !group.isReady {
            var entry: Namespace = group
            // The move of its shard is listed separately.
            entry.residence.destination = nil
            json.beginObject()
            writeGroup(entry, to: &json)
            if group.isCarrier { json.field("shards", shards.filter { $0.group == group.group }.map(\.name)) }
            json.endObject()
        }
        for shard in shards {
            guard let destination = shard.residence.destination.flatMap(keyspace.carrier) else { continue }
            writeMove(of: shard, to: destination, &json)
        }
        json.endArray()
    }

    /// Shows the change of nodes like that of a group's replicas.
    private func writeMove(of shard: Namespace, to destination: Namespace, _ json: inout JSONWriter) {
        let old: [String] = shard.desiredReplicas.map(\.nodeName)
        let new: [String] = destination.desiredReplicas.map(\.nodeName)
        json.beginObject()
        json.field("name", shard.name)
        json.field("state", "moving")
        json.field("nodes", new)
        json.field("joining", new.filter { !old.contains($0) })
        json.field("leaving", old.filter { !new.contains($0) })
        json.field("reason", "\(shard.residence.reason)")
        json.field("group", shard.group.rawValue)
        for (name, group, nodes) in [("source", shard.group, old), ("destination", destination.group, new)] {
            json.name(name)
            json.beginObject()
            json.field("group", group.rawValue)
            json.field("nodes", nodes)
            json.endObject()
        }
        json.endObject()
    }

    private func writeReplicas(of shards: [Namespace], to json: inout JSONWriter) {
        func nodes(_ isListed: (ReplicaAssignment) -> Bool) -> [String] {
            var seen: Set<NodeID> = []
            return shards.flatMap(\.replicas).filter { isListed($0) && seen.insert($0.node).inserted }
                .sorted { $0.node < $1.node }.map(\.nodeName)
        }
        let isMoving = shards.contains(where: \.isRelocating)
        let state: String =
            shards.contains(where: \.isRestoring) ? "restoring" : isMoving ? "moving" : "ready"
        json.field("state", shards.allSatisfy(\.isReady) ? state : "creating")
        json.field("nodes", nodes { !$0.isLeaving })
        json.field("joining", nodes { !$0.isLeaving && !$0.isVoter })
        json.field("leaving", nodes(\.isLeaving))
        writeStatus(of: shards, to: &json)
    }

    private func writeStatus(of shards: [Namespace], to json: inout JSONWriter) {
        let all: [ShardStatus] = shards.compactMap { statuses[$0.shardID] }
        guard let worst = ShardStatus.Availability.allCases.first(where: all.map(\.availability).contains)
        else { return }
        json.field("availability", worst.rawValue)
        if all.count == 1, let leader = all[0].leader { json.field("leader", leader) }
        json.field("size_bytes", all.reduce(0) { $0 + $1.bytes })
        json.field("requests_per_second", all.reduce(0) { $0 + $1.requestsPerSecond })
    }
}

extension Namespace {
    /// Also true in a move's last step, when only the Raft configuration still lists the old replicas.
    package var hasUnfinishedMove: Bool { isMoving || isReady && !isSettled }
    /// Whether the shard's replicas are moving, or the shard is moving to another group.
    package var isRelocating: Bool {
        hasUnfinishedMove || residence.destination != nil || residence.target != nil
    }
}
