import Diagnostics
import Primitives
import Store

/// The most frequently written key of the last minute, and the most frequently written one with large values.
enum BusyKeys {
    /// Limits the search.
    private static let maxChanges: Int = 4_096
    private static let maxAge: Instant.TimeAmount = .seconds(60)

    static func find(in keyspace: Keyspace, at time: WallTime) -> [(key: [UInt8], stats: KeyStats)] {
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
