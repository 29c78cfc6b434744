import Primitives

// Fencing tokens (called sequencers in Chubby, OSDI 2006, section 2.4). A lock holder may stall, lose the
// lock to another client, and then continue writing. To prevent this, a write can name the tokens that it
// depends on. The tokens are checked when the write is applied, so the check is ordered with all grants and
// releases in the log.

/// A fencing token that must be current for a command to take effect.
public struct Fence: Hashable, Sendable {
    /// The lock that the token belongs to.
    public var lock: LockID
    package var token: UInt64
    package init(_ lock: LockID, token: UInt64) {
        self.lock = lock
        self.token = token
    }
}

extension Limits {
    /// The maximum number of fencing tokens that one command can require.
    public static let fenceCount = 16
}

extension Keyspace {
    /// Returns the fencing token of a lock's oldest holder, or nil if it has no holder.
    public func currentToken(of lock: LockID) -> UInt64? {
        coordination.keys(lock.holds, limit: 1).map(\.lastNumber).first { isHeld(lock, token: $0) }
    }

    /// Returns the fencing tokens of up to `limit` locks that are held under a lease and that the caller may
    /// see: locks, then elections, then semaphores, each in name order.
    public func fences(ofLease id: String, limit: Int) -> [Fence] {
        let start = RowKey(.leasedHold, id).count
        let rows = coordination.keys(RowKey(.leasedHold, id, [RowKind.lockHolder.rawValue]), limit: limit)
        return rows.map { row in
            let hold = RowKey(bytes: [UInt8](row.bytes.dropFirst(start)))
            return Fence(LockID(of: hold), token: hold.lastNumber)
        }.filter { allowsReader(RequiredPermission(.read, $0.lock.kind.resourceKind, $0.lock.name)) }
    }

    /// Returns nil if all these fencing tokens are current. Otherwise returns the rejection for the command
    /// that requires them.
    func rejection(of fences: [Fence]) -> Rejection? {
        if isPlanted(.looksAtFirstFence), fences.count > 1 { return rejection(of: [fences[0]]) }
        for fence in fences where !isCurrent(fence) {
            return .fenceStale(fence, current: currentToken(of: fence.lock))
        }
        return nil
    }

    private func isCurrent(_ fence: Fence) -> Bool {
        if isHeld(fence.lock, token: fence.token) { return true }
        if isPlanted(.checksFencesWhenAsked) { return fence.token > 0 }
        let current = currentToken(of: fence.lock)
        if isPlanted(.freeThingPassesFence) { return current == nil }
        if isPlanted(.olderTokenPassesFence) { return current.map { fence.token < $0 } ?? false }
        return false
    }
}

// MARK: - Binary encoding

extension Fence: FieldCodable {
    package init() { self.init(LockID(), token: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock, &token)
    }
}

extension ByteWriter {
    /// Writes a count followed by the fences.
    mutating func fences(_ fences: [Fence]) { fences.encode(into: &self) }
}

extension RawReader {
    /// Reads the id of a lock, election or semaphore.
    mutating func lockID() throws(ByteReaderError) -> LockID {
        guard let kind = LockKind(rawValue: try unsafe byte()) else { throw .malformed }
        let bytes = try unsafe sized(upTo: Limits.nameBytes)
        guard let name = unsafe String(validating: bytes, as: UTF8.self), Limits.isValidName(name) else {
            throw .malformed
        }
        return LockID(kind, name)
    }

    /// Reads a count of at least one, followed by the fences.
    mutating func fences() throws(ByteReaderError) -> [Fence] {
        let count = try unsafe count(upTo: Limits.fenceCount)
        guard count > 0 else { throw .malformed }
        var fences: [Fence] = []
        fences.reserveCapacity(count)
        for _ in 0..<count {
            let lock = try unsafe lockID()
            fences.append(Fence(lock, token: try unsafe varint()))
        }
        return fences
    }
}
