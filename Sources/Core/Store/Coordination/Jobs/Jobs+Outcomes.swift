package import Primitives

// The binary encoding of job outcomes, which are stored for retried requests.

extension JobOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        func start(_ code: UInt8, _ id: JobID, _ part: UInt32? = nil) {
            writer.byte(code)
            id.encode(into: &writer)
            if let part { writer.varint(UInt64(part)) }
        }
        switch self {
        case .started(let id, let parts): start(1, id, parts)
        case .claimed(let part): writer.tagged(2, part)
        case .extended(let id, let part, let deadline):
            start(3, id, part)
            writer.signed(deadline.milliseconds)
        case .done(let id, let part): start(4, id, part)
        case .failed(let id, let part, let attemptsLeft):
            start(5, id, part)
            writer.varint(UInt64(attemptsLeft))
        case .released(let id, let part): start(6, id, part)
        case .cancelled(let id): start(7, id)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .started(try JobID(reading: &reader), parts: try reader.number32())
        case 2: self = .claimed(try reader.next())
        case 3:
            self = .extended(
                try JobID(reading: &reader), part: try reader.number32(),
                deadline: WallTime(milliseconds: try reader.signed()))
        case 4: self = .done(try JobID(reading: &reader), part: try reader.number32())
        case 5:
            self = .failed(
                try JobID(reading: &reader), part: try reader.number32(),
                attemptsLeft: try reader.number32())
        case 6: self = .released(try JobID(reading: &reader), part: try reader.number32())
        case 7: self = .cancelled(try JobID(reading: &reader))
        default: throw .malformed
        }
    }
}

extension ClaimedPart: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        job.encode(into: &writer)
        writer.varint(UInt64(part))
        switch work {
        case .range(let lower, let upper): writer.tagged(1, lower, upper)
        case .payload(let payload): writer.tagged(2, payload)
        }
        writer.varint(token)
        writer.varint(UInt64(failures))
        writer.varint(UInt64(maximumAttempts))
        writer.bool(isBackup)
        writer.signed(deadline.milliseconds)
        writer.signed(timeout)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        job = try JobID(reading: &reader)
        part = try reader.number32()
        switch try reader.byte() {
        case 1: work = .range(from: try reader.signed(), to: try reader.signed())
        case 2: work = .payload([UInt8](try reader.sized()))
        default: throw .malformed
        }
        token = try reader.varint()
        failures = try reader.number32()
        maximumAttempts = try reader.number32()
        isBackup = try reader.bool()
        deadline = WallTime(milliseconds: try reader.signed())
        timeout = try reader.signed()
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
        func start(_ code: UInt8, _ id: JobID, _ part: UInt32? = nil) {
            writer.byte(code)
            id.encode(into: &writer)
            if let part { writer.varint(UInt64(part)) }
        }
        switch self {
        case .notFound(let id): start(1, id)
        case .partNotFound(let id, let part, let count):
            start(2, id, part)
            writer.varint(UInt64(count))
        case .notHolder(let id, let part, let token):
            start(3, id, part)
            writer.varint(token)
        case .partDone(let id, let part): start(4, id, part)
        case .finished(let id, let state):
            start(5, id)
            writer.string(state)
        case .incompatibleResult(let id, let part, let combination, let kind):
            start(6, id, part)
            writer.byte(combination.rawValue)
            writer.byte(kind.rawValue)
        case .tooLarge(let id, let maximum):
            start(7, id)
            writer.varint(UInt64(maximum))
        case .tooMany(let count): writer.tagged(8, count)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try JobID(reading: &reader))
        case 2:
            self = .partNotFound(
                try JobID(reading: &reader), part: try reader.number32(), of: try reader.number32())
        case 3:
            self = .notHolder(
                try JobID(reading: &reader), part: try reader.number32(), token: try reader.varint())
        case 4: self = .partDone(try JobID(reading: &reader), part: try reader.number32())
        case 5: self = .finished(try JobID(reading: &reader), try reader.string())
        case 6:
            self = .incompatibleResult(
                try JobID(reading: &reader), part: try reader.number32(),
                try Combination(reading: &reader), try ResultKind(reading: &reader))
        case 7: self = .tooLarge(try JobID(reading: &reader), try reader.count())
        case 8: self = .tooMany(try reader.count())
        default: throw .malformed
        }
    }
}
