import Primitives

/// The streams whose output may wait for more.
///
/// A large batch delays the next one. Events that arrive meanwhile then share one system call per stream, and
/// requests get more of the event loop's time.
struct FlushBatch {
    /// A stream with more output gains little from waiting.
    static let maxStreamBytes = 16 << 10
    private static let minDelayingCount = 128
    private static let delayPerStream = Instant.TimeAmount.microseconds(60)
    private static let maxDelay = Instant.TimeAmount.milliseconds(20)

    private var streams: [ConnectionID] = []
    private var nextFlush = Instant.zero

    var deadline: Instant { streams.isEmpty ? .never : nextFlush }

    mutating func append(_ stream: ConnectionID) { streams.append(stream) }

    /// Removes and returns the streams if they are due.
    mutating func take(at now: Instant) -> [ConnectionID] {
        guard deadline <= now else { return [] }
        let delay: Instant.TimeAmount = min(Self.delayPerStream * streams.count, Self.maxDelay)
        nextFlush = streams.count < Self.minDelayingCount ? .zero : now + delay
        return streams.takeBatch()
    }
}
