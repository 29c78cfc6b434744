// A latency histogram with a fixed relative error over any range, like Gil Tene's HdrHistogram. It has 64
// linear buckets per power of two.

/// Records integers, usually nanoseconds, and reports their quantiles to within 1.6 %.
public struct LatencyHistogram: Sendable, Equatable {
    private static let subBuckets = 64
    private static let subBits = 6

    private var buckets = [UInt64](repeating: 0, count: 59 * subBuckets)
    /// The number of recorded values.
    public private(set) var count: UInt64 = 0
    /// The sum of the values, saturating on overflow.
    public private(set) var sum: UInt64 = 0
    /// The exact largest value, or 0 if there is none.
    public private(set) var max: UInt64 = 0

    /// Creates an empty histogram.
    public init() {}

    /// Records a value.
    public mutating func record(_ value: UInt64) {
        buckets[LatencyHistogram.bucket(of: value)] += 1
        count += 1
        let (total, overflow) = sum.addingReportingOverflow(value)
        sum = overflow ? .max : total
        max = Swift.max(max, value)
    }

    /// Adds all values that `other` has recorded.
    public mutating func merge(_ other: LatencyHistogram) {
        for index in buckets.indices { buckets[index] += other.buckets[index] }
        count += other.count
        let (total, overflow) = sum.addingReportingOverflow(other.sum)
        sum = overflow ? .max : total
        max = Swift.max(max, other.max)
    }

    /// Returns the nearest-rank quantile, rounded up to the end of its bucket but at most ``max``. Returns 0
    /// if the histogram is empty.
    public func quantile(_ fraction: Double) -> UInt64 {
        guard count > 0 else { return 0 }
        // Shrink `fraction * count` slightly before rounding up. Otherwise floating-point error would give
        // rank 8 instead of 7 for the 0.07 quantile of 100 values.
        let rank = Swift.max(1, UInt64((fraction * Double(count) * (1 - 1e-12)).rounded(.up)))
        var seen: UInt64 = 0
        for index in buckets.indices where buckets[index] > 0 {
            seen += buckets[index]
            if seen >= rank { return Swift.min(LatencyHistogram.upperBound(of: index), max) }
        }
        return max
    }

    /// The mean, or 0 if the histogram is empty.
    public var mean: Double { count == 0 ? 0 : Double(sum) / Double(count) }

    /// Each value below 64 has its own bucket. For larger values, the six bits after the leading one select
    /// the bucket.
    static func bucket(of value: UInt64) -> Int {
        guard value >= UInt64(subBuckets) else { return Int(value) }
        let exponent = 63 - value.leadingZeroBitCount
        let shift = exponent - subBits
        return (shift + 1) * subBuckets + Int(value >> UInt64(shift)) - subBuckets
    }

    /// The largest value that belongs to the bucket.
    static func upperBound(of bucket: Int) -> UInt64 {
        guard bucket >= subBuckets else { return UInt64(bucket) }
        let shift = UInt64(bucket / subBuckets - 1)
        let first = UInt64(bucket % subBuckets + subBuckets)
        return first << shift | (1 << shift - 1)
    }
}
