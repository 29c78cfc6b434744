public import Primitives

// The state records the log position and status of each recent write, so that a client that lost the response
// can query it on any node.

/// The category of a command's outcome. The raw values are part of the checkpoint format and must never be
/// reused.
public enum Verdict: UInt8, Sendable {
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
    public let id: RequestID
    /// The index of the log entry.
    public let index: LogIndex
    /// The entry's term.
    public let term: Term
    /// The store's revision after the entry.
    public let revision: Revision
    /// The category of the outcome.
    public let verdict: Verdict
}

/// The most recent requests, in log order.
struct RequestLog: Sendable {
    /// The maximum number of records.
    static let limit = 131_072
    private static let chunkCount = 1_024

    /// Fixed-size chunks, so that after the keyspace is copied, the next command copies only one of them.
    private var chunks: [[RequestRecord]] = []
    /// The number of records removed from the first chunk.
    private var gone = 0
    private(set) var count = 0
    /// A checksum of all records that were ever appended.
    private(set) var checksum = WordHash()
    /// The latest request time of any removed record. Requests up to this time may be missing.
    private(set) var forgottenUpTo = WallTime(milliseconds: 0)

    mutating func append(_ record: RequestRecord) {
        if chunks.last?.count ?? Self.chunkCount == Self.chunkCount {
            chunks.append([])
            chunks[chunks.count - 1].reserveCapacity(Self.chunkCount)
        }
        chunks[chunks.count - 1].append(record)
        count += 1
        checksum.add(record.id.high ^ record.id.low)
        checksum.add(record.index.rawValue << 8 | UInt64(record.verdict.rawValue))
        if count > Self.limit { removeFirst() }
    }

    private mutating func removeFirst() {
        forgottenUpTo = max(forgottenUpTo, chunks[0][gone].id.time)
        gone += 1
        count -= 1
        if gone == Self.chunkCount {
            chunks.removeFirst()
            gone = 0
        }
    }

    /// Returns a request's record, or nil if it is not in the log. Searches from the newest.
    func find(_ id: RequestID) -> RequestRecord? {
        for (place, chunk) in chunks.enumerated().reversed() {
            let first = place == 0 ? gone : 0
            if let record = chunk[first...].last(where: { $0.id == id }) { return record }
        }
        return nil
    }

    func forEach(_ body: (RequestRecord) -> Void) {
        for (place, chunk) in chunks.enumerated() {
            for record in place == 0 ? chunk[gone...] : chunk[...] { body(record) }
        }
    }
}

extension RequestID {
    /// The time at which the request arrived, by the receiving node's clock.
    public var time: WallTime { WallTime(milliseconds: Int64(high >> 16)) }
}

// MARK: - Binary encoding

extension RequestLog {
    /// Writes the checksum and the time up to which records were removed.
    func encodeHead(into writer: inout ByteWriter) {
        writer.fixed(checksum.value)
        writer.signed(forgottenUpTo.milliseconds)
    }

    /// Writes a range of records, delta-encoded.
    func encode(_ range: Range<Int>, into writer: inout ByteWriter) {
        var place = 0
        var last: RequestRecord?
        forEach { record in
            if range.contains(place) {
                writer.fixed(record.id.high)
                writer.fixed(record.id.low)
                writer.varint(record.index.rawValue - (last?.index.rawValue ?? 0))
                writer.varint(record.term.rawValue - (last?.term.rawValue ?? 0))
                writer.varint(record.revision.rawValue - (last?.revision.rawValue ?? 0))
                writer.byte(record.verdict.rawValue)
                last = record
            }
            place += 1
        }
    }

    mutating func readHead(_ reader: inout RawReader) throws(ByteReaderError) {
        let value: UInt64 = try unsafe reader.fixed()
        checksum = WordHash(restoring: value)
        forgottenUpTo = WallTime(milliseconds: try unsafe reader.signed())
    }

    /// Reads the records of one block.
    mutating func read(_ reader: inout RawReader) throws(ByteReaderError) {
        let whole = checksum
        var (index, term, revision): (UInt64, UInt64, UInt64) = (0, 0, 0)
        while unsafe !reader.isAtEnd {
            let id = unsafe RequestID(high: try reader.fixed(), low: try reader.fixed())
            let steps = unsafe (try reader.varint(), try reader.varint(), try reader.varint())
            guard let verdict = unsafe Verdict(rawValue: try reader.byte()), count < Self.limit,
                steps.0 < 1 << 62, steps.1 < 1 << 62, steps.2 < 1 << 62, index < 1 << 62,
                term < 1 << 62, revision < 1 << 62
            else { throw .malformed }
            (index, term, revision) = (index + steps.0, term + steps.1, revision + steps.2)
            append(
                RequestRecord(
                    id: id, index: LogIndex(index), term: Term(term), revision: Revision(revision),
                    verdict: verdict))
        }
        checksum = whole
    }
}

// MARK: - Outcome statuses

extension Outcome {
    /// The category of the outcome.
    var verdict: Verdict {
        switch self {
        case .put(let put): put.created ? .created : .applied
        case .deleted, .incremented, .batch, .compacted, .transaction: .applied
        case .coordinated(let outcome):
            outcome.isWaiting ? .waiting : outcome.isCreation ? .created : .applied
        case .replayed(let outcome, _): outcome.verdict
        case .refused(let refusal): refusal.verdict
        }
    }
}

extension Refusal {
    fileprivate var verdict: Verdict {
        switch self {
        case .preconditionFailed, .fenceStale: .conditionFailed
        case .keyNotFound: .notFound
        case .notAnInteger, .overflow: .invalid
        case .compacted: .compacted
        case .futureRevision: .future
        case .transaction(let refusal):
            switch refusal {
            case .conditionsFailed: .conditionFailed
            case .overlap, .step, .tooMuchRead: .invalid
            }
        case .coordination(let refusal): refusal.verdict
        case .cancelled: .cancelled
        case .keyReused: .keyReused
        case .malformedCommand: .malformed
        }
    }
}

extension CoordinationRefusal {
    fileprivate var verdict: Verdict {
        switch self {
        case .leaseNotFound: .notFound
        case .leaseExists, .outcomeEvicted: .conflict
        case .full: .full
        case .queue(let refusal): refusal.verdict
        case .barrier(let refusal): refusal.verdict
        case .task(let refusal): refusal.verdict
        case .job(let refusal): refusal.verdict
        case .participant(let refusal): refusal.verdict
        case .group(let refusal): refusal.verdict
        case .member(let refusal): refusal.verdict
        case .access(let refusal): refusal.verdict
        case .seat(let refusal):
            switch refusal {
            case .held, .notHolder, .leaseEnded: .conflict
            case .notFound: .notFound
            case .tooManyWaiters: .full
            case .tooManyPermits: .invalid
            }
        case .historyBounds: .invalid
        }
    }
}
