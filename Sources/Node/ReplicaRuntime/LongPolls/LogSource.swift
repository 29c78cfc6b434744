package import API
package import NodeServices
package import Watches

/// A stream that follows a log. It stores only its position, not the lines.
package final class LogSource<Log: StreamableLog>: StreamSource {
    private let log: Log
    private let query: Log.Query
    private let format: WatchFormat
    private let api: HTTPAPI
    private var position: UInt64
    /// The records up to here were evicted before the client's first request, so it has not missed them.
    /// Older records of another kind may remain.
    private let floor: UInt64
    /// Whether the client must be told that the ID after which it wanted to start is unknown.
    private var hasMissed: Bool
    private let isResumed: Bool
    private var isBehind: Bool = false
    package private(set) var refusal: Problem?

    package typealias Start = (place: UInt64, isKnown: Bool)

    /// Resumes at `resumed`, or else starts after `start`.
    package init(
        _ log: Log, _ query: Log.Query, after start: Start,
        from resumed: StreamPosition? = nil, _ format: WatchFormat, _ api: HTTPAPI
    ) {
        (self.log, self.query, self.format, self.api) = (log, query, format, api)
        isResumed = resumed != nil
        position = resumed?.numbers.first ?? start.place
        floor = resumed?.numbers.last ?? log.dropped(query)
        hasMissed = resumed == nil && !start.isKnown
        guard let resumed else { return }
        refusal =
            resumed.history == log.history && position <= log.lastPosition ? gap : HTTPAPI.foreignPosition
    }

    package var topic: StreamTopic { Log.topic }

    private var gap: Problem? {
        guard log.dropped(query) > max(position, floor) else { return nil }
        return Problem(
            .compacted, "the node has discarded records after this position; start again without from")
    }

    private func streamPosition(after number: UInt64) -> StreamPosition {
        StreamPosition(floor > number ? [number, floor] : [number], history: log.history)
    }

    package func next(limit: Int) -> StreamChunk {
        isBehind = false
        guard hasMissed || position < log.lastPosition else { return StreamChunk() }
        if let gap { return StreamChunk(lines: api.lastLine(gap, format, context: nil), isLast: true) }
        let found = log.chunk(
            query, after: position, limit: min(64, limit), bytes: Streams.maxUnsentBytes, format, api)
        var lines: [UInt8] = hasMissed ? api.missedLine(format) : []
        for item in found.items { lines += streamPosition(after: item.position).marking(item.line, format) }
        (position, hasMissed, isBehind) = (found.position, false, found.hasMore)
        return StreamChunk(lines: lines, count: found.items.count, hasMore: found.hasMore)
    }

    /// The position passes the records that the query excludes, so that their eviction is no gap.
    package func heartbeat() -> [UInt8] {
        let line: [UInt8] = api.heartbeatLine(format)
        let current: StreamPosition = streamPosition(after: position)
        return format == .events ? Array("id: \(current)\n".utf8) + line : current.marking(line, format)
    }

    package func trailer(isStopping: Bool) -> [UInt8] {
        if isStopping { return api.byeLine(format) }
        if isBehind { return api.lastLine(Problem(.slowConsumer), format, context: nil) }
        return isResumed ? heartbeat() : []
    }
}
