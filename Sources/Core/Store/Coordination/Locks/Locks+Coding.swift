package import Primitives

// The binary encodings of lock commands, rows and outcomes. A lock id is encoded as its kind followed by its
// name.

extension LockID: FieldCodable {
    package init() { self.init(.lock, "") }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind, &name)
        try f.check(Limits.isValidName(name))
    }
}

extension LockKind: BinaryCodable {}
extension LockMode: StringEnumValue {}

// MARK: - Commands

extension LockRequest: FieldCodable {
    package init() { self.init(LockID()) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock, &owner, &mode)
        try f.hidden(&permits, &priority, &value)
        try f.hidden(&lease, &timeToLive, &wait)
        try f.check(owner.utf8.count <= Limits.nameBytes && value.utf8.count <= Limits.lockValueBytes)
        try f.check(timeToLive > 0 && wait >= 0 && (1...Limits.semaphorePermits).contains(permits))
        try f.check(lock.kind == .semaphore || permits == 1)
        try f.check(lock.kind == .election || priority == 0 && value.isEmpty)
        try f.check(lock.kind == .lock || mode == .write)
    }
}

// MARK: - Rows

extension LockRow {
    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&permits, &held, &holders, &waiters)
        try f.hidden(&isExclusive, &delay, &delayedMode)
    }
}

extension LockHolderRow {
    init() {
        self.init(
            request: RequestID(high: 0, low: 0), owner: "", mode: .write, permits: 0, value: "", lease: "",
            since: WallTime(milliseconds: 0), revision: .zero)
    }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&request, &owner, &mode, &permits)
        try f.hidden(&value, &lease, &since, &revision)
    }
}

extension LockWaiterRow {
    init() {
        self.init(
            request: RequestID(high: 0, low: 0), owner: "", mode: .write, permits: 0, value: "",
            timeToLive: 0, timer: 0, since: WallTime(milliseconds: 0))
    }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&request, &owner, &mode)
        try f.hidden(&permits, &value, &lease)
        try f.hidden(&timeToLive, &timer, &since)
    }
}

// MARK: - Outcomes

extension LockGrant: FieldCodable {
    package init() {
        self.init(
            lock: LockID(), token: 0, owner: "", mode: .write, permits: 0, value: "", lease: Lease(),
            since: WallTime(milliseconds: 0), revision: .zero, available: 0)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock, &token, &owner, &mode)
        try f.hidden(&permits, &value, &lease, &since)
        try f.hidden(&revision, &available)
    }
}

extension LockConflict: FieldCodable {
    package init() { self.init(lock: LockID(), holder: nil, position: 0, available: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock, &holder, &position, &available)
    }
}

extension LockOutcome: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .granted(let grant): writer.tagged(1, grant)
        case .waiting(let position): writer.tagged(2, position)
        case .waitFailed(let rejection): writer.tagged(3, rejection)
        case .released(let wasHeld): writer.tagged(4, wasHeld)
        case .renewed(let grant): writer.tagged(5, grant)
        case .proclaimed(let grant): writer.tagged(6, grant)
        case .configured(let permits, let held, let isNew): writer.tagged(7, permits, held, isNew)
        case .cleared(let holders, let waiters): writer.tagged(8, holders, waiters)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .granted(try reader.next())
        case 2: self = .waiting(position: try reader.next())
        case 3: self = .waitFailed(try reader.next())
        case 4: self = .released(try reader.next())
        case 5: self = .renewed(try reader.next())
        case 6: self = .proclaimed(try reader.next())
        case 7:
            self = .configured(permits: try reader.next(), held: try reader.next(), isNew: try reader.next())
        case 8: self = .cleared(holders: try reader.next(), waiters: try reader.next())
        default: throw .malformed
        }
    }
}

extension LockRejection: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .held(let block):
            if let delay = block.restoreDelay {
                writer.tagged(8, block, delay)
            } else {
                writer.tagged(1, block)
            }
        case .notHolder(let lock, let token): writer.tagged(2, lock, token)
        case .notFound(let lock): writer.tagged(3, lock)
        case .tooManyWaiters(let lock): writer.tagged(4, lock)
        case .tooManyPermits(let lock, let wanted, let permits): writer.tagged(5, lock, wanted, permits)
        case .leaseEnded(let lock, let lease): writer.tagged(6, lock, lease)
        case .delayedKey(let key, let delay): writer.tagged(7, key, delay)
        case .waiterExpired(let lock): writer.tagged(180, lock)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .held(try reader.next())
        case 2: self = .notHolder(try reader.next(), token: try reader.next())
        case 3: self = .notFound(try reader.next())
        case 4: self = .tooManyWaiters(try reader.next())
        case 5:
            self = .tooManyPermits(
                try reader.next(), requested: try reader.next(), permits: try reader.next())
        case 6: self = .leaseEnded(try reader.next(), lease: try reader.next())
        case 7: self = .delayedKey(try reader.next(), try reader.next())
        case 8:
            var conflict: LockConflict = try reader.next()
            conflict.restoreDelay = try RestoreDelay(reading: &reader)
            self = .held(conflict)
        case 180: self = .waiterExpired(try reader.next())
        default: throw .malformed
        }
    }
}
