// Watch streams for locks and elections: request parsing and line rendering.

import HTTP
import JSON
public import Primitives
public import Store
public import WatchProtocol

/// The content of a lock or election stream. Streams with equal views send identical bytes.
public struct SeatView: Hashable, Sendable {
    /// The watched lock or election.
    public let seat: SeatName
    /// The maximum number of readers, and of waiters, to list.
    public let limit: Int
    /// The stream format.
    public let format: WatchFormat

    /// Creates a view.
    public init(_ seat: SeatName, limit: Int, format: WatchFormat) {
        self.seat = seat
        self.limit = limit
        self.format = format
    }
}

/// A stream that sends the current state of a lock or election, and then every change.
public struct SeatWatch: Sendable {
    /// The stream's content.
    public let view: SeatView
    /// The number of states after which the stream ends; nil for no limit.
    public let most: Int?
    /// The time after which the stream ends; nil for no limit.
    public let wait: Instant.Span?

    /// Creates a watch.
    public init(_ view: SeatView, most: Int? = nil, wait: Instant.Span? = nil) {
        self.view = view
        self.most = most
        self.wait = wait
    }
}

extension NativeAPI {
    func planSeatWatch(_ kind: SeatKind, _ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        // Every change is sent in full to every watcher, so streams have a lower limit than one-time reads.
        let most = UInt64(settings.limits.pageCount)
        let limit = try parameters.number(.limit, in: 1...most) ?? most
        let view = SeatView(
            try seatName(kind, asked), limit: Int(limit),
            format: wantsEvents(asked.request) ? .events : .lines)
        let end = try streamEnd(parameters)
        return .read(
            ReadPlan(
                target: .seatWatch(SeatWatch(view, most: end.most, wait: end.wait)),
                freshness: try freshness(parameters), wait: nil, traits: asked.traits))
    }

    func render(
        _ watch: SeatWatch, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
    ) -> ReadAnswer {
        let head = streamHead(
            watch.view.format, revision: keyspace.revision, traits: traits, context: context)
        return traits.flags.contains(.isHead) ? .answer(head) : .seatWatch(head, watch)
    }

    /// Renders a lock's or election's state as a stream item: the object that a read returns, without
    /// time-dependent fields. An election without a winner has a `null` leader.
    public func line(of view: SeatView, in keyspace: borrowing Keyspace) -> [UInt8] {
        let picture = SeatPicture(of: view.seat, in: keyspace, limit: view.limit)
        // Omit timers, because their remaining time changes constantly and with every renewal.
        let context = AnswerContext(revision: keyspace.revision)
        return watchLine("change", view.format) { write(picture, context, to: &$0) }
    }

    /// Renders a heartbeat: every change up to `revision` has been sent or superseded by a later one.
    public func seatBookmark(_ revision: Revision, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        guard format == .lines else { return Array(": hb\n\n".utf8) }
        return watchLine("bookmark", format) { json in
            json.field("bookmark", revision)
            json.field("time", wall.rfc3339)
        }
    }

    /// Renders the last item of a stream that ends because the node shuts down.
    public func seatBye(_ revision: Revision, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        let bye = watchLine("bye", format) { json in
            json.field("bye", "shutting_down")
            json.field("bookmark", revision)
            json.field("time", wall.rfc3339)
        }
        return format == .events ? Array("retry: 1000\n".utf8) + bye : bye
    }
}
