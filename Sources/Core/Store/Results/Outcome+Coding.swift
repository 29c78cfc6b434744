package import Primitives

// The binary encoding of outcomes, as stored in idempotency records:
//
//   kind (1 put, 2 deleted, 3 incremented, 4 batch, 5 compacted, 6 transaction, 7 coordinated, 8 rejected),
//   then its fields

extension Outcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let put):
            writer.tagged(1, put.revision, put.createRevision, put.version, put.previous, put.lease)
        case .deleted(let count, let revision, let previous): writer.tagged(2, count, revision, previous)
        case .incremented(let value, let revision, let version): writer.tagged(3, value, revision, version)
        case .batch(let results, let revision):
            writer.byte(4)
            writer.counter(revision)
            writer.list(results) { result, writer in
                if case .put(let revision) = result { writer.counter(revision) } else { writer.varint(0) }
            }
        case .compacted(let revision): writer.tagged(5, revision)
        case .transaction(let outcome, let revision): writer.tagged(6, revision, outcome)
        case .coordinated(let outcome): writer.tagged(7, outcome)
        case .rejected(let rejection): writer.tagged(8, rejection)
        case .replayed(let outcome, _): outcome.encode(into: &writer)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            self = .put(
                PutOutcome(
                    revision: try reader.counter(), createRevision: try reader.counter(),
                    version: try reader.varint(),
                    previous: try reader.next(),
                    lease: try reader.next()))
        case 2:
            self = .deleted(
                count: try reader.count(), revision: try reader.counter(),
                previous: try reader.next())
        case 3:
            self = .incremented(
                value: try reader.signed(), revision: try reader.counter(), version: try reader.varint())
        case 4:
            let revision: Revision = try reader.counter()
            var results: [BatchResult] = []
            for _ in 0..<(try reader.count()) {
                let written: Revision = try reader.counter()
                results.append(written == .zero ? .exists : .put(written))
            }
            self = .batch(results, revision: revision)
        case 5: self = .compacted(try reader.counter())
        case 6:
            let revision: Revision = try reader.counter()
            self = .transaction(try TransactionOutcome(reading: &reader), revision: revision)
        case 7: self = .coordinated(try CoordinationOutcome(reading: &reader))
        case 8: self = .rejected(try Rejection(reading: &reader))
        default: throw .malformed
        }
    }
}

extension ByteWriter {
    /// Writes a count followed by the values.
    mutating func list<Value>(_ values: [Value], _ encode: (Value, inout ByteWriter) -> Void) {
        varint(UInt64(values.count))
        for value in values { encode(value, &self) }
    }
}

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

extension TransactionOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.bool(succeeded)
        writer.list(failed) { $0.encode(into: &$1) }
        writer.list(results) { result, writer in
            switch result {
            case .wrote(let outcome): writer.tagged(1, outcome)
            case .item(let item): writer.tagged(2, item)
            case .items(let items, let more): writer.tagged(3, more, items)
            case .transaction(let nested): writer.tagged(4, nested)
            }
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let succeeded = try reader.bool()
        var failed: [FailedCondition] = []
        for _ in 0..<(try reader.count()) { failed.append(try FailedCondition(reading: &reader)) }
        var results: [Result] = []
        for _ in 0..<(try reader.count()) {
            switch try reader.byte() {
            case 1: results.append(.wrote(try Outcome(reading: &reader)))
            case 2: results.append(.item(try reader.next()))
            case 3:
                let more = try reader.bool()
                var items: [Item] = []
                for _ in 0..<(try reader.count()) { items.append(try Item(reading: &reader)) }
                results.append(.items(items, more: more))
            case 4: results.append(.transaction(try TransactionOutcome(reading: &reader)))
            default: throw .malformed
            }
        }
        self.init(succeeded: succeeded, results: results, failed: failed)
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
        case .preconditionFailed(let current):
            writer.byte(1)
            writer.counter(current ?? .zero)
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
            let current: Revision = try reader.counter()
            self = .preconditionFailed(current: current == .zero ? nil : current)
        case 2: self = .keyNotFound
        case 3: self = .notAnInteger
        case 4: self = .overflow
        case 5: self = .compacted(compact: try reader.counter(), current: try reader.counter())
        case 6: self = .futureRevision(current: try reader.counter())
        case 7: self = .transaction(try TransactionRejection(reading: &reader))
        case 8: self = .coordination(try CoordinationRejection(reading: &reader))
        case 9: self = .malformedCommand
        case 10: self = .cancelled
        case 11: self = .keyReused
        case 12:
            self = .fenceStale(
                try Fence(reading: &reader), current: try reader.next())
        default: throw .malformed
        }
    }
}

extension TransactionRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .conditionsFailed(let failed): writer.tagged(1, failed)
        case .overlap(let key): writer.tagged(2, key)
        case .step(let path, let rejection):
            writer.tagged(3, path, rejection)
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
        case 1: self = .timers(try reader.count())
        case 3: self = .abandoned(try reader.bool())
        case 4: self = .request(try RequestState(reading: &reader))
        case 7: self = .announced(try reader.counter())
        case 50: self = .historyBounds(try HistoryBounds(reading: &reader))
        case 51: self = .agreedLevel(try FormatLevel(reading: &reader))
        default: self = try AnyResult(family: family, reading: &reader).value.outcome
        }
    }
}

extension RequestState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .known(let record):
            writer.tagged(1, record.id, record.index, record.term, record.revision, record.status.rawValue)
        case .never: writer.byte(2)
        case .expired: writer.byte(3)
        case .unknown: writer.byte(4)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            let id = try RequestID(reading: &reader)
            let (index, term): (LogIndex, Term) = (try reader.counter(), try reader.counter())
            let revision: Revision = try reader.counter()
            guard let status = OutcomeStatus(rawValue: try reader.byte()) else { throw .malformed }
            self = .known(
                RequestRecord(id: id, index: index, term: term, revision: revision, status: status))
        case 2: self = .never
        case 3: self = .expired
        case 4: self = .unknown
        default: throw .malformed
        }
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
