import Primitives

// Puts with a lease, both standalone and in transactions.

extension StepRejection {
    /// The rejection of a lease choice outside a native transaction.
    var ofPut: Rejection {
        switch self {
        case .leaseNotFound(let id): .coordination(.leaseNotFound(id))
        case .lockedBySession: .coordination(.lockedBySession)
        default: .coordination(.full)
        }
    }
}

extension Keyspace {
    /// Returns the reason that a key cannot be attached to this lease, or nil if it can.
    func rejection(of choice: LeaseChoice, for key: UnsafeRawBufferPointer) -> StepRejection? {
        if case .current = choice { return nil }
        if case .existing(let id) = choice, lease(id) == nil { return .leaseNotFound(id) }
        guard hasCapacity else { return .full }
        return unsafe sessionOverrides(choice, for: key) ? .lockedBySession : nil
    }

    /// Returns whether a key would stay in its Consul session, and so outlive the chosen lease.
    func sessionOverrides(_ choice: LeaseChoice, for key: UnsafeRawBufferPointer) -> Bool {
        guard rules.rejectsLeasesOnLockedKeys, coordination.contains(RowKey(.sessionIndex)) else {
            return false
        }
        let held: String? = unsafe current.find(SearchKey(key)).flatMap { unsafe Row($0).lease }
        return held.map { hasSession($0) && choice != .existing($0) } ?? false
    }

    /// Returns the id of the lease to attach a key to, or nil for none. For `.dedicated`, creates a new lease
    /// for the key. The caller has already validated the choice.
    mutating func leaseID(_ choice: LeaseChoice, for key: UnsafeRawBufferPointer, isConditional: Bool = false)
        -> String?
    {
        if isConditional { recordLockKey(unsafe Array(key), lease: choice) }
        return switch choice {
        case .existing(let id): id
        case .current: unsafe current.find(SearchKey(key)).flatMap { unsafe Row($0).lease }
        case .dedicated(let milliseconds):
            grantLease(
                LeaseSettings(timeToLive: milliseconds), isPrivate: true,
                hasLockKey: unsafe rules.delaysLocksAfterRestore && (isConditional || isLockKey(key))
            ).id
        }
    }

    /// A holder may refresh its key with a plain put.
    private func isLockKey(_ key: UnsafeRawBufferPointer) -> Bool {
        let id: String? = unsafe current.find(SearchKey(key)).flatMap { unsafe Row($0).lease }
        return id.flatMap(lease)?.hasLockKey == true
    }

    /// Replaces each put's lease choice with a lease id, creating new per-key leases in step order. All keys
    /// are attached before any step runs. Otherwise a lease could end when one step removes its last key,
    /// before a later step attaches another.
    mutating func resolveLeases(of steps: [Transaction.Step], isConditional: Bool = false)
        -> [Transaction.Step]
    {
        var resolved = steps
        for (index, step) in steps.enumerated() {
            guard case .leasedPut(let key, let value, let returnPrevious, let choice) = step else { continue }
            let id: String? = unsafe key.withUnsafeBytes {
                unsafe leaseID(choice, for: $0, isConditional: isConditional)
            }
            guard let id else {
                resolved[index] = .put(key: key, value: value, returnPrevious: returnPrevious)
                continue
            }
            coordination.set(RowKey(.leasedKey, id, key))
            resolved[index] = .leasedPut(
                key: key, value: value, returnPrevious: returnPrevious, lease: .existing(id))
        }
        return resolved
    }
}
