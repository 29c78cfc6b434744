// Streams of events, transitions, audit records, inbox messages and lock states. One table handles
// backpressure, limits and heartbeats for all of them.
package import API
package import NodeServices
import Primitives
import Watches

/// Produces a stream's data and tracks the stream's position. Each source belongs to exactly one stream.
package protocol StreamSource: AnyObject {
    /// The topic whose notifications wake the stream.
    var topic: StreamTopic { get }
    /// Why the stream cannot start at the client's position; nil if it can.
    var refusal: Problem? { get }
    /// Whether the next chunk must wait until all earlier output has been sent.
    var needsEmptyBuffer: Bool { get }
    /// Returns the new data, at most `limit` items.
    func next(limit: Int) -> StreamChunk
    /// Called after the last chunk was written to the connection.
    func didSend()
    /// Returns the bytes to send when the stream has been idle for long.
    func heartbeat() -> [UInt8]
    /// Returns the bytes to send at the end, unless the stream ends by reaching its item limit.
    func trailer(isStopping: Bool) -> [UInt8]
}

extension StreamSource {
    package var refusal: Problem? { nil }
    package var needsEmptyBuffer: Bool { false }
    package func didSend() {}
    package func trailer(isStopping: Bool) -> [UInt8] { [] }
}

/// New data for a stream.
package struct StreamChunk {
    package var lines: [UInt8]
    /// The number of items in `lines`.
    var count: Int
    /// Whether more data is already available.
    var hasMore: Bool
    /// Whether more data is on its way, which will wake the stream.
    var isPending: Bool = false
    /// Whether this chunk ends the stream.
    var isLast: Bool

    package init(lines: [UInt8] = [], count: Int = 0, hasMore: Bool = false, isLast: Bool = false) {
        self.lines = lines
        self.count = count
        self.hasMore = hasMore
        self.isLast = isLast
    }
}

/// All open streams. A stream has no queue of its own; it only tracks its position in its source.
package final class Streams {
    /// The maximum number of streams. Further ones are rejected.
    static let maxStreams = 10_000
    /// A stream is paused while this many bytes are queued for its client.
    static let maxUnsentBytes = 64 << 10
    /// The maximum time between writes to a stream.
    static let heartbeatInterval = Instant.TimeAmount.milliseconds(9_500)
    /// How long past its deadline a stream may continue in order to send its backlog.
    static let drainTimeout = Instant.TimeAmount.seconds(10)
    /// The delay before a blocked stream is tried again.
    static let retryDelay = Instant.TimeAmount.milliseconds(50)

    private struct Stream {
        let source: any StreamSource
        let format: WatchFormat
        /// The number of items that may still be sent.
        var remaining: Int
        let until: Instant
        /// The time of the last write.
        var lastWrite: Instant
        /// When the stream's timer fires. Entries for this stream in the timer heap with any other time are
        /// stale.
        var due: Instant
    }

    /// The data to write to a stream.
    struct Step {
        let source: any StreamSource
        let format: WatchFormat
        var lines: [UInt8]
        var isOver: Bool
        /// The bytes to send after `lines` if the stream is over.
        var trailer: [UInt8] = []
    }

    private var streams: [RequestHandle: Stream] = [:]
    private var byTopic: [StreamTopic: Set<RequestHandle>] = [:]
    private var wokenTopics: Set<StreamTopic> = []
    private var timers = TimerHeap<RequestHandle>()
    /// How often a stream was skipped because its client was not reading, by topic kind.
    private(set) var skipCounts: [StreamTopic.Kind: UInt64] = [:]

    var isFull: Bool { streams.count >= Self.maxStreams }
    var count: Int { streams.count }
    /// The number of timer entries, including stale ones.
    var entryCount: Int { timers.count }

    /// When the next stream is due; ``Instant/zero`` means now.
    var deadline: Instant { wokenTopics.isEmpty ? timers.first?.at ?? .never : .zero }

    /// Returns the number of streams of this kind.
    func count(of kind: StreamTopic.Kind) -> Int {
        byTopic.reduce(0) { $1.key.kind == kind ? $0 + $1.value.count : $0 }
    }

    /// The streams of these kinds.
    func all(of kinds: [StreamTopic.Kind]) -> [(handle: RequestHandle, format: WatchFormat)] {
        streams.compactMap { kinds.contains($1.source.topic.kind) ? ($0, $1.format) : nil }
    }

    /// The format of the stream on this connection, if there is one.
    func format(of handle: RequestHandle) -> WatchFormat? { streams[handle]?.format }

    /// The number of queued bytes above which a stream is paused.
    func pauseThreshold(of handle: RequestHandle) -> Int {
        streams[handle]?.source.needsEmptyBuffer == true ? 0 : Self.maxUnsentBytes
    }

    /// Adds a stream, which is due immediately.
    func add(
        _ handle: RequestHandle, _ source: any StreamSource, format: WatchFormat = .lines,
        limit: Int? = nil, wait: Instant.TimeAmount? = nil, at now: Instant
    ) {
        streams[handle] = Stream(
            source: source, format: format, remaining: limit ?? .max, until: wait.map { now + $0 } ?? .never,
            lastWrite: now, due: now)
        byTopic[source.topic, default: []].insert(handle)
        timers.insert(handle, at: now)
    }

    /// Removes a stream that has ended or lost its connection.
    func remove(_ handle: RequestHandle) {
        guard !streams.isEmpty, let topic = streams.removeValue(forKey: handle)?.source.topic else {
            return
        }
        byTopic[topic]?.remove(handle)
        if byTopic[topic]?.isEmpty == true { byTopic[topic] = nil }
        if streams.isEmpty { timers = TimerHeap() }
    }

    /// Wakes the streams of a topic.
    package func wake(_ topic: StreamTopic) {
        if !byTopic.isEmpty, byTopic[topic] != nil { wokenTopics.insert(topic) }
    }

    func has(_ topic: StreamTopic) -> Bool { byTopic[topic] != nil }

    /// Wakes all streams.
    func wakeAll() { wokenTopics.formUnion(byTopic.keys) }

    /// Removes and returns the streams that are due.
    func takeDue(at now: Instant) -> Set<RequestHandle> {
        var due: Set<RequestHandle> = []
        for topic in wokenTopics { due.formUnion(byTopic[topic] ?? []) }
        wokenTopics.removeAll(keepingCapacity: true)
        while let first = timers.first, first.at <= now || streams[first.id]?.due != first.at {
            timers.removeFirst()
            if streams[first.id]?.due == first.at { due.insert(first.id) }
        }
        return due
    }

    /// Returns the data to write to a stream now; nil if there is none or the connection can't accept it.
    func step(_ handle: RequestHandle, isWritable: Bool, isStopping: Bool, at now: Instant) -> Step? {
        guard isWritable || isStopping else {
            if let kind = streams[handle]?.source.topic.kind { skipCounts[kind, default: 0] += 1 }
            schedule(handle, at: now + Self.retryDelay)
            return nil
        }
        let chunk = streams[handle].map { $0.source.next(limit: $0.remaining) }
        // Look the stream up again, because `next(limit:)` may have closed a dead client's connection and
        // removed the stream.
        guard var stream = streams[handle], let chunk else { return nil }
        stream.remaining -= chunk.count
        var step = Step(
            source: stream.source, format: stream.format, lines: chunk.lines,
            isOver: chunk.isLast || stream.remaining <= 0)
        // Send the backlog before ending a stream at its deadline.
        let hasTime = (chunk.hasMore || chunk.isPending) && now < stream.until + Self.drainTimeout
        if !step.isOver, isStopping || stream.until <= now && !hasTime {
            step.isOver = true
            step.trailer = stream.source.trailer(isStopping: isStopping)
        }
        guard !step.isOver else {
            remove(handle)
            return step
        }
        if step.lines.isEmpty, stream.lastWrite + Self.heartbeatInterval <= now {
            step.lines = stream.source.heartbeat()
        }
        if !step.lines.isEmpty { stream.lastWrite = now }
        streams[handle] = stream
        let end = chunk.isPending ? max(stream.until, now + Self.retryDelay) : stream.until
        schedule(
            handle,
            at: chunk.hasMore
                ? now + .milliseconds(1) : min(end, stream.lastWrite + Self.heartbeatInterval))
        return step.lines.isEmpty ? nil : step
    }

    private func schedule(_ handle: RequestHandle, at instant: Instant) {
        guard let due = streams[handle]?.due, due != instant else { return }
        streams[handle]?.due = instant
        timers.insert(handle, at: instant)
        guard timers.count > 2 * streams.count + 64 else { return }
        timers = TimerHeap()
        for (handle, stream) in streams { timers.insert(handle, at: stream.due) }
    }
}
