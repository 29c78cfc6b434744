package import Primitives

// The binary encoding of outcomes, as stored in idempotency records:
//
//   kind (1 put, 2 deleted, 3 incremented, 4 batch, 5 compacted, 6 transaction, 7 coordinated, 8 rejected),
//   then its fields

extension Outcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let put): writer.tagged(1, put)
        case .deleted(let count, let revision, let previous): writer.tagged(2, count, revision, previous)
        case .incremented(let value, let revision, let version): writer.tagged(3, value, revision, version)
        case .batch(let results, let revision): writer.tagged(4, revision, results)
        case .compacted(let revision): writer.tagged(5, revision)
        case .transaction(let outcome, let revision): writer.tagged(6, revision, outcome)
        case .coordinated(let outcome): writer.tagged(7, outcome)
        case .rejected(let rejection): writer.tagged(8, rejection)
        case .replayed(let outcome, _): outcome.encode(into: &writer)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .put(try reader.next())
        case 2:
            self = .deleted(
                count: try reader.next(), revision: try reader.next(), previous: try reader.next())
        case 3:
            self = .incremented(
                value: try reader.next(), revision: try reader.next(), version: try reader.next())
        case 4:
            let revision: Revision = try reader.next()
            self = .batch(try reader.next(), revision: revision)
        case 5: self = .compacted(try reader.next())
        case 6:
            let revision: Revision = try reader.next()
            self = .transaction(try reader.next(), revision: revision)
        case 7: self = .coordinated(try reader.next())
        case 8: self = .rejected(try reader.next())
        default: throw .malformed
        }
    }
}

extension PutOutcome: FieldCodable {
    package init() { self.init(revision: .zero, createRevision: .zero, version: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&revision, &createRevision, &version)
        try f.hidden(&previous, &lease)
    }
}

/// A result is a single revision, which is zero if the key exists.
extension BatchResult: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        if case .put(let revision) = self { writer.counter(revision) } else { writer.varint(0) }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let revision: Revision = try reader.counter()
        self = revision == .zero ? .exists : .put(revision)
    }
}

// Not `fields`: an item is immutable, because it may share its value with the key's record.
extension Item: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.values(key, value, createRevision, modRevision, version, lease)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(
            key: [UInt8](try reader.sized()), value: [UInt8](try reader.sized()),
            createRevision: try reader.counter(), modRevision: try reader.counter(),
            version: try reader.varint(), lease: try reader.next())
    }
}

extension TransactionOutcome: FieldCodable {
    package init() { self.init(succeeded: false, results: []) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&succeeded, &failed, &results)
    }
}

extension TransactionOutcome.Result: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .wrote(let outcome): writer.tagged(1, outcome)
        case .item(let item): writer.tagged(2, item)
        case .items(let items, let more): writer.tagged(3, more, items)
        case .transaction(let nested): writer.tagged(4, nested)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .wrote(try reader.next())
        case 2: self = .item(try reader.next())
        case 3:
            let more: Bool = try reader.next()
            self = .items(try reader.next(), more: more)
        case 4: self = .transaction(try reader.next())
        default: throw .malformed
        }
    }
}

extension FailedCondition: FieldCodable {
    package init() { self.init(index: 0, found: nil, revision: nil, lease: nil) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&index, &found, &revision, &lease)
    }
}

extension Rejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .preconditionFailed(let current): writer.tagged(1, current ?? .zero)
        case .keyNotFound: writer.byte(2)
        case .notAnInteger: writer.byte(3)
        case .overflow: writer.byte(4)
        case .compacted(let compact, let current): writer.tagged(5, compact, current)
        case .futureRevision(let current): writer.tagged(6, current)
        case .transaction(let rejection): writer.tagged(7, rejection)
        case .coordination(let rejection): writer.tagged(8, rejection)
        case .malformedCommand: writer.byte(9)
        case .cancelled: writer.byte(10)
        case .keyReused: writer.byte(11)
        case .fenceStale(let fence, let current): writer.tagged(12, fence, current)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            let current: Revision = try reader.next()
            self = .preconditionFailed(current: current == .zero ? nil : current)
        case 2: self = .keyNotFound
        case 3: self = .notAnInteger
        case 4: self = .overflow
        case 5: self = .compacted(compact: try reader.next(), current: try reader.next())
        case 6: self = .futureRevision(current: try reader.next())
        case 7: self = .transaction(try reader.next())
        case 8: self = .coordination(try reader.next())
        case 9: self = .malformedCommand
        case 10: self = .cancelled
        case 11: self = .keyReused
        case 12: self = .fenceStale(try reader.next(), current: try reader.next())
        default: throw .malformed
        }
    }
}

extension TransactionRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .conditionsFailed(let failed): writer.tagged(1, failed)
        case .overlap(let key): writer.tagged(2, key)
        case .step(let path, let rejection): writer.tagged(3, path, rejection)
        case .readLimitExceeded: writer.byte(4)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .conditionsFailed(try reader.next())
        case 2: self = .overlap(key: try reader.next())
        case 3: self = .step(at: try reader.next(), try reader.next())
        case 4: self = .readLimitExceeded
        default: throw .malformed
        }
    }
}

extension StepRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notAnInteger: writer.byte(0)
        case .overflow: writer.byte(1)
        case .queue(let rejection): writer.tagged(2, rejection)
        case .topic(let rejection): writer.tagged(17, rejection)
        case .inbox(let rejection): writer.tagged(18, rejection)
        case .full: writer.byte(3)
        case .leaseNotFound(let id): writer.tagged(4, id)
        case .lockedBySession: writer.byte(190)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 0: self = .notAnInteger
        case 1: self = .overflow
        case 2: self = .queue(try reader.next())
        case 17: self = .topic(try reader.next())
        case 18: self = .inbox(try reader.next())
        case 3: self = .full
        case 4: self = .leaseNotFound(try reader.next())
        case 190: self = .lockedBySession
        default: throw .malformed
        }
    }
}

extension CoordinationOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .timers(let count): writer.tagged(1, count)
        case .abandoned(let held): writer.tagged(3, held)
        case .request(let state): writer.tagged(4, state)
        case .done, .lease, .lock, .task, .job, .participant:
            result.map(AnyResult.init)?.encode(into: &writer)
        case .announced(let index): writer.tagged(7, index)
        case .historyBounds(let bounds): writer.tagged(50, bounds)
        case .agreedLevel(let level): writer.tagged(51, level)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let family = try reader.byte()
        switch family {
        case 1: self = .timers(try reader.next())
        case 3: self = .abandoned(try reader.next())
        case 4: self = .request(try reader.next())
        case 7: self = .announced(try reader.next())
        case 50: self = .historyBounds(try reader.next())
        case 51: self = .agreedLevel(try reader.next())
        default: self = try AnyResult(family: family, reading: &reader).value.outcome
        }
    }
}

extension RequestState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .known(let record): writer.tagged(1, record)
        case .never: writer.byte(2)
        case .expired: writer.byte(3)
        case .unknown: writer.byte(4)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .known(try reader.next())
        case 2: self = .never
        case 3: self = .expired
        case 4: self = .unknown
        default: throw .malformed
        }
    }
}

extension OutcomeStatus: BinaryCodable {}

extension RequestRecord: FieldCodable {
    package init() {
        self.init(
            id: RequestID(high: 0, low: 0), index: .zero, term: .zero, revision: .zero, status: .applied)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &index, &term)
        try f.hidden(&revision, &status)
    }
}

extension CoordinationRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .leaseNotFound(let id): writer.tagged(1, id)
        case .leaseExists(let id): writer.tagged(2, id)
        case .lockedBySession: writer.byte(190)
        case .full: writer.byte(3)
        case .outcomeEvicted: writer.byte(115)
        case .queue(let rejection): writer.tagged(15, rejection)
        case .topic(let rejection): writer.tagged(17, rejection)
        case .inbox(let rejection): writer.tagged(18, rejection)
        case .barrier(let rejection): writer.tagged(16, rejection)
        case .lock(let rejection): writer.tagged(10, rejection)
        case .task(let rejection): writer.tagged(8, rejection)
        case .job(let rejection): writer.tagged(13, rejection)
        case .participant(let rejection): writer.tagged(11, rejection)
        case .group(let rejection): writer.tagged(12, rejection)
        case .member(let rejection): writer.tagged(52, rejection)
        case .namespace(let rejection): writer.tagged(121, rejection)
        case .service(let rejection): writer.tagged(141, rejection)
        case .access(let rejection): writer.tagged(53, rejection)
        case .historyBounds(let minimum, let maximum): writer.tagged(50, minimum, maximum)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .leaseNotFound(try reader.next())
        case 2: self = .leaseExists(try reader.next())
        case 190: self = .lockedBySession
        case 3: self = .full
        case 115: self = .outcomeEvicted
        case 15: self = .queue(try reader.next())
        case 17: self = .topic(try reader.next())
        case 18: self = .inbox(try reader.next())
        case 16: self = .barrier(try reader.next())
        case 10: self = .lock(try reader.next())
        case 8: self = .task(try reader.next())
        case 13: self = .job(try reader.next())
        case 11: self = .participant(try reader.next())
        case 12: self = .group(try reader.next())
        case 52: self = .member(try reader.next())
        case 121: self = .namespace(try reader.next())
        case 141: self = .service(try reader.next())
        case 53: self = .access(try reader.next())
        case 50: self = .historyBounds(minimum: try reader.next(), maximum: try reader.next())
        default: throw .malformed
        }
    }
}

extension LeaseOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .granted(let lease): writer.tagged(1, lease)
        case .renewed(let lease): writer.tagged(2, lease)
        case .revoked(let keys, let holds, let revision): writer.tagged(3, keys, holds, revision)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .granted(try reader.next())
        case 2: self = .renewed(try reader.next())
        case 3:
            self = .revoked(keys: try reader.next(), holds: try reader.next(), revision: try reader.next())
        default: throw .malformed
        }
    }
}
