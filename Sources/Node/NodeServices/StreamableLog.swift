// Streams that follow a node's in-memory logs.
package import API
package import Store
package import Watches

/// A bounded in-memory log that streams can follow.
package protocol StreamableLog: AnyObject {
    /// Selects the records for a stream.
    associatedtype Query

    static var topic: StreamTopic { get }
    /// A random number, which tells this log's positions from those of other nodes, processes and replicas.
    var history: UInt32 { get }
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
package struct LogChunk {
    /// Each record's position and line.
    package private(set) var items: [(position: UInt64, line: [UInt8])] = []
    private(set) var byteCount: Int = 0
    /// The stream's position after these lines.
    package var position: UInt64
    /// Whether more lines are already available.
    package var hasMore: Bool

    init(position: UInt64, hasMore: Bool) { (self.position, self.hasMore) = (position, hasMore) }

    mutating func append(_ line: [UInt8], at position: UInt64) {
        items.append((position, line))
        byteCount += line.count
    }

    /// Renders the records in `found`, stopping at about `bytes` bytes. `isCut` means that more records match
    /// than `found` holds. `lastPosition` is the end of the log.
    package init<Record>(
        _ found: (records: [Record], isCut: Bool), upTo lastPosition: UInt64, bytes: Int,
        _ id: (Record) -> TransitionID, _ line: (Record) -> [UInt8]
    ) {
        self.init(position: lastPosition, hasMore: false)
        for record in found.records {
            append(line(record), at: id(record).number)
            guard byteCount > bytes || items.count == found.records.count else { continue }
            guard items.count < found.records.count || found.isCut else { return }
            (position, hasMore) = (id(record).number, true)
            return
        }
    }
}

/// A subject to which streams subscribe.
package enum StreamTopic: Hashable {
    case events, transitions, audit
    case inbox(String)
    /// A lock or an election, identified by its row key in the replicated state.
    case lock(RowKey)
    case service(RowKey)
    case topic(RowKey)

    package enum Kind { case events, transitions, audit, inbox, lock, service, topic }

    package var kind: Kind {
        switch self {
        case .events: .events
        case .transitions: .transitions
        case .audit: .audit
        case .inbox: .inbox
        case .lock: .lock
        case .service: .service
        case .topic: .topic
        }
    }
}
