// Watch streams for locks and elections: request parsing and line rendering.

import HTTP
import JSON
public import Primitives
public import Store
public import Watches

/// The parameters that determine the content of a lock or election stream. Streams with equal parameters send
/// identical bytes.
public struct LockView: Hashable, Sendable {
    /// The watched lock or election.
    public let lock: LockID
    /// The maximum number of readers, and of waiters, to list.
    public let limit: Int
    /// The stream format.
    public let format: WatchFormat

    /// Creates the parameters of a lock or election stream.
    public init(_ lock: LockID, limit: Int, format: WatchFormat) {
        self.lock = lock
        self.limit = limit
        self.format = format
    }
}

/// A stream that sends the current state of a lock or election, and then every change.
public struct LockWatch: Sendable {
    /// The stream's content.
    public let view: LockView
    /// The stream ends after it has sent this many lock states; nil for no limit.
    public let maxItems: Int?
    /// The time after which the stream ends; nil for no limit.
    public let wait: Instant.TimeAmount?
    /// The position from which the client resumes. Only its history matters.
    var position: StreamPosition?

    /// Creates a watch.
    public init(_ view: LockView, maxItems: Int? = nil, wait: Instant.TimeAmount? = nil) {
        self.view = view
        self.maxItems = maxItems
        self.wait = wait
    }
}

extension HTTPAPI {
    func planLockWatch(_ kind: LockKind, _ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        // Cap `limit` at the default page size, lower than for a one-time read, because every change sends
        // the whole list to every watcher.
        let maxItems = UInt64(settings.limits.pageCount)
        let limit = try parameters.number(.limit, in: 1...maxItems) ?? maxItems
        let view = LockView(
            try lockID(kind, request), limit: Int(limit),
            format: prefersEventStream(request.http) ? .events : .lines)
        let end = try streamEnd(parameters)
        var watch: LockWatch = LockWatch(view, maxItems: end.most, wait: end.wait)
        watch.position = try position(request)
        return .read(
            ReadPlan(
                target: .lockWatch(watch),
                freshness: try freshness(parameters), wait: nil, traits: request.traits))
    }

    func render(
        _ watch: LockWatch, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> ReadResult {
        if let result = rejection(of: watch.position, in: keyspace, traits: traits, context: context) {
            return result
        }
        let head = streamHead(
            watch.view.format, revision: keyspace.revision, traits: traits, context: context)
        return traits.flags.contains(.isHead) ? .response(head) : .lockWatch(head, watch)
    }

    /// Renders a lock's or election's state as a stream item: the object that a read returns, without
    /// time-dependent fields. An election without a winner has a `null` leader.
    public func line(of view: LockView, in keyspace: Keyspace) -> [UInt8] {
        let snapshot = LockSnapshot(of: view.lock, in: keyspace, limit: view.limit)
        // Use a context without timer information, so that remaining times, which change constantly, are left
        // out of the stream.
        let context = ResponseContext(revision: keyspace.revision)
        return watchLine("change", view.format) { write(snapshot, context, to: &$0) }
    }

    /// Renders a heartbeat: every change up to `revision` has been sent or superseded by a later one.
    public func lockBookmark(_ revision: Revision, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        guard format == .lines else { return Array(": hb\n\n".utf8) }
        return watchLine("bookmark", format) { json in
            json.field("bookmark", revision)
            json.field("time", wall.rfc3339)
        }
    }

    /// Renders the last item of a stream that ends because the node shuts down.
    public func lockShutdownLine(_ revision: Revision, at wall: WallTime, _ format: WatchFormat) -> [UInt8] {
        let bye = watchLine("bye", format) { json in
            json.field("bye", "shutting_down")
            json.field("bookmark", revision)
            json.field("time", wall.rfc3339)
        }
        return format == .events ? Array("retry: 1000\n".utf8) + bye : bye
    }
}
