package import Primitives

// The binary encoding of job outcomes, which are stored for retried requests.

extension JobOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .started(let id, let parts): writer.tagged(1, id, parts)
        case .claimed(let part): writer.tagged(2, part)
        case .extended(let id, let part, let deadline): writer.tagged(3, id, part, deadline)
        case .done(let id, let part): writer.tagged(4, id, part)
        case .failed(let id, let part, let attemptsLeft): writer.tagged(5, id, part, attemptsLeft)
        case .released(let id, let part): writer.tagged(6, id, part)
        case .cancelled(let id): writer.tagged(7, id)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .started(try reader.next(), parts: try reader.next())
        case 2: self = .claimed(try reader.next())
        case 3: self = .extended(try reader.next(), part: try reader.next(), deadline: try reader.next())
        case 4: self = .done(try reader.next(), part: try reader.next())
        case 5: self = .failed(try reader.next(), part: try reader.next(), attemptsLeft: try reader.next())
        case 6: self = .released(try reader.next(), part: try reader.next())
        case 7: self = .cancelled(try reader.next())
        default: throw .malformed
        }
    }
}

extension ClaimedPart.Work: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .range(let lower, let upper): writer.tagged(1, lower, upper)
        case .payload(let payload): writer.tagged(2, payload)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .range(from: try reader.next(), to: try reader.next())
        case 2: self = .payload(try reader.next())
        default: throw .malformed
        }
    }
}

extension ClaimedPart: FieldCodable {
    package init() {
        self.init(
            job: JobID(0), part: 0, work: .payload([]), token: 0, failures: 0, maximumAttempts: 0,
            isBackup: false, deadline: WallTime(milliseconds: 0), timeout: 0)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&job, &part, &work)
        try f.hidden(&token, &failures, &maximumAttempts)
        try f.hidden(&isBackup, &deadline, &timeout)
    }
}

extension JobRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound, .partNotFound: .notFound
        case .notHolder, .partDone, .finished: .conflict
        case .incompatibleResult: .invalid
        case .tooLarge, .tooMany: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let id): writer.tagged(1, id)
        case .partNotFound(let id, let part, let count): writer.tagged(2, id, part, count)
        case .notHolder(let id, let part, let token): writer.tagged(3, id, part, token)
        case .partDone(let id, let part): writer.tagged(4, id, part)
        case .finished(let id, let state): writer.tagged(5, id, state)
        case .incompatibleResult(let id, let part, let combination, let kind):
            writer.tagged(6, id, part, combination, kind)
        case .tooLarge(let id, let maximum): writer.tagged(7, id, maximum)
        case .tooMany(let count): writer.tagged(8, count)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .partNotFound(try reader.next(), part: try reader.next(), of: try reader.next())
        case 3: self = .notHolder(try reader.next(), part: try reader.next(), token: try reader.next())
        case 4: self = .partDone(try reader.next(), part: try reader.next())
        case 5: self = .finished(try reader.next(), try reader.next())
        case 6:
            self = .incompatibleResult(
                try reader.next(), part: try reader.next(), try reader.next(), try reader.next())
        case 7: self = .tooLarge(try reader.next(), try reader.next())
        case 8: self = .tooMany(try reader.next())
        default: throw .malformed
        }
    }
}
