// Updating a metric only changes an array element, without locks, hashing or name lookups. Names and labels
// are used only to register metrics and to render them for a scrape.

/// The counters, gauges and histograms of one node.
///
/// The value is owned by one thread, usually the node's. Register each metric once, keep its handle, and pass
/// that to ``increment(_:by:)``, ``set(_:to:)`` and ``observe(_:in:)``. Each family holds at most
/// ``seriesLimit`` series, so that labels from external input can't exhaust memory. Any further series are
/// merged into one whose label values are all `other`.
public struct Metrics: Sendable {
    /// A monotonically increasing value. Registered by ``counter(in:_:)``.
    public struct Counter: Sendable, Hashable { let slot: Int }
    /// A value that can increase and decrease. Registered by ``gauge(in:_:)``.
    public struct Gauge: Sendable, Hashable { let slot: Int }
    /// A distribution over fixed buckets. Registered by ``histogram(in:_:)``.
    public struct Histogram: Sendable, Hashable {
        let slot: Int
        let firstBucket: Int
        let bounds: Int
    }
    /// The series that share a name and differ in their labels. Registered by ``family(_:_:help:labels:)``.
    public struct Family: Sendable, Hashable { let index: Int }

    /// The type of a metric family.
    public enum Kind: Sendable, Equatable {
        /// Monotonically increasing integers, exposed with the suffix `_total`.
        case counter
        /// Counters whose value is set directly, like a gauge's, because it is fractional or measured
        /// elsewhere. Their names end in `_total`.
        case total
        /// Values that can increase and decrease.
        case gauge
        /// Distributions over buckets with these upper bounds (inclusive, ascending); `+Inf` is added.
        case histogram(bounds: [Double])
    }

    /// The maximum number of series in a family.
    public static let seriesLimit = 1000
    private static let overflowLabel: String = "other"

    struct Series: Sendable {
        var labels: [String]
        /// The index into `counters`, `gauges` or `sums`, depending on the family's kind.
        var slot: Int
        /// The index into `buckets`, for histograms.
        var firstBucket: Int
    }

    struct FamilyRecord: Sendable {
        var name: String
        var help: String
        var kind: Kind
        var labelNames: [String]
        var series: [Series] = []
        /// Maps label values to an index in `series`. It is never iterated, so its order does not matter.
        var indexByLabels: [[String]: Int] = [:]
        /// The index into `allBounds`, for histograms.
        var firstBound = 0
    }

    private(set) var families: [FamilyRecord] = []
    private(set) var counters: [UInt64] = []
    private(set) var gauges: [Double] = []
    /// The sum of each histogram's observations, indexed by the histogram's `slot`.
    private(set) var sums: [Double] = []
    /// The index in `allBounds` of each histogram's first bucket bound, indexed by the histogram's `slot`.
    private var boundsStart: [Int] = []
    /// The non-cumulative bucket counts. Each histogram has one per bound and one for `+Inf`.
    private(set) var buckets: [UInt64] = []
    private var allBounds: [Double] = []

    /// Creates an empty registry.
    public init() {}

    /// Registers a family. Families are exposed in registration order.
    ///
    /// - Parameters:
    ///   - name: The exposed name. A counter's `_total` suffix is optional.
    ///   - labels: The label names. Each series lists its values in this order.
    ///
    /// Traps if the name or a label is invalid for Prometheus, the name is already registered, or the bounds
    /// are not ascending.
    public mutating func family(_ name: String, _ kind: Kind, help: String, labels: [String] = []) -> Family {
        var base = name
        if kind == .counter, base.hasSuffix("_total") { base.removeLast("_total".count) }
        precondition(isMetricName(base), "not a metric name: \(name)")
        precondition(
            kind != .total || name.hasSuffix("_total"), "a counter's name must end with _total: \(name)")
        precondition(labels.allSatisfy(isLabelName), "invalid label names: \(labels)")
        precondition(!families.contains { $0.name == base }, "metric registered twice: \(name)")
        var record = FamilyRecord(name: base, help: help, kind: kind, labelNames: labels)
        if case .histogram(let bounds) = kind {
            precondition(
                zip(bounds, bounds.dropFirst()).allSatisfy { $0 < $1 } && bounds.allSatisfy(\.isFinite),
                "histogram bucket bounds must be finite and ascending: \(name)")
            precondition(!labels.contains("le"), "the label le is reserved for histogram buckets: \(name)")
            record.firstBound = allBounds.count
            allBounds.append(contentsOf: bounds)
        }
        families.append(record)
        return Family(index: families.count - 1)
    }

    /// Returns the counter of `family` with these label values, creating it if necessary.
    public mutating func counter(in family: Family, _ labels: [String] = []) -> Counter {
        precondition(
            families[family.index].kind == .counter,
            "the metric \(families[family.index].name) is not a counter")
        return Counter(slot: series(in: family, labels).slot)
    }

    /// Returns the gauge of `family` with these label values, creating it if necessary.
    public mutating func gauge(in family: Family, _ labels: [String] = []) -> Gauge {
        let kind = families[family.index].kind
        precondition(
            kind == .gauge || kind == .total, "the metric \(families[family.index].name) is not a gauge")
        return Gauge(slot: series(in: family, labels).slot)
    }

    /// Returns the histogram of `family` with these label values, creating it if necessary.
    public mutating func histogram(in family: Family, _ labels: [String] = []) -> Histogram {
        guard case .histogram(let bounds) = families[family.index].kind else {
            preconditionFailure("the metric \(families[family.index].name) is not a histogram")
        }
        let series = series(in: family, labels)
        return Histogram(slot: series.slot, firstBucket: series.firstBucket, bounds: bounds.count)
    }

    /// Registers a counter without labels.
    public mutating func counter(_ name: String, help: String) -> Counter {
        counter(in: family(name, .counter, help: help))
    }

    /// Registers a gauge without labels.
    public mutating func gauge(_ name: String, help: String) -> Gauge {
        gauge(in: family(name, .gauge, help: help))
    }

    /// Registers a histogram without labels.
    public mutating func histogram(
        _ name: String, help: String, bounds: [Double] = latencyBounds
    ) -> Histogram {
        histogram(in: family(name, .histogram(bounds: bounds), help: help))
    }

    /// Adds to a counter; wraps at 2^64.
    public mutating func increment(_ counter: Counter, by amount: UInt64 = 1) {
        counters[counter.slot] &+= amount
    }

    /// Sets a counter that is maintained elsewhere, such as by another thread or the kernel.
    public mutating func set(_ counter: Counter, to value: UInt64) { counters[counter.slot] = value }

    /// Sets a gauge.
    public mutating func set(_ gauge: Gauge, to value: Double) { gauges[gauge.slot] = value }

    /// Sets a gauge to an integer.
    public mutating func set(_ gauge: Gauge, to value: some BinaryInteger) {
        gauges[gauge.slot] = Double(value)
    }

    /// Adds an amount, which may be negative, to a gauge.
    public mutating func add(_ amount: Double, to gauge: Gauge) { gauges[gauge.slot] += amount }

    /// Records an observation, in the unit of the metric's name (seconds or bytes).
    public mutating func observe(_ value: Double, in histogram: Histogram) {
        let start = boundsStart[histogram.slot]
        var bucket = 0
        while bucket < histogram.bounds && value > allBounds[start + bucket] { bucket += 1 }
        buckets[histogram.firstBucket + bucket] &+= 1
        sums[histogram.slot] += value
    }

    /// Returns a counter's current value.
    public func value(of counter: Counter) -> UInt64 { counters[counter.slot] }
    /// Returns a gauge's current value.
    public func value(of gauge: Gauge) -> Double { gauges[gauge.slot] }
    /// Returns the number of observations in a histogram.
    public func count(of histogram: Histogram) -> UInt64 {
        buckets[histogram.firstBucket...(histogram.firstBucket + histogram.bounds)].reduce(0, &+)
    }

    /// Returns a copy of a histogram's counts.
    package func bucketCounts(of histogram: Histogram) -> BucketCounts {
        BucketCounts(
            bounds: Array(allBounds[boundsStart[histogram.slot]...].prefix(histogram.bounds)),
            counts: Array(buckets[histogram.firstBucket...].prefix(histogram.bounds + 1)))
    }

    /// Adds the changes of another registry since an earlier copy of it. Missing series are created.
    /// `rename` returns nil to leave a family out.
    package mutating func add(
        _ other: Metrics, since earlier: Metrics = Metrics(), renaming rename: (String) -> String? = { $0 }
    ) {
        func change<Value: AdditiveArithmetic>(_ new: [Value], _ old: [Value], at slot: Int) -> Value {
            slot < old.count ? new[slot] - old[slot] : new[slot]
        }
        guard
            other.counters != earlier.counters || other.gauges != earlier.gauges || other.sums != earlier.sums
        else { return }
        for record in other.families {
            guard let name = rename(record.name) else { continue }
            let own: Family =
                families.firstIndex { $0.name == name }.map(Family.init)
                ?? family(name, record.kind, help: record.help, labels: record.labelNames)
            for source in record.series {
                let target: Series = series(in: own, source.labels)
                switch record.kind {
                case .counter:
                    counters[target.slot] &+= change(other.counters, earlier.counters, at: source.slot)
                case .gauge, .total:
                    gauges[target.slot] += change(other.gauges, earlier.gauges, at: source.slot)
                case .histogram(let bounds):
                    sums[target.slot] += change(other.sums, earlier.sums, at: source.slot)
                    for offset in 0...bounds.count {
                        buckets[target.firstBucket + offset] &+= change(
                            other.buckets, earlier.buckets, at: source.firstBucket + offset)
                    }
                }
            }
        }
    }

    /// Returns the label values of each series of a family.
    package func labels(in family: Family) -> [[String]] { families[family.index].series.map(\.labels) }

    /// Removes the series with other label values, so that they no longer count towards ``seriesLimit``.
    /// Their slots are not reused, because ``add(_:since:renaming:)`` compares copies by slot.
    package mutating func removeSeries(in family: Family, except values: Set<String>) {
        let all: [Series] = families[family.index].series
        let kept: [Series] = all.filter { series in
            series.labels.allSatisfy { values.contains($0) || $0 == Self.overflowLabel }
        }
        guard kept.count < all.count else { return }
        families[family.index].series = kept
        families[family.index].indexByLabels = Dictionary(
            uniqueKeysWithValues: zip(kept.map(\.labels), kept.indices))
    }

    package mutating func resetGauges() { gauges = gauges.map { _ in 0 } }

    /// Upper bounds in seconds from 50 µs to 10 s, for durations of requests, syncs and round trips.
    public static let latencyBounds: [Double] = [
        0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1,
        2.5, 5,
        10,
    ]

    private mutating func series(in family: Family, _ labels: [String]) -> Series {
        let record = families[family.index]
        precondition(
            labels.count == record.labelNames.count,
            """
            the metric \(record.name) has \(record.labelNames.count) labels, but \(labels.count) values were \
            given
            """
        )
        if let index = record.indexByLabels[labels] { return record.series[index] }
        var labels = labels
        if record.series.count >= Metrics.seriesLimit - 1 && !labels.isEmpty {
            labels = labels.map { _ in Self.overflowLabel }
            if let index = record.indexByLabels[labels] { return record.series[index] }
        }
        let created = makeSeries(of: record, labels)
        families[family.index].indexByLabels[labels] = record.series.count
        families[family.index].series.append(created)
        return created
    }

    private mutating func makeSeries(of record: FamilyRecord, _ labels: [String]) -> Series {
        switch record.kind {
        case .counter:
            counters.append(0)
            return Series(labels: labels, slot: counters.count - 1, firstBucket: 0)
        case .gauge, .total:
            gauges.append(0)
            return Series(labels: labels, slot: gauges.count - 1, firstBucket: 0)
        case .histogram(let bounds):
            sums.append(0)
            boundsStart.append(record.firstBound)
            buckets.append(contentsOf: repeatElement(0, count: bounds.count + 1))
            return Series(
                labels: labels, slot: sums.count - 1, firstBucket: buckets.count - bounds.count - 1)
        }
    }
}

/// `[a-zA-Z_:][a-zA-Z0-9_:]*`, the names that the text format allows.
private func isMetricName(_ name: String) -> Bool {
    isLabelName(String(name.filter { $0 != ":" }))
}

/// `[a-zA-Z_][a-zA-Z0-9_]*`, excluding the prefix `__` that Prometheus reserves.
private func isLabelName(_ name: String) -> Bool {
    guard let first = name.utf8.first, !(48...57).contains(first), !name.hasPrefix("__") else { return false }
    return name.utf8.allSatisfy {
        (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 95
    }
}
