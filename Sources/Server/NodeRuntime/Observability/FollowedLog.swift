// Streams that follow a node's in-memory logs.
import API
import Primitives
import WatchProtocol

/// A bounded in-memory log that streams can follow.
protocol FollowedLog: AnyObject {
    /// Selects the records for a stream.
    associatedtype Query

    static var topic: StreamTopic { get }
    /// The position of the last record. Positions are strictly increasing.
    var placed: UInt64 { get }
    /// Returns the position up to which matching records were dropped.
    func dropped(_ query: Query) -> UInt64
    /// Returns up to `limit` lines after a position, stopping at about `bytes` bytes.
    func piece(
        _ query: Query, after place: UInt64, most: Int, bytes: Int, _ format: WatchFormat, _ api: NativeAPI
    ) -> LogPiece
}

/// A batch of lines for a stream.
struct LogPiece {
    var lines: [UInt8] = []
    var count = 0
    /// The stream's position after these lines.
    var place: UInt64
    /// Whether more lines are already available.
    var isBehind: Bool

    init(lines: [UInt8] = [], count: Int = 0, place: UInt64, isBehind: Bool) {
        (self.lines, self.count, self.place, self.isBehind) = (lines, count, place, isBehind)
    }

    /// Renders the found records, stopping at about `bytes` bytes. `isCut` means that more records match;
    /// `lastPosition` is the end of the log.
    init<Record>(
        _ found: (records: [Record], isCut: Bool), upTo placed: UInt64, bytes: Int,
        _ id: (Record) -> TransitionID, _ line: (Record) -> [UInt8]
    ) {
        self.init(place: placed, isBehind: false)
        for record in found.records {
            lines += line(record)
            count += 1
            guard lines.count > bytes || count == found.records.count else { continue }
            guard count < found.records.count || found.isCut else { return }
            (place, isBehind) = (id(record).number, true)
            return
        }
    }
}

/// A stream that follows a log. It stores only its position, not the lines.
final class LogSource<Log: FollowedLog>: StreamSource {
    private let log: Log
    private let query: Log.Query
    private let format: WatchFormat
    private let api: NativeAPI
    private var place: UInt64
    /// Whether the client must be told that it may have missed records.
    private var hasMissed: Bool
    /// True until the first read. Records dropped before then do not count as missed.
    private var isNew = true

    /// Starts after `start`. If that position is unknown, the client is told that it may have missed records.
    init(
        _ log: Log, _ query: Log.Query, after start: (place: UInt64, isKnown: Bool), _ format: WatchFormat,
        _ api: NativeAPI
    ) {
        (self.log, self.query, self.format, self.api) = (log, query, format, api)
        (place, hasMissed) = (start.place, !start.isKnown)
    }

    var topic: StreamTopic { Log.topic }

    func next(most: Int) -> StreamPiece {
        defer { isNew = false }
        guard hasMissed || place < log.placed else { return StreamPiece() }
        // Records were dropped while the client was not reading.
        if !isNew, place < log.dropped(query) { hasMissed = true }
        let found = log.piece(
            query, after: place, most: min(64, most), bytes: Streams.unsent, format, api)
        let lines = hasMissed ? api.missed(format) + found.lines : found.lines
        (place, hasMissed) = (found.place, false)
        return StreamPiece(lines: lines, count: found.count, isBehind: found.isBehind)
    }

    func signOfLife() -> [UInt8] { api.signOfLife(format) }
}
