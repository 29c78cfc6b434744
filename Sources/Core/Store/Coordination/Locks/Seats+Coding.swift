package import Primitives

// The binary forms of what is said and remembered about things that are held.
//
//   name:    kind, string

extension SeatName: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(kind.rawValue, name)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = SeatKind(rawValue: try reader.byte()) else { throw .malformed }
        self.init(kind, try reader.string())
        guard Limits.isName(name) else { throw .malformed }
    }
}

extension SeatMode: WordValue {}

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

extension SeatRequest: Coded {
    package func encode(into writer: inout ByteWriter) {
        seat.encode(into: &writer)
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
        self.init(try SeatName(reading: &reader))
        owner = try reader.text(upTo: Limits.nameBytes)
        mode = try SeatMode(reading: &reader)
        permits = try reader.varint()
        priority = try reader.varint()
        value = try reader.text(upTo: Limits.seatValueBytes)
        lease = try reader.optionalText()
        timeToLive = try reader.signed()
        wait = try reader.signed()
        let kind = seat.kind
        guard timeToLive > 0, wait >= 0, (1...Limits.seatPermits).contains(permits),
            kind == .semaphore || permits == 1, kind == .election || priority == 0 && value.isEmpty,
            kind == .lock || mode == .write
        else { throw .malformed }
    }
}

// MARK: - Rows

extension SeatRow {
    package func encode(into writer: inout ByteWriter) {
        writer.values(permits, held, holders, waiters, isHeldAlone, delay, delayedMode.rawValue)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        permits = try reader.varint()
        held = try reader.varint()
        holders = try reader.varint()
        waiters = try reader.varint()
        isHeldAlone = try reader.bool()
        delay = try reader.varint()
        delayedMode = try SeatMode(reading: &reader)
    }
}

extension SeatHold {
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
        mode = try SeatMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try reader.string()
        since = try reader.time()
        revision = try reader.counter()
    }
}

extension SeatWaiter {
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
        mode = try SeatMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try reader.optionalText()
        timeToLive = try reader.signed()
        timer = try reader.varint()
        since = try reader.time()
    }
}

// MARK: - Outcomes

extension SeatGrant: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(
            seat, token, owner, mode.rawValue, permits, value, lease, since.milliseconds, revision, available
        )
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        seat = try SeatName(reading: &reader)
        token = try reader.varint()
        owner = try reader.string()
        mode = try SeatMode(reading: &reader)
        permits = try reader.varint()
        value = try reader.string()
        lease = try Lease(reading: &reader)
        since = try reader.time()
        revision = try reader.counter()
        available = try reader.varint()
    }
}

extension SeatBlock: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(seat, holder, position, available)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        seat = try SeatName(reading: &reader)
        holder = try reader.next()
        position = try reader.count()
        available = try reader.varint()
    }
}

extension SeatOutcome: Coded {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .granted(let grant): writer.form(1, grant)
        case .waiting(let position): writer.form(2, position)
        case .gaveUp(let refusal): writer.form(3, refusal)
        case .released(let wasHeld): writer.form(4, wasHeld)
        case .renewed(let grant): writer.form(5, grant)
        case .proclaimed(let grant): writer.form(6, grant)
        case .configured(let permits, let held, let isNew): writer.form(7, permits, held, isNew)
        case .cleared(let holders, let waiters): writer.form(8, holders, waiters)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .granted(try SeatGrant(reading: &reader))
        case 2: self = .waiting(position: try reader.count())
        case 3: self = .gaveUp(try SeatRefusal(reading: &reader))
        case 4: self = .released(try reader.bool())
        case 5: self = .renewed(try SeatGrant(reading: &reader))
        case 6: self = .proclaimed(try SeatGrant(reading: &reader))
        case 7:
            self = .configured(
                permits: try reader.varint(), held: try reader.varint(), isNew: try reader.bool())
        case 8: self = .cleared(holders: try reader.count(), waiters: try reader.count())
        default: throw .malformed
        }
    }
}

extension SeatRefusal: Coded {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .held(let block): writer.form(1, block)
        case .notHolder(let seat, let token): writer.form(2, seat, token)
        case .notFound(let seat): writer.form(3, seat)
        case .tooManyWaiters(let seat): writer.form(4, seat)
        case .tooManyPermits(let seat, let wanted, let permits): writer.form(5, seat, wanted, permits)
        case .leaseEnded(let seat, let lease): writer.form(6, seat, lease)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .held(try SeatBlock(reading: &reader))
        case 2: self = .notHolder(try SeatName(reading: &reader), token: try reader.varint())
        case 3: self = .notFound(try SeatName(reading: &reader))
        case 4: self = .tooManyWaiters(try SeatName(reading: &reader))
        case 5:
            self = .tooManyPermits(
                try SeatName(reading: &reader), wanted: try reader.varint(), permits: try reader.varint())
        case 6: self = .leaseEnded(try SeatName(reading: &reader), lease: try reader.string())
        default: throw .malformed
        }
    }
}
