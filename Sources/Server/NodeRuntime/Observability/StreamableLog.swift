// Streams that follow a node's in-memory logs.
import API
import Primitives
import WatchProtocol

/// A bounded in-memory log that streams can follow.
protocol StreamableLog: AnyObject {
    /// Selects the records for a stream.
    associatedtype Query

    static var topic: StreamTopic { get }
    /// The position of the last record. Positions are strictly increasing.
    var lastPosition: UInt64 { get }
    /// Returns the position up to which records matching `query` have been evicted from the log.
    func dropped(_ query: Query) -> UInt64
    /// Returns up to `limit` lines after a position, stopping at about `bytes` bytes.
    func chunk(
        _ query: Query, after position: UInt64, limit: Int, bytes: Int, _ format: WatchFormat, _ api: HTTPAPI
    ) -> LogChunk
}

/// A batch of lines for a stream.
struct LogChunk {
    var lines: [UInt8] = []
    var count = 0
    /// The stream's position after these lines.
    var position: UInt64
    /// Whether more lines are already available.
    var hasMore: Bool

    init(lines: [UInt8] = [], count: Int = 0, position: UInt64, hasMore: Bool) {
        (self.lines, self.count, self.position, self.hasMore) = (lines, count, position, hasMore)
    }

    /// Renders the records in `found`, stopping at about `bytes` bytes. `isCut` means that more records match
    /// than `found` holds. `lastPosition` is the end of the log.
    init<Record>(
        _ found: (records: [Record], isCut: Bool), upTo lastPosition: UInt64, bytes: Int,
        _ id: (Record) -> TransitionID, _ line: (Record) -> [UInt8]
    ) {
        self.init(position: lastPosition, hasMore: false)
        for record in found.records {
            lines += line(record)
            count += 1
            guard lines.count > bytes || count == found.records.count else { continue }
            guard count < found.records.count || found.isCut else { return }
            (position, hasMore) = (id(record).number, true)
            return
        }
    }
}

/// A stream that follows a log. It stores only its position, not the lines.
final class LogSource<Log: StreamableLog>: StreamSource {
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
    init(
        _ log: Log, _ query: Log.Query, after start: (place: UInt64, isKnown: Bool), _ format: WatchFormat,
        _ api: HTTPAPI
    ) {
        (self.log, self.query, self.format, self.api) = (log, query, format, api)
        (position, hasMissed) = (start.place, !start.isKnown)
    }

    var topic: StreamTopic { Log.topic }

    func next(limit: Int) -> StreamChunk {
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

    func heartbeat() -> [UInt8] { api.heartbeatLine(format) }
}
