// A restore forgets who has acquired a lock since the backup. So no earlier lease can be renewed, and no lock
// is granted until the earlier holders must have noticed that.

package import Primitives

/// For how long the clients of a replaced state may believe that they hold locks.
package struct LockDelay: FieldCodable, Equatable {
    /// A holder whose lease is too long to delay all locks.
    fileprivate struct Holder: FieldCodable, Equatable {
        /// A hash of the lock's name.
        var lock: UInt64 = 0
        /// The lease, and `#` with the fencing token if there is one, separated by a space. Empty for a
        /// key with a time to live of its own, whose client knows neither.
        var proof: String = ""
        var milliseconds: Int64 = 0

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&lock)
            try f.hidden(&proof)
            try f.hidden(&milliseconds)
        }

        /// Replicas, backups and an earlier delay name the same holder, of which the longest time counts.
        func insert(into list: inout [Holder], orderedBy isOrdered: (Int64, Int64) -> Bool) {
            if let known = list.firstIndex(where: { $0.lock == lock && $0.proof == proof }) {
                guard list[known].milliseconds < milliseconds else { return }
                list.remove(at: known)
            }
            let predecessor: Int? = list.lastIndex { isOrdered($0.milliseconds, milliseconds) }
            list.insert(self, at: predecessor.map { $0 + 1 } ?? 0)
        }
    }

    // Changing one of these three would make replicas diverge.
    /// A lease with this time to live or more delays only the locks that it holds.
    static let longLease: Int64 = 300_000
    /// For how long a restored session without a time to live lasts.
    static let unlimitedSession: Int64 = 60_000
    /// Lets the restored leases end before the delay does.
    static let margin: Int64 = 1_000
    /// These limit a catalogue entry's size, and the search. Beyond them, all locks wait.
    private static let maxHolders: Int = 256
    private static let maxSearched: Int = 100_000
    /// A long lease with more keys than this only expires data, unless they are named like locks.
    private static let maxLockKeys: Int = 2
    /// Stands for the long locks beyond those limits. Breaking it ends their delay.
    package static let omittedLocks: LockID = LockID(.lock, "restore-delay")

    /// The delay of all locks.
    fileprivate var milliseconds: Int64 = 0
    /// The longest first, so that those beyond the limit delay all locks as briefly as possible.
    fileprivate var holders: [Holder] = []
    /// The keys with a time to live of their own, the shortest first. Most of a large number are data,
    /// such as deduplication keys, so they neither displace a holder nor delay other locks.
    fileprivate var keys: [Holder] = []
    package init() {}

    /// Covers only the short leases, which needs no search and rarely changes.
    package init(ofShortLeasesIn state: Keyspace) { milliseconds = state.longestLease }

    /// Examines the leases of a state that is about to be replaced.
    package init(after state: Keyspace) { self.init(after: state, searching: Self.maxSearched) }

    init(after state: Keyspace, searching limit: Int) {
        let leases: [Lease] = state.leases(limit: limit)
        milliseconds = leases.count < limit ? state.longestLease : state.longestOfAllLeases
        for row in state.coordination.keys(RowKey(.restoreDelay)) {
            guard
                let lock = UInt64(String(decoding: row.bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self)),
                let number: UInt64 = state.coordination.value(row),
                let timer: TimerRow = state.coordination.value(RowKey(.timer, number))
            else { continue }
            if lock == Self.omittedLocks.delayHash {
                omit(milliseconds: timer.remaining)
            } else {
                add(Holder(lock: lock, proof: row.lastName, milliseconds: timer.remaining))
            }
        }
        for lease in leases where lease.delay >= Self.longLease {
            for row in state.holds(ofLease: lease.id) where row.kind == .lockHolder {
                add(
                    Holder(
                        lock: LockID(of: row).delayHash, proof: "\(lease.id) #\(row.lastNumber)",
                        milliseconds: lease.delay
                    ))
            }
            guard !lease.isPrivate || lease.hasLockKey else { continue }
            let hasOnlyLocks: Bool =
                state.keys(ofLease: lease.id, limit: Self.maxLockKeys + 1).count <= Self.maxLockKeys
                || state.hasSession(lease.id)
            let suffixes: [[UInt8]] = contenderSuffixes(ofLease: lease.id)
            state.forEachKey(ofLease: lease.id) { row in
                let key: [UInt8] = row.key
                let name: ArraySlice<UInt8> = lockName(of: key, suffixes: suffixes)
                guard hasOnlyLocks || name.count < key.count else { return true }
                add(
                    Holder(
                        lock: fnv1a(name), proof: lease.isPrivate ? "" : lease.id, milliseconds: lease.delay))
                return true
            }
        }
    }

    var count: Int { holders.count + keys.count }

    package mutating func formUnion(_ other: LockDelay) {
        milliseconds = max(milliseconds, other.milliseconds)
        for holder in other.holders + other.keys { add(holder) }
    }

    private mutating func add(_ holder: Holder) {
        if holder.proof.isEmpty {
            holder.insert(into: &keys, orderedBy: <=)
            if keys.count > Self.maxHolders { keys.removeLast() }
        } else {
            holder.insert(into: &holders, orderedBy: >=)
            if holders.count > Self.maxHolders { omit(milliseconds: holders.removeLast().milliseconds) }
        }
    }

    private mutating func omit(milliseconds omitted: Int64) {
        milliseconds = max(milliseconds, omitted, Self.longLease)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&milliseconds)
        try f.hidden(&holders)
        try f.hidden(&keys)
    }
}

/// Sets a restored group's first replicas, and starts the lock delay of the group that it replaces.
package struct DelayLocks: Action {
    package static let code: ActionCode = ActionCode(121, 16)
    package static let minLevel: FormatLevel = .safeRestore
    package var base: SetReplicas = SetReplicas()
    package var delay: LockDelay = LockDelay()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&base)
        try f.hidden(&delay)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the namespace's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> ClusterMembers {
        if state.memberList.version == 0 { state.start(delay) }
        return try base.apply(in: &state, for: request)
    }
}

/// The contenders of an etcd lock or a Consul semaphore write `NAME/LEASE`. Any other key is its own lock.
private func contenderSuffixes(ofLease lease: String) -> [[UInt8]] {
    [lease, String(LeaseNumber.number(of: lease), radix: 16)].map { Array("/\($0)".utf8) }
}

private func lockName(of key: [UInt8], suffixes: [[UInt8]]) -> ArraySlice<UInt8> {
    key.dropLast(suffixes.first { key.suffix($0.count) == $0[...] }?.count ?? 0)
}

extension LockID {
    fileprivate var delayHash: UInt64 { fnv1a(row.bytes) }
}

extension Lease {
    /// For how long a client may rely on the lease after its last renewal.
    fileprivate var delay: Int64 { timer == Self.noTimer ? LockDelay.unlimitedSession : settings.timeToLive }
}

extension Keyspace {
    private static let allLocks: RowKey = RowKey(.restoreDelay, "")
    private static let omittedLocks: RowKey = RowKey(
        .restoreDelay, names: ["\(LockDelay.omittedLocks.delayHash)", ""])
    private static let longestLongLease: RowKey = RowKey(.longestLease, "long")

    /// It never decreases, because a backup may have been taken between two uses of a lock.
    fileprivate var longestLease: Int64 { coordination.value(RowKey(.longestLease)) ?? 0 }
    fileprivate var longestOfAllLeases: Int64 { coordination.value(Self.longestLongLease) ?? longestLease }

    /// Records the time to live of a lease under which a lock can be held.
    mutating func recordLockLease(milliseconds: Int64) {
        guard agreedLevel >= .safeRestore else { return }
        let row: RowKey = milliseconds < LockDelay.longLease ? RowKey(.longestLease) : Self.longestLongLease
        if milliseconds > coordination.value(row) ?? 0 { coordination.set(row, milliseconds) }
    }

    mutating func recordLongestLease() {
        for lease in leases(limit: .max) where canHoldLock(lease) {
            recordLockLease(milliseconds: lease.delay)
        }
    }

    func canHoldLock(_ lease: Lease) -> Bool {
        !lease.isPrivate || lease.hasLockKey || holds(ofLease: lease.id, limit: 1).first?.kind == .lockHolder
    }

    /// Whether a lease can only expire, because its client may hold a lock that a restore has forgotten.
    func predatesRestore(lease id: String) -> Bool {
        guard let origin = restoreOrigin, let lease = lease(id) else { return false }
        return lease.grantedRevision <= origin.revision && canHoldLock(lease)
    }

    mutating func delayLocksAfterRestore() {
        for session in sessions where lease(session.id)?.timer == Lease.noTimer {
            _ = renewLease(session.id, timeToLive: LockDelay.unlimitedSession)
        }
        start(LockDelay())
        _ = takeNotifications()
    }

    /// Delays the locks that a later state may have granted.
    package mutating func start(_ delay: LockDelay) {
        guard agreedLevel >= .safeRestore else { return }
        // A second restore must wait as long.
        recordLockLease(milliseconds: delay.milliseconds)
        let shortDelay: Int64 = min(delay.milliseconds, LockDelay.longLease)
        startDelay(in: Self.allLocks, milliseconds: max(shortDelay, longestLease))
        if delay.milliseconds > shortDelay {
            startDelay(in: Self.omittedLocks, milliseconds: delay.milliseconds)
        }
        for holder in delay.holders + delay.keys {
            startDelay(
                in: RowKey(.restoreDelay, names: ["\(holder.lock)", holder.proof]),
                milliseconds: holder.milliseconds)
        }
    }

    private mutating func startDelay(in row: RowKey, milliseconds: Int64) {
        guard milliseconds > 0 else { return }
        if let earlier: UInt64 = coordination.value(row) { coordination.disarm(earlier) }
        let timer: UInt64 = coordination.arm(
            .restoreDelay(row), milliseconds: milliseconds + LockDelay.margin)
        coordination.set(row, timer)
    }

    var hasRestoreDelay: Bool { history.origin != nil && coordination.first(RowKey(.restoreDelay)) != nil }

    func isDelayed(_ lock: LockID) -> Bool { hasRestoreDelay && isDelayed(hash: lock.delayHash) }

    func isDelayed(key: [UInt8], lease: String) -> Bool {
        hasRestoreDelay
            && isDelayed(hash: fnv1a(lockName(of: key, suffixes: contenderSuffixes(ofLease: lease))))
    }

    private func isDelayed(hash: UInt64) -> Bool {
        coordination.contains(Self.allLocks) || coordination.contains(Self.omittedLocks)
            || coordination.first(RowKey(.restoreDelay, "\(hash)")) != nil
    }

    /// Ends the delays for the long leases of a lock, or of a holder. Returns whether there were any.
    @discardableResult
    mutating func endDelays(of lock: LockID? = nil, proof: @autoclosure () -> String? = nil) -> Bool {
        guard hasRestoreDelay else { return false }
        let proof: String? = proof()
        let prefix: RowKey = lock.map { RowKey(.restoreDelay, "\($0.delayHash)") } ?? RowKey(.restoreDelay)
        let rows: [RowKey] = coordination.keys(prefix).filter {
            $0 != Self.allLocks
                && (proof == nil || $0.lastName.split(separator: " ").contains { String($0) == proof })
        }
        for row in rows { endDelay(in: row) }
        return !rows.isEmpty
    }

    /// Deleting a key releases it, whether or not the restored state has it.
    mutating func endDelays(ofKey key: @autoclosure () -> [UInt8]) {
        guard hasRestoreDelay else { return }
        for row in coordination.keys(RowKey(.restoreDelay, "\(fnv1a(key()))")) { removeDelay(in: row) }
    }

    private mutating func removeDelay(in row: RowKey) {
        if let timer: UInt64 = coordination.value(row) { coordination.disarm(timer) }
        coordination.remove(row)
    }

    mutating func endDelay(in row: RowKey) {
        removeDelay(in: row)
        for lock in coordination.keys(RowKey(.lock)) { coordination.markDirty(LockID(of: lock)) }
    }

    /// A conditional put with a lease or a time to live can acquire a lock, so it waits for the delay too.
    func checkLockDelay(ofConditionalPut key: @autoclosure () -> [UInt8], lease: LeaseChoice)
        throws(Rejection)
    {
        guard history.origin != nil, lease != .current else { return }
        let id: String = if case .existing(let id) = lease { id } else { "" }
        if predatesRestore(lease: id) { throw .coordination(.leaseNotFound(id)) }
        if isDelayed(key: key(), lease: id) { throw .coordination(.lock(.delayedKey(key()))) }
    }

    func checkLockDelay(of transaction: RangeTransaction) throws(Rejection) {
        guard history.origin != nil else { return }
        var isConditional: Bool = !transaction.comparisons.isEmpty
        var puts: [(key: [UInt8], lease: LeaseChoice)] = []
        transaction.forEachStep { step in
            if case .transaction(let nested) = step, !nested.comparisons.isEmpty { isConditional = true }
            if case .put(let put) = step, let lease = put.lease { puts.append((put.key, lease)) }
        }
        guard isConditional else { return }
        for put in puts { try checkLockDelay(ofConditionalPut: put.key, lease: put.lease) }
    }
}
