package import Diagnostics
import NodeSettings
package import Primitives
package import Store

/// The most frequently written key of the last minute, and the most frequently written one with large values.
package struct BusyKeys: Sendable {
    /// Limits the search.
    private static let maxChanges: Int = 4_096
    private static let maxAge: Instant.TimeAmount = .seconds(60)
    private static let searchInterval: Instant.TimeAmount = .seconds(10)

    private var stats: [KeyStats] = []
    private var searchedAt: Instant = .zero

    package init() {}

    /// Searches a namespace's replica now and then. Only the leader does, so that a key is reported once.
    package mutating func update(from core: ReplicaCore) {
        guard core.now - searchedAt >= Self.searchInterval else { return }
        searchedAt = core.now
        stats = core.isLeader ? Self.find(in: core.keyspace, at: core.wall).map(\.stats) : []
        for index in stats.indices { stats[index].namespace = core.configuration.namespace }
    }

    /// A quiescent replica does not search again, so its last result expires here.
    package func checks(at now: Instant) -> [any DiagnosticCheck] {
        now - searchedAt < Self.maxAge ? stats : []
    }

    package static func find(in keyspace: Keyspace, at time: WallTime) -> [(key: [UInt8], stats: KeyStats)] {
        guard keyspace.isHistoryComplete,
            case .success(let descriptors) = keyspace.changeIndices(from: keyspace.compactRevision.next)
        else { return [] }
        var keys: [[UInt8]: (writes: Int, bytes: Int)] = [:]
        var count: Int = 0
        var span: Instant.TimeAmount = .zero
        for index in descriptors.suffix(maxChanges).reversed() {
            let change = keyspace.change(at: index)
            guard let changedAt = change.time else { break }
            let age: Instant.TimeAmount = .milliseconds(Int(time.milliseconds - changedAt.milliseconds))
            guard age < maxAge else { break }
            count += 1
            span = age
            let known: (writes: Int, bytes: Int) = keys[change.key] ?? (0, 0)
            keys[change.key] = (known.writes + 1, max(known.bytes, change.row.valueCount))
        }
        let busiest = keys.max { $0.value.writes < $1.value.writes }
        let large = keys.filter { $0.value.bytes >= KeyStats.largeValueBytes }.max {
            $0.value.writes < $1.value.writes
        }
        return [busiest, large?.key == busiest?.key ? nil : large].compactMap { $0 }.map { key, use in
            let name: String = String(decoding: key, as: UTF8.self)
            return (key, KeyStats(key: name, writes: use.writes, total: count, bytes: use.bytes, span: span))
        }
    }
}
