package import Primitives

// Fencing (Chubby, OSDI 2006, section 2.4, calls such a token a sequencer): whoever holds a lock may be
// stopped for so long that the lock passes on, and go on with its writes all the same. So a write may name
// the tokens under which it is made. They are looked at where the write stands in the log, among the grants
// and ends of holds: before it is applied nobody can tell whether they will be current.

/// A fencing token that has to be current for a command to change anything.
public struct Fence: Hashable, Sendable {
    /// What is held with the token.
    public var seat: SeatName
    package var token: UInt64
    package init(_ seat: SeatName, token: UInt64) {
        self.seat = seat
        self.token = token
    }
}

extension Limits {
    /// No command names more fences.
    public static let fenceCount = 16
}

extension Keyspace {
    /// The token of who holds a thing; of several holders, that of the one who has held it for the longest.
    /// Nil if nobody holds it.
    public func currentToken(of seat: SeatName) -> UInt64? {
        coordination.keys(seat.holds, limit: 1).first?.lastNumber
    }

    /// What is held under a lease and visible to the reader, at most `limit` of it: locks, elections, then
    /// semaphores, by their names.
    public func fences(ofLease id: String, limit: Int) -> [Fence] {
        let start = RowKey(.leasedHold, id).bytes.count
        let rows = coordination.keys(RowKey(.leasedHold, id, [RowKind.seatHold.rawValue]), limit: limit)
        return rows.map { row in
            let hold = RowKey(bytes: [UInt8](row.bytes.dropFirst(start)))
            return Fence(SeatName(of: hold), token: hold.lastNumber)
        }.filter { allowsReader(Need(.read, $0.seat.kind.things, $0.seat.name)) }
    }

    /// The refusal of a command with these fences; nil if all their tokens are current.
    func refusal(of fences: [Fence]) -> Refusal? {
        if isPlanted(.looksAtFirstFence), fences.count > 1 { return refusal(of: [fences[0]]) }
        for fence in fences where !isCurrent(fence) {
            return .fenceStale(fence, current: currentToken(of: fence.seat))
        }
        return nil
    }

    private func isCurrent(_ fence: Fence) -> Bool {
        if isHeld(fence.seat, token: fence.token) { return true }
        if isPlanted(.checksFencesWhenAsked) { return fence.token > 0 }
        let current = currentToken(of: fence.seat)
        if isPlanted(.freeThingPassesFence) { return current == nil }
        if isPlanted(.olderTokenPassesFence) { return current.map { fence.token < $0 } ?? false }
        return false
    }
}

// MARK: - Binary form

extension Fence: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(seat, token)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(try SeatName(reading: &reader), token: try reader.varint())
    }
}

extension ByteWriter {
    /// Fences behind their number.
    mutating func fences(_ fences: [Fence]) { list(fences) { $0.encode(into: &$1) } }
}

extension RawReader {
    /// The name of a lock, an election or a semaphore.
    mutating func seatName() throws(ByteReaderError) -> SeatName {
        guard let kind = SeatKind(rawValue: try unsafe byte()) else { throw .malformed }
        let bytes = try unsafe sized(upTo: Limits.nameBytes)
        guard let name = unsafe String(validating: bytes, as: UTF8.self), Limits.isName(name) else {
            throw .malformed
        }
        return SeatName(kind, name)
    }

    /// Fences behind their number, at least one.
    mutating func fences() throws(ByteReaderError) -> [Fence] {
        let count = try unsafe count(upTo: Limits.fenceCount)
        guard count > 0 else { throw .malformed }
        var fences: [Fence] = []
        fences.reserveCapacity(count)
        for _ in 0..<count {
            let seat = try unsafe seatName()
            fences.append(Fence(seat, token: try unsafe varint()))
        }
        return fences
    }
}
