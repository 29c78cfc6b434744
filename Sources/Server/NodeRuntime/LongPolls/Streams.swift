// Streams that are told what is new: events, steps of algorithms, messages in an inbox, how a lock stands.
// One table looks after all: who does not read, who has had enough, who must hear that the node lives.
import Primitives
import Store
import WatchProtocol

/// What a stream tells, and how far it is with that. An object of the stream's, and of nobody else.
protocol StreamSource: AnyObject {
    /// What makes the stream be looked at.
    var topic: StreamTopic { get }
    /// What is new, at most so much of what the stream counts.
    func next(most: Int) -> StreamPiece
    /// The last piece has gone out.
    func wasTold()
    /// What is told when there was nothing new for long.
    func signOfLife() -> [UInt8]
    /// What is told at the end, unless the stream had as much as it wanted.
    func farewell(isStopping: Bool) -> [UInt8]
}

extension StreamSource {
    func wasTold() {}
    func farewell(isStopping: Bool) -> [UInt8] { [] }
}

/// Something of which streams are told.
enum StreamTopic: Hashable {
    case events, transitions, audit
    case inbox(String)
    /// A lock or an election, by its row.
    case seat(RowKey)

    enum Kind { case events, transitions, audit, inbox, seat }

    var kind: Kind {
        switch self {
        case .events: .events
        case .transitions: .transitions
        case .audit: .audit
        case .inbox: .inbox
        case .seat: .seat
        }
    }
}

/// Something new for a stream.
struct StreamPiece {
    var lines: [UInt8] = []
    /// How much it is of what the stream counts.
    var count = 0
    /// Whether there is more already.
    var isBehind = false
    /// Whether nothing can follow.
    var isLast = false
}

/// All such streams. Nothing is queued for them: each only knows how far it is.
final class Streams {
    /// More are refused.
    static let limit = 10_000
    /// A stream with so many bytes unsent gets no more for now.
    static let unsent = 64 << 10
    /// A stream is told something at least as often.
    static let silence = Instant.Span.milliseconds(9_500)
    /// How much longer than it wanted a stream is told what was there when its time was over.
    static let overtime = Instant.Span.seconds(10)
    /// A stream that could not be written to is looked at again after so long.
    static let pause = Instant.Span.milliseconds(50)

    private struct Stream {
        let source: any StreamSource
        let format: WatchFormat
        /// How much it may still be told.
        var left: Int
        let until: Instant
        /// When it was told something last.
        var told: Instant
        /// The time of its entry in the agenda that counts.
        var due: Instant
    }

    /// What a stream is to be told.
    struct Step {
        let source: any StreamSource
        var lines: [UInt8]
        var isOver: Bool
        /// Follows the lines if the stream is over.
        var farewell: [UInt8] = []
    }

    private var streams: [RequestHandle: Stream] = [:]
    private var byTopic: [StreamTopic: Set<RequestHandle>] = [:]
    private var stirred: Set<StreamTopic> = []
    private var agenda = Agenda<RequestHandle>()
    /// How often a stream had no room, by what it is about.
    private(set) var passedOver: [StreamTopic.Kind: UInt64] = [:]

    var isFull: Bool { streams.count >= Self.limit }
    var count: Int { streams.count }
    /// How many entries stand for them, outdated ones included.
    var entryCount: Int { agenda.count }

    /// When one of them must be looked at; ``Instant/zero``: now.
    var deadline: Instant { stirred.isEmpty ? agenda.first?.at ?? .never : .zero }

    /// How many streams are about this.
    func count(of kind: StreamTopic.Kind) -> Int {
        byTopic.reduce(0) { $1.key.kind == kind ? $0 + $1.value.count : $0 }
    }

    /// The streams of these kinds.
    func all(of kinds: [StreamTopic.Kind]) -> [(handle: RequestHandle, format: WatchFormat)] {
        streams.compactMap { kinds.contains($1.source.topic.kind) ? ($0, $1.format) : nil }
    }

    /// Whether there is a stream on this connection.
    func has(_ handle: RequestHandle) -> Bool { streams[handle] != nil }

    /// The format of the stream on this connection, if there is one.
    func format(of handle: RequestHandle) -> WatchFormat? { streams[handle]?.format }

    /// Begins a stream, which is told what there is as soon as it is looked at.
    func add(
        _ handle: RequestHandle, _ source: any StreamSource, format: WatchFormat = .lines,
        most: Int? = nil, wait: Instant.Span? = nil, at now: Instant
    ) {
        streams[handle] = Stream(
            source: source, format: format, left: most ?? .max, until: wait.map { now + $0 } ?? .never,
            told: now, due: now)
        byTopic[source.topic, default: []].insert(handle)
        agenda.insert(handle, at: now)
    }

    /// The stream has ended, or its connection broke.
    func remove(_ handle: RequestHandle) {
        guard !streams.isEmpty, let topic = streams.removeValue(forKey: handle)?.source.topic else {
            return
        }
        byTopic[topic]?.remove(handle)
        if byTopic[topic]?.isEmpty == true { byTopic[topic] = nil }
        if streams.isEmpty { agenda = Agenda() }
    }

    /// There is something new.
    func stir(_ topic: StreamTopic) {
        if !byTopic.isEmpty, byTopic[topic] != nil { stirred.insert(topic) }
    }

    /// There may be something new for everybody.
    func stirAll() { stirred.formUnion(byTopic.keys) }

    /// The streams to be looked at now.
    func takeDue(at now: Instant) -> Set<RequestHandle> {
        var due: Set<RequestHandle> = []
        for topic in stirred { due.formUnion(byTopic[topic] ?? []) }
        stirred.removeAll(keepingCapacity: true)
        while let first = agenda.first, first.at <= now || streams[first.id]?.due != first.at {
            agenda.removeFirst()
            if streams[first.id]?.due == first.at { due.insert(first.id) }
        }
        return due
    }

    /// What a stream is to be told now; nil if there is nothing, or it does not take it.
    func step(_ handle: RequestHandle, canTake: Bool, isStopping: Bool, at now: Instant) -> Step? {
        guard canTake || isStopping else {
            if let kind = streams[handle]?.source.topic.kind { passedOver[kind, default: 0] += 1 }
            schedule(handle, at: now + Self.pause)
            return nil
        }
        let piece = streams[handle].map { $0.source.next(most: $0.left) }
        // The source may have found the client gone.
        guard var stream = streams[handle], let piece else { return nil }
        stream.left -= piece.count
        var step = Step(source: stream.source, lines: piece.lines, isOver: piece.isLast || stream.left <= 0)
        // What was there when its time was over is told first.
        let hasTime = piece.isBehind && now < stream.until + Self.overtime
        if !step.isOver, isStopping || stream.until <= now && !hasTime {
            step.isOver = true
            step.farewell = stream.source.farewell(isStopping: isStopping)
        }
        guard !step.isOver else {
            remove(handle)
            return step
        }
        if step.lines.isEmpty, stream.told + Self.silence <= now { step.lines = stream.source.signOfLife() }
        if !step.lines.isEmpty { stream.told = now }
        streams[handle] = stream
        schedule(
            handle,
            at: piece.isBehind ? now + .milliseconds(1) : min(stream.until, stream.told + Self.silence))
        return step.lines.isEmpty ? nil : step
    }

    private func schedule(_ handle: RequestHandle, at instant: Instant) {
        guard let due = streams[handle]?.due, due != instant else { return }
        streams[handle]?.due = instant
        agenda.insert(handle, at: instant)
        guard agenda.count > 2 * streams.count + 64 else { return }
        agenda = Agenda()
        for (handle, stream) in streams { agenda.insert(handle, at: stream.due) }
    }
}
