public import Primitives

// The replicated state records the log position and status of each recent write, so that a client that lost
// the response can ask any node for the result.

/// The category of a command's outcome. The raw values are part of the checkpoint format and must never be
/// reused.
public enum OutcomeStatus: UInt8, Sendable {
    /// The command was applied.
    case applied = 1
    /// The command was applied and created a resource.
    case created = 2
    /// The request is waiting.
    case waiting = 3
    /// A condition did not hold.
    case conditionFailed = 4
    /// The resource does not exist.
    case notFound = 5
    /// An input or the resulting value was invalid.
    case invalid = 6
    /// The requested revision was already compacted.
    case compacted = 7
    /// The requested revision is in the future.
    case future = 8
    /// The command conflicted with the current state.
    case conflict = 9
    /// A capacity limit was reached.
    case full = 10
    /// The request was cancelled before it was applied.
    case cancelled = 11
    /// The command could not be decoded.
    case malformed = 12
    /// The idempotency key was already used for a different request.
    case keyReused = 13
    /// The queue was full.
    case queueFull = 14
}

/// The log position and status of a request.
public struct RequestRecord: Sendable, Equatable {
    /// The request's id.
    public internal(set) var id: RequestID
    /// The index of the log entry.
    public internal(set) var index: LogIndex
    /// The entry's term.
    public internal(set) var term: Term
    /// The store's revision after the entry.
    public internal(set) var revision: Revision
    /// The category of the outcome.
    public internal(set) var status: OutcomeStatus
}

/// The most recent requests, in log order.
struct RequestLog: Sendable {
    /// The maximum number of records.
    static let limit = 131_072
    private static let chunkSize = 1_024

    /// The records, in fixed-size chunks. After the keyspace is copied, the next command then copies only one
    /// chunk instead of all records.
    private var chunks: [[RequestRecord]] = []
    /// The number of records removed from the first chunk.
    private var removedCount = 0
    private(set) var count = 0
    /// A checksum of all records that were ever appended.
    private(set) var checksum = WordHash()
    /// The latest arrival time of any request whose record was removed. Requests that arrived up to this time
    /// may be missing from the log.
    private(set) var evictedUpTo = WallTime(milliseconds: 0)

    mutating func append(_ record: RequestRecord) {
        if chunks.last?.count ?? Self.chunkSize == Self.chunkSize {
            chunks.append([])
            chunks[chunks.count - 1].reserveCapacity(Self.chunkSize)
        }
        chunks[chunks.count - 1].append(record)
        count += 1
        checksum.add(record.id.high ^ record.id.low)
        checksum.add(record.index.rawValue << 8 | UInt64(record.status.rawValue))
        if count > Self.limit { removeFirst() }
    }

    /// Removes the oldest records until at most `limit` are left.
    mutating func trim(to limit: Int) {
        while count > limit { removeFirst() }
    }

    private mutating func removeFirst() {
        evictedUpTo = max(evictedUpTo, chunks[0][removedCount].id.time)
        removedCount += 1
        count -= 1
        if removedCount == Self.chunkSize {
            chunks.removeFirst()
            removedCount = 0
        }
    }

    /// Returns a request's record, or nil if it is not in the log. Searches from the newest.
    func find(_ id: RequestID) -> RequestRecord? {
        for (position, chunk) in chunks.enumerated().reversed() {
            let first = position == 0 ? removedCount : 0
            if let record = chunk[first...].last(where: { $0.id == id }) { return record }
        }
        return nil
    }

    func forEach(_ body: (RequestRecord) -> Void) {
        for (position, chunk) in chunks.enumerated() {
            for record in position == 0 ? chunk[removedCount...] : chunk[...] { body(record) }
        }
    }
}

extension RequestID {
    /// The time at which the request arrived, by the receiving node's clock.
    public var time: WallTime { WallTime(milliseconds: Int64(high >> 16)) }
}

// MARK: - Binary encoding

// Not `fields`: a checkpoint stores each record as its difference from the one before.
extension RequestLog {
    /// Writes the request log's checksum and `evictedUpTo` time, which precede its records in a checkpoint.
    func encodeHead(into writer: inout ByteWriter) {
        writer.fixed(checksum.value)
        writer.signed(evictedUpTo.milliseconds)
    }

    /// Writes a range of records, delta-encoded.
    func encode(_ range: Range<Int>, into writer: inout ByteWriter) {
        var position = 0
        var last: RequestRecord?
        forEach { record in
            if range.contains(position) {
                writer.fixed(record.id.high)
                writer.fixed(record.id.low)
                writer.varint(record.index.rawValue - (last?.index.rawValue ?? 0))
                writer.varint(record.term.rawValue - (last?.term.rawValue ?? 0))
                writer.varint(record.revision.rawValue - (last?.revision.rawValue ?? 0))
                writer.byte(record.status.rawValue)
                last = record
            }
            position += 1
        }
    }

    mutating func readHead(_ reader: inout RawReader) throws(ByteReaderError) {
        let value: UInt64 = try unsafe reader.fixed()
        checksum = WordHash(restoring: value)
        evictedUpTo = WallTime(milliseconds: try unsafe reader.signed())
    }

    /// Reads the request records of one checkpoint block.
    mutating func read(_ reader: inout RawReader) throws(ByteReaderError) {
        let savedChecksum = checksum
        var (index, term, revision): (UInt64, UInt64, UInt64) = (0, 0, 0)
        while unsafe !reader.isAtEnd {
            let id = unsafe RequestID(high: try reader.fixed(), low: try reader.fixed())
            let steps = unsafe (try reader.varint(), try reader.varint(), try reader.varint())
            guard let status = unsafe OutcomeStatus(rawValue: try reader.byte()), count < Self.limit,
                steps.0 < 1 << 62, steps.1 < 1 << 62, steps.2 < 1 << 62, index < 1 << 62,
                term < 1 << 62, revision < 1 << 62
            else { throw .malformed }
            (index, term, revision) = (index + steps.0, term + steps.1, revision + steps.2)
            append(
                RequestRecord(
                    id: id, index: LogIndex(index), term: Term(term), revision: Revision(revision),
                    status: status))
        }
        checksum = savedChecksum
    }
}

// MARK: - Outcome statuses

extension Outcome {
    /// The category of the outcome.
    var status: OutcomeStatus {
        switch self {
        case .put(let put): put.created ? .created : .applied
        case .deleted, .incremented, .batch, .compacted, .transaction: .applied
        case .coordinated(let outcome):
            outcome.isWaiting ? .waiting : outcome.isCreation ? .created : .applied
        case .replayed(let outcome, _): outcome.status
        case .rejected(let rejection): rejection.status
        }
    }
}

extension Rejection {
    fileprivate var status: OutcomeStatus {
        switch self {
        case .preconditionFailed, .fenceStale: .conditionFailed
        case .keyNotFound: .notFound
        case .notAnInteger, .overflow: .invalid
        case .compacted: .compacted
        case .futureRevision: .future
        case .transaction(let rejection):
            switch rejection {
            case .conditionsFailed: .conditionFailed
            case .overlap, .step, .readLimitExceeded: .invalid
            }
        case .coordination(let rejection): rejection.status
        case .cancelled: .cancelled
        case .keyReused: .keyReused
        case .malformedCommand: .malformed
        }
    }
}

extension CoordinationRejection {
    fileprivate var status: OutcomeStatus {
        switch self {
        case .leaseNotFound: .notFound
        case .lockedBySession: .conflict
        case .leaseExists, .outcomeEvicted: .conflict
        case .full: .full
        case .queue(let rejection): rejection.status
        case .topic(let rejection): rejection.status
        case .inbox(let rejection): rejection.status
        case .barrier(let rejection): rejection.status
        case .service(let rejection): rejection.status
        case .task(let rejection): rejection.status
        case .job(let rejection): rejection.status
        case .participant(let rejection): rejection.status
        case .group(let rejection): rejection.status
        case .member(let rejection): rejection.status
        case .namespace(let rejection): rejection.status
        case .access(let rejection): rejection.status
        case .lock(let rejection):
            switch rejection {
            case .held, .notHolder, .leaseEnded, .waiterExpired, .delayedKey: .conflict
            case .notFound: .notFound
            case .tooManyWaiters: .full
            case .tooManyPermits: .invalid
            }
        case .historyBounds: .invalid
        }
    }
}
