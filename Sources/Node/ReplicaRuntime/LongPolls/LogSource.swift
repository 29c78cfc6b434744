package import API
package import NodeServices
package import WatchProtocol

/// A stream that follows a log. It stores only its position, not the lines.
package final class LogSource<Log: StreamableLog>: StreamSource {
    private let log: Log
    private let query: Log.Query
    private let format: WatchFormat
    private let api: HTTPAPI
    private var position: UInt64
    /// Whether the client must be told that it may have missed records.
    private var hasMissed: Bool
    /// True until the first read. Records dropped before then do not count as missed.
    private var isNew = true

    /// Starts after `start`. If that position is unknown, the client is told that it may have missed records.
    package init(
        _ log: Log, _ query: Log.Query, after start: (place: UInt64, isKnown: Bool), _ format: WatchFormat,
        _ api: HTTPAPI
    ) {
        (self.log, self.query, self.format, self.api) = (log, query, format, api)
        (position, hasMissed) = (start.place, !start.isKnown)
    }

    package var topic: StreamTopic { Log.topic }

    package func next(limit: Int) -> StreamChunk {
        defer { isNew = false }
        guard hasMissed || position < log.lastPosition else { return StreamChunk() }
        // If unread records were evicted from the log, the client must be told that it has missed some.
        if !isNew, position < log.dropped(query) { hasMissed = true }
        let found = log.chunk(
            query, after: position, limit: min(64, limit), bytes: Streams.maxUnsentBytes, format, api)
        let lines = hasMissed ? api.missedLine(format) + found.lines : found.lines
        (position, hasMissed) = (found.position, false)
        return StreamChunk(lines: lines, count: found.count, hasMore: found.hasMore)
    }

    package func heartbeat() -> [UInt8] { api.heartbeatLine(format) }
}
