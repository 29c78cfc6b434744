internal import Primitives

/// A node's record of the events that one process has published.
struct StreamRecord: Sendable {
    /// Events that are not stored. The set may include further counters once it has too many ranges.
    struct Loss: Sendable {
        var counters: SeenCounters = SeenCounters()
        /// When the last evicted event would have expired.
        var evictedUntil: Instant = .zero
    }

    /// The first run of missing events, and the highest known counter when the wait for it began.
    struct Wait: Sendable {
        var missing: ClosedRange<UInt64>
        var highest: UInt64
        var since: Instant
    }

    /// The maximum number of topics whose losses are tracked separately.
    static let maxTopics: Int = 1_024

    let stream: EventStream
    var seen: SeenCounters = SeenCounters()
    /// The highest counter that this node or a peer has seen.
    var highest: UInt64 = 0
    /// Every event up to this counter has arrived or is no longer awaited. Readers get only those.
    var settled: UInt64 = 0
    var wait: Wait?
    var lastArrival: Instant
    /// When an event last arrived that was known to be missing.
    var lastRepair: Instant?
    /// The events that were no longer awaited.
    var abandoned: SeenCounters = SeenCounters()
    /// The highest position of an event that was dropped or abandoned.
    var lastLossPosition: UInt64 = 0
    private var dropped: [String: Loss] = [:]
    private var droppedOfAnyTopic: Loss = Loss()

    init(_ stream: EventStream, at now: Instant) { (self.stream, lastArrival) = (stream, now) }

    /// The first run of events that are still awaited.
    var firstMissing: ClosedRange<UInt64>? {
        guard settled < highest else { return nil }
        let next: UInt64? = seen.ranges.first { $0.lowerBound > settled }?.lowerBound
        return (settled + 1)...(next.map { $0 - 1 } ?? highest)
    }

    mutating func recordDrop(of event: Event, isEvicted: Bool) {
        if dropped.count == Self.maxTopics, dropped[event.topic] == nil {
            for (_, loss) in dropped.sorted(by: { $0.key < $1.key }) {
                for range in loss.counters.ranges { droppedOfAnyTopic.counters.formUnion(range) }
                droppedOfAnyTopic.evictedUntil = max(droppedOfAnyTopic.evictedUntil, loss.evictedUntil)
            }
            dropped = [:]
        }
        var loss: Loss = dropped[event.topic] ?? Loss()
        loss.counters.formUnion(event.id.counter...event.id.counter)
        if isEvicted { loss.evictedUntil = max(loss.evictedUntil, event.expires) }
        dropped[event.topic] = loss
        lastLossPosition = max(lastLossPosition, event.position)
    }

    /// Returns the losses that concern a reader of `topic`, or of all topics.
    func losses(of topic: String?) -> [Loss] {
        guard let topic else { return dropped.values + [droppedOfAnyTopic] }
        return [dropped[topic] ?? Loss(), droppedOfAnyTopic]
    }
}
