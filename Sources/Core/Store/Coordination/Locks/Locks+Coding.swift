package import Primitives

// The binary encodings of lock commands, rows and outcomes. A lock id is encoded as its kind followed by its
// name.

extension LockID: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.values(kind.rawValue, name)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = LockKind(rawValue: try reader.byte()) else { throw .malformed }
        self.init(kind, try reader.string())
        guard Limits.isValidName(name) else { throw .malformed }
    }
}

extension LockMode: StringEnumValue {}

extension ByteReader {
    fileprivate mutating func text(upTo limit: Int) throws(ByteReaderError) -> String {
        let text = try string()
        guard text.utf8.count <= limit else { throw .malformed }
        return text
    }

    fileprivate mutating func optionalText() throws(ByteReaderError) -> String? {
        try bool() ? try string() : nil
    }

    fileprivate mutating func request() throws(ByteReaderError) -> RequestID {
        RequestID(high: try fixed(), low: try fixed())
    }

    fileprivate mutating func time() throws(ByteReaderError) -> WallTime {
        WallTime(milliseconds: try signed())
    }
}

extension ByteWriter {
    fileprivate mutating func optional(text: String?) {
        bool(text != nil)
        if let text { string(text) }
    }

    fileprivate mutating func request(_ request: RequestID) {
        fixed(request.high)
        fixed(request.low)
    }
}

// MARK: - Commands

extension LockRequest: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        lock.encode(into: &writer)
        writer.string(owner)
        writer.byte(mode.rawValue)
        writer.varint(permits)
        writer.varint(priority)
        writer.string(value)
        writer.optional(text: lease)
        writer.signed(timeToLive)
        writer.signed(wait)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(try LockID(reading: &reader))
        owner = try reader.text(upTo: Limits.nameBytes)
        mode = try LockMode(reading: &reader)
        permits = try reader.varint()
        priority = try reader.varint()
        value = try reader.text(upTo: Limits.lockValueBytes)
        lease = try reader.optionalText()
        timeToLive = try reader.signed()
        wait = try reader.signed()
        let kind = lock.kind
        guard timeToLive > 0, wait >= 0, (1...Limits.semaphorePermits).contains(permits),
            kind == .semaphore || permits == 1, kind == .election || priority == 0 && value.isEmpty,
            kind == .lock || mode == .write
        else { throw .malformed }
    }
}

// MARK: - Rows

extension LockRow {
    package func encode(into writer: inout ByteWriter) {
        writer.values(permits, held, holders, waiters, isExclusive, delay, delayedMode.rawValue)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        permits = try reader.varint()
        held = try reader.varint()
        holders = try reader.varint()
        waiters = try reader.varint()
        isExclusive = try reader.bool()
        delay = try reader.varint()
        delayedMode = try LockMode(reading: &reader)
    }
}

extension LockHolderRow {
    package func encode(into writer: inout ByteWriter) {
        writer.request(request)
        writer.string(owner)
        writer.byte(mode.rawValue)
        writer.varint(permits)
        writer.string(value)
        writer.string(lease)
        writer.signed(since.milliseconds)
        writer.counter(revision)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        request = try reader.request()
        owner = try reader.string()
        mode = try LockMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try reader.string()
        since = try reader.time()
        revision = try reader.counter()
    }
}

extension LockWaiterRow {
    package func encode(into writer: inout ByteWriter) {
        writer.request(request)
        writer.string(owner)
        writer.byte(mode.rawValue)
        writer.varint(permits)
        writer.string(value)
        writer.optional(text: lease)
        writer.signed(timeToLive)
        writer.varint(timer)
        writer.signed(since.milliseconds)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        request = try reader.request()
        owner = try reader.string()
        mode = try LockMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try reader.optionalText()
        timeToLive = try reader.signed()
        timer = try reader.varint()
        since = try reader.time()
    }
}

// MARK: - Outcomes

extension LockGrant: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.values(
            lock, token, owner, mode.rawValue, permits, value, lease, since.milliseconds, revision, available
        )
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        lock = try LockID(reading: &reader)
        token = try reader.varint()
        owner = try reader.string()
        mode = try LockMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try Lease(reading: &reader)
        since = try reader.time()
        revision = try reader.counter()
        available = try reader.varint()
    }
}

extension LockConflict: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.values(lock, holder, position, available)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        lock = try LockID(reading: &reader)
        holder = try reader.next()
        position = try reader.count()
        available = try reader.varint()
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
        case 1: self = .granted(try LockGrant(reading: &reader))
        case 2: self = .waiting(position: try reader.count())
        case 3: self = .waitFailed(try LockRejection(reading: &reader))
        case 4: self = .released(try reader.bool())
        case 5: self = .renewed(try LockGrant(reading: &reader))
        case 6: self = .proclaimed(try LockGrant(reading: &reader))
        case 7:
            self = .configured(
                permits: try reader.varint(), held: try reader.varint(), isNew: try reader.bool())
        case 8: self = .cleared(holders: try reader.count(), waiters: try reader.count())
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
        case 1: self = .held(try LockConflict(reading: &reader))
        case 2: self = .notHolder(try LockID(reading: &reader), token: try reader.varint())
        case 3: self = .notFound(try LockID(reading: &reader))
        case 4: self = .tooManyWaiters(try LockID(reading: &reader))
        case 5:
            self = .tooManyPermits(
                try LockID(reading: &reader), requested: try reader.varint(), permits: try reader.varint())
        case 6: self = .leaseEnded(try LockID(reading: &reader), lease: try reader.string())
        case 7: self = .delayedKey([UInt8](try reader.sized()), try RestoreDelay(reading: &reader))
        case 8:
            var conflict: LockConflict = try LockConflict(reading: &reader)
            conflict.restoreDelay = try RestoreDelay(reading: &reader)
            self = .held(conflict)
        case 180: self = .waiterExpired(try LockID(reading: &reader))
        default: throw .malformed
        }
    }
}
