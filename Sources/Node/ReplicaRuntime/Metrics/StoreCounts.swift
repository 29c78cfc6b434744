/// The values of the metrics that describe one store. Those of a replica's shards are added up.
struct StoreCounts {
    /// In the order of ``WatchMetrics``.
    var watchGauges: [Int] = []
    var watchCounters: [UInt64] = []
    /// In the order of ``StateMetrics``.
    var coordination: [Int] = []

    mutating func add(_ other: StoreCounts) {
        Self.add(other.watchGauges, to: &watchGauges)
        Self.add(other.watchCounters, to: &watchCounters)
        Self.add(other.coordination, to: &coordination)
    }

    private static func add<Number: AdditiveArithmetic>(_ values: [Number], to sums: inout [Number]) {
        guard !sums.isEmpty else { return sums = values }
        for (index, value) in values.enumerated() { sums[index] += value }
    }
}
