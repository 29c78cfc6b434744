/// A copy of a histogram's counts. Two copies give the quantiles of the observations between them.
package struct BucketCounts: Sendable {
    let bounds: [Double]
    /// One count for each bound, and one for `+Inf`. They are not cumulative.
    var counts: [UInt64]

    /// Interpolates within a bucket, like Prometheus's `histogram_quantile`. Returns nil if nothing has been
    /// observed since `earlier`.
    package func quantile(_ fraction: Double, since earlier: BucketCounts) -> Double? {
        let added = zip(counts, earlier.counts).map { Double($0 &- $1) }
        var rank = fraction * added.reduce(0, +)
        guard rank > 0 else { return nil }
        var lower = 0.0
        for (upper, count) in zip(bounds, added) {
            if rank <= count { return lower + (upper - lower) * rank / count }
            rank -= count
            lower = upper
        }
        return lower
    }
}

extension BucketCounts {
    package init(emptyWith bounds: [Double]) {
        self.init(bounds: bounds, counts: [UInt64](repeating: 0, count: bounds.count + 1))
    }

    /// Adds the observations of a histogram with the same bounds.
    package mutating func add(_ other: BucketCounts) {
        counts = zip(counts, other.counts).map { $0 &+ $1 }
    }
}
