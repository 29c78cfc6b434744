package import Primitives

/// What one replica has counted for a shard. The counts only rise while the shard stays in that replica.
package struct ShardCounters: FieldCodable {
    package var shard: ShardID = .zero
    package var group: GroupID = .first
    package var bytes: Int = 0
    package var calls: UInt64 = 0
    package var entries: UInt64 = 0
    /// Whether the replica's event loop is the limit, and its node could run another group on another core.
    package var needsCore: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&shard, &group, &bytes)
        try f.hidden(&calls, &entries, &needsCore)
    }
}

package struct ShardLoad: Equatable {
    /// The memory of one replica.
    var bytes: Int = 0
    /// The requests per second on all replicas. A write counts twice, because each replica applies it.
    var rate: Int = 0
    /// Set if the shard's group has long needed another core: the namespace's `moveCount` at that time.
    /// After a further move, the group may have enough.
    var needsCoreAfter: UInt64?
}

/// Derives the shards' loads from their replicas' counters. A shard keeps its rate while it moves.
package struct ShardLoadMeter {
    /// The rate is the median of so many samples, which ignores short bursts and pauses.
    private static let window: Int = 5

    private struct History {
        var residence: Residence = Residence()
        var counters: [NodeID: ShardCounters] = [:]
        var rates: [Int] = Array(repeating: 0, count: ShardLoadMeter.window)
        var bytes: Int?
        var moveCount: UInt64 = 0
        /// The number of consecutive samples in which a replica has needed another core.
        var busySamples: Int = 0
    }

    private var histories: [ShardID: History] = [:]
    private var sampledAt: Instant = .zero

    package init() {}

    /// The loads of the shards for which some replica has reported.
    package var loads: [ShardID: ShardLoad] {
        histories.compactMapValues { history in
            history.bytes.map {
                ShardLoad(
                    bytes: $0, rate: history.rates.sorted()[Self.window / 2],
                    needsCoreAfter: history.busySamples >= Self.window ? history.moveCount : nil)
            }
        }
    }

    /// Adds what the nodes have reported at about the same time, and forgets all shards but these.
    package mutating func record(
        _ reports: [NodeID: [ShardCounters]], of shards: [Namespace], at time: Instant
    ) {
        let milliseconds: Double = Double(max(1, (time - exchange(&sampledAt, with: time)).milliseconds))
        var byShard: [ShardID: [NodeID: ShardCounters]] = [:]
        for (node, report) in reports {
            for counters in report { byShard[counters.shard, default: [:]][node] = counters }
        }
        let previous: [ShardID: History] = exchange(&histories, with: [:])
        let moveCounts: [String: UInt64] = Dictionary(grouping: shards, by: \.baseName).mapValues(\.moveCount)
        for shard in shards {
            var history: History = previous[shard.shardID] ?? History()
            let current: [NodeID: ShardCounters] =
                byShard[shard.shardID]?.filter { $0.value.group == shard.group } ?? [:]
            if history.residence == shard.residence, shard.residence.destination == nil,
                let count = Self.requests(from: history.counters, to: current)
            {
                history.rates = history.rates.dropFirst() + [Int(min(count * 1_000 / milliseconds, 1e9))]
            }
            let moveCount: UInt64 = moveCounts[shard.baseName] ?? 0
            let isSteady: Bool = exchange(&history.moveCount, with: moveCount) == moveCount
            history.busySamples =
                isSteady && current.values.contains(where: \.needsCore) ? history.busySamples + 1 : 0
            history.residence = shard.residence
            history.counters = current
            history.bytes = current.values.map(\.bytes).max() ?? history.bytes
            histories[shard.shardID] = history
        }
    }

    private static func requests(from old: [NodeID: ShardCounters], to new: [NodeID: ShardCounters])
        -> Double?
    {
        var calls: Double = 0
        var entries: [UInt64] = []
        for (node, after) in new {
            guard let before = old[node], before.calls <= after.calls, before.entries <= after.entries else {
                continue
            }
            calls += Double(after.calls - before.calls)
            entries.append(after.entries - before.entries)
        }
        // A replica that is catching up applies more entries than were written.
        return entries.min().map { calls + Double($0) }
    }
}

extension [Namespace] {
    /// Rises whenever one of these shards begins a move, or arrives.
    var moveCount: UInt64 { reduce(0) { $0 &+ $1.residence.lastEpoch &+ $1.residence.epoch } }
}
