// Streams that follow what a node writes down.
import API
import Primitives
import WatchProtocol

/// Something that a node writes down line by line, forgets again, and lets streams follow.
protocol FollowedLog: AnyObject {
    /// Which lines a stream is to be told.
    associatedtype Query

    static var topic: StreamTopic { get }
    /// The place of the last line; each has a greater one than those before.
    var placed: UInt64 { get }
    /// Up to which place lines that the query asks for were forgotten.
    func dropped(_ query: Query) -> UInt64
    /// Up to `most` lines after a place, and about so many bytes.
    func piece(
        _ query: Query, after place: UInt64, most: Int, bytes: Int, _ format: WatchFormat, _ api: NativeAPI
    ) -> LogPiece
}

/// Some lines for a stream.
struct LogPiece {
    var lines: [UInt8] = []
    var count = 0
    /// Where the stream is now.
    var place: UInt64
    /// Whether there is more already.
    var isBehind: Bool

    init(lines: [UInt8] = [], count: Int = 0, place: UInt64, isBehind: Bool) {
        (self.lines, self.count, self.place, self.isBehind) = (lines, count, place, isBehind)
    }

    /// The lines of records that were found, and about so many bytes; `isCut` says that there are more, and
    /// `placed` how far the log is.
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

/// A stream that follows a log. It keeps no lines: only how far it is.
final class LogSource<Log: FollowedLog>: StreamSource {
    private let log: Log
    private let query: Log.Query
    private let format: WatchFormat
    private let api: NativeAPI
    private var place: UInt64
    /// It has to be told that it may have missed some.
    private var hasMissed: Bool
    /// Nothing was told yet, so nothing that went before can have been missed.
    private var isNew = true

    /// Begins after `start`, and says so if it is not known what came after what the client knows.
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
        // What was forgotten while the stream was not read.
        if !isNew, place < log.dropped(query) { hasMissed = true }
        let found = log.piece(
            query, after: place, most: min(64, most), bytes: Streams.unsent, format, api)
        let lines = hasMissed ? api.missed(format) + found.lines : found.lines
        (place, hasMissed) = (found.place, false)
        return StreamPiece(lines: lines, count: found.count, isBehind: found.isBehind)
    }

    func signOfLife() -> [UInt8] { api.signOfLife(format) }
}
