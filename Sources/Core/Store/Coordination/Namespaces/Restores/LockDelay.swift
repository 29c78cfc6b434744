// A restore forgets who has acquired a lock since the backup. So no earlier lease can be renewed, and no lock
// is granted until the earlier holders must have noticed that. A namespace that is created under the name of
// a deleted one likewise waits for that one's holders.

package import Primitives

/// For how long the clients of a replaced state may believe that they hold locks.
package struct LockDelay: FieldCodable, Equatable {
    private typealias Holder = LongHolders.Holder

    // Changing one of these three would make replicas diverge.
    /// A lease with this time to live or more delays only the locks that it holds.
    static let longLease: Int64 = 300_000
    /// For how long a restored session without a time to live lasts.
    static let unlimitedSession: Int64 = 60_000
    /// Lets the restored leases end before the delay does.
    static let margin: Int64 = 1_000
    /// With more short leases, all locks count as omitted.
    private static let maxSearched: Int = 100_000
    /// More keys than this under a long lease are probably data, unless they are named like locks.
    private static let maxLockKeys: Int = 2
    /// Stands for all long locks. Breaking it ends their delays.
    package static let longLocks: LockID = LockID(.lock, "restore-delay")

    /// The delay of all locks.
    private(set) var milliseconds: Int64 = 0
    fileprivate var holders: LongHolders = LongHolders()
    /// The keys that may be locks, but are probably data, such as those with a time to live of their own.
    /// They must not displace the holders.
    fileprivate var keys: LongHolders = LongHolders()
    package init() {}

    /// Covers only the short leases, which needs no search and rarely changes.
    package init(ofShortLeasesIn state: Keyspace) { milliseconds = state.longestLease }

    /// Also lists the holders of short leases, which suffices for a state that can no longer change.
    package init(afterClosing state: Keyspace) {
        self.init(after: state)
        guard !omitsLongHolders else { return }
        var leases: [Lease] = []
        state.forEachLease {
            if $0.delay < Self.longLease, leases.count < Self.maxSearched { leases.append($0) }
        }
        if leases.count == Self.maxSearched { holders.omit(.full, milliseconds: milliseconds) }
        holders.omit(.full, milliseconds: state.remainingDelay(in: Keyspace.allLocks))
        var data: (keys: BloomFilter, milliseconds: Int64) = (BloomFilter(), 0)
        for lease in leases {
            // Among ``keys``, these would displace the long ones.
            Self.forEachHolder(of: lease, in: state) { holder, isLock, _ in
                if isLock { return holders.insert(holder) }
                data.keys.insert(holder.lock)
                data.milliseconds = max(data.milliseconds, holder.milliseconds)
            }
        }
        holders.omit(data.keys, milliseconds: data.milliseconds)
        // A claim stops all tasks of its kind, so a long one counts only as a short lease.
        for (kind, timeout) in state.coordination.longestClaims().sorted(by: <) {
            let milliseconds: Int64 = min(timeout, Self.longLease - 1)
            holders.insert(
                Holder(lock: RowKey(.taskLane, kind).delayedHash, proof: "#0", milliseconds: milliseconds))
        }
    }

    /// Examines the leases of a state that is about to be replaced.
    package init(after state: Keyspace) {
        milliseconds = state.longestLease
        holders.formUnion(state.omitted(.holders))
        keys.formUnion(state.omitted(.keys))
        for row in state.coordination.keys(RowKey(.restoreDelay)) {
            guard let lock = row.delayHash else { continue }
            add(Holder(lock: lock, proof: row.lastName, milliseconds: state.remainingDelay(in: row)))
        }
        var locks: [Holder] = []
        var sample: LeasedKeySample = LeasedKeySample()
        state.forEachLease { lease in
            guard lease.delay >= Self.longLease else { return }
            Self.forEachHolder(of: lease, in: state) { holder, isLock, key in
                guard let key else { return locks.append(holder) }
                sample.add(key, holder, isLock: isLock && !lease.isPrivate, under: lease)
            }
        }
        let chosen: [LeasedKeySample.Key] = sample.chosen()
        let isExact: Bool = state.rules.sparesLeasedData
        holders.insert(contentsOf: locks + chosen.filter(\.isLock).map(\.holder), isExact: isExact)
        keys.insert(contentsOf: chosen.filter { !$0.isLock }.map(\.holder), isExact: isExact)
    }

    /// Visits a lease's locks, memberships and keys. `isLock` is false for a key that is probably data, and
    /// `key` is nil for a holder that is certainly none.
    private static func forEachHolder(
        of lease: Lease, in state: Keyspace, _ body: (Holder, _ isLock: Bool, _ key: [UInt8]?) -> Void
    ) {
        for row in state.holds(ofLease: lease.id) {
            if row.kind == .lockHolder {
                let proof: String = "\(lease.id) #\(row.lastNumber)"
                body(
                    Holder(lock: LockID(of: row).delayHash, proof: proof, milliseconds: lease.delay), true,
                    nil)
            } else if row.kind == .groupMember || row.kind == .fencedMember {
                let group: UInt64 = RowKey(.group, row.firstName).delayedHash
                body(Holder(lock: group, proof: lease.id, milliseconds: lease.delay), true, nil)
            }
        }
        guard !lease.isPrivate || lease.hasLockKey else { return }
        let isSession: Bool = !lease.isPrivate && state.hasSession(lease.id)
        let hasOnlyLocks: Bool =
            lease.isPrivate || isSession
            || state.keys(ofLease: lease.id, limit: maxLockKeys + 1).count <= maxLockKeys
        let suffixes: [[UInt8]] = lease.isPrivate ? [] : contenderSuffixes(ofLease: lease.id)
        state.forEachKey(ofLease: lease.id) { row in
            let key: [UInt8] = row.key
            let name: ArraySlice<UInt8> = lockName(of: key, suffixes: suffixes)
            let holder: Holder = Holder(
                lock: fnv1a(name), proof: lease.isPrivate ? "" : lease.id, milliseconds: lease.delay)
            let isContender: Bool = name.count < key.count
            body(holder, hasOnlyLocks || isContender, isSession || isContender ? nil : key)
            return true
        }
    }

    /// Short leases are not listed then, because the omitted ones would wait as long as the others.
    private var omitsLongHolders: Bool { holders.omittedMilliseconds >= Self.longLease }

    /// Drops the delay of all locks from a delay that was taken after closing, if it lists every holder.
    func narrowedToHolders() -> LockDelay {
        var narrowed: LockDelay = self
        if !omitsLongHolders { narrowed.milliseconds = 0 }
        return narrowed
    }

    var longest: Int64 { max(milliseconds, holders.longest, keys.longest) }

    /// The delays that begin when a restored state starts this one.
    package func summary(in state: Keyspace) -> LockDelaySummary {
        LockDelaySummary(
            all: max(milliseconds, state.longestLease),
            long: max(holders.longest, keys.longest, state.lockDelays.longMilliseconds))
    }

    package mutating func formUnion(_ other: LockDelay) {
        milliseconds = max(milliseconds, other.milliseconds)
        holders.formUnion(other.holders)
        keys.formUnion(other.keys)
    }

    /// Returns what `known` does not cover.
    func subtracting(_ known: LockDelay) -> LockDelay {
        var rest: LockDelay = LockDelay()
        if milliseconds > known.milliseconds { rest.milliseconds = milliseconds }
        rest.holders = holders.subtracting(known.holders)
        rest.keys = keys.subtracting(known.keys)
        return rest
    }

    private mutating func add(_ holder: Holder) {
        if holder.proof.isEmpty { keys.insert(holder) } else { holders.insert(holder) }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&milliseconds)
        try f.hidden(&holders)
        try f.hidden(&keys)
    }
}

/// Names the rows that belong to ``LockDelay/holders`` and ``LockDelay/keys``.
enum HolderKind: String, CaseIterable {
    case holders, keys

    var delayRow: RowKey { RowKey(.restoreDelay, rawValue) }
    var filterRow: RowKey { RowKey(.omittedLocks, rawValue) }
    var longestLeaseRow: RowKey { RowKey(.longestLease, rawValue) }
}

/// Sets a restored group's replicas, and starts the lock delay of the group that it replaces.
package struct DelayLocks: Action {
    package static let code: ActionCode = ActionCode(121, 16)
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
        let version: UInt64 = state.memberList.version
        let members: ClusterMembers = try base.apply(in: &state, for: request)
        guard version == 0 || members.version > version else { return members }
        if version == 0 { state.start(delay) } else { state.start(late: delay) }
        return members
    }
}

/// The contenders of an etcd lock or a Consul semaphore write `NAME/LEASE`. Any other key is its own lock.
private func contenderSuffixes(ofLease lease: String) -> [[UInt8]] {
    [lease, String(LeaseNumber.number(of: lease), radix: 16)].map { Array("/\($0)".utf8) }
}

private func lockName(of key: [UInt8], suffixes: [[UInt8]]) -> ArraySlice<UInt8> {
    key.dropLast(suffixes.first { key.suffix($0.count) == $0[...] }?.count ?? 0)
}

func isContender(_ key: [UInt8], ofLease lease: String) -> Bool {
    lockName(of: key, suffixes: contenderSuffixes(ofLease: lease)).count < key.count
}

extension LockID {
    fileprivate var delayHash: UInt64 { fnv1a(row.bytes) }
}

extension RowKey {
    /// Nil for a delay that several locks share.
    var delayHash: UInt64? { UInt64(firstName) }
}

extension Lease {
    /// For how long a client may rely on the lease after its last renewal.
    var delay: Int64 { timer == Self.noTimer ? LockDelay.unlimitedSession : settings.timeToLive }
}

extension Keyspace {
    fileprivate static let allLocks: RowKey = RowKey(.restoreDelay, "")

    /// It never decreases, because a backup may have been taken between two uses of a lock.
    fileprivate var longestLease: Int64 { coordination.value(RowKey(.longestLease)) ?? 0 }

    /// Records the time to live of a lease under which a lock can be held, or that is a key's own.
    mutating func recordLockLease(milliseconds: Int64, ofKey isKey: Bool = false) {
        guard rules.delaysLocksAfterRestore else { return }
        let kind: HolderKind = isKey ? .keys : .holders
        let row: RowKey = milliseconds < LockDelay.longLease ? RowKey(.longestLease) : kind.longestLeaseRow
        if milliseconds > coordination.value(row) ?? 0 { coordination.set(row, milliseconds) }
    }

    mutating func recordLongestLease() {
        for lease in leases(limit: .max) where canHoldLock(lease) {
            recordLockLease(milliseconds: lease.delay, ofKey: lease.hasLockKey)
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
        guard rules.delaysLocksAfterRestore else { return }
        // A second restore must wait as long.
        recordLockLease(milliseconds: delay.milliseconds)
        startDelay(in: Self.allLocks, milliseconds: longestLease)
        delayLongLocks(delay)
    }

    /// A late report of long locks must not delay all others again.
    mutating func start(late delay: LockDelay) {
        if delay.milliseconds > 0 { start(delay) } else { delayLongLocks(delay) }
    }

    private mutating func delayLongLocks(_ delay: LockDelay) {
        for (kind, holders) in [(HolderKind.holders, delay.holders), (.keys, delay.keys)] {
            for holder in holders.listed {
                startDelay(
                    in: RowKey(.restoreDelay, names: ["\(holder.lock)", holder.proof]),
                    milliseconds: holder.milliseconds)
            }
            guard holders.omittedMilliseconds > 0 else { continue }
            // The backup itself may have been taken during such a delay.
            var all: LongHolders = omitted(kind)
            all.omit(holders.omitted, milliseconds: holders.omittedMilliseconds)
            coordination.set(kind.filterRow, all.omitted)
            startDelay(in: kind.delayRow, milliseconds: all.omittedMilliseconds)
        }
    }

    private mutating func startDelay(in row: RowKey, milliseconds: Int64) {
        guard milliseconds > 0 else { return }
        if let earlier: UInt64 = coordination.value(row) { coordination.disarm(earlier) }
        let timer: UInt64 = coordination.arm(
            .restoreDelay(row), milliseconds: milliseconds + LockDelay.margin)
        coordination.set(row, timer)
    }

    fileprivate func remainingDelay(in row: RowKey) -> Int64 {
        coordination.value(row).map(coordination.remaining(ofTimer:)) ?? 0
    }

    fileprivate func omitted(_ kind: HolderKind) -> LongHolders {
        var holders: LongHolders = LongHolders()
        if let filter: BloomFilter = coordination.value(kind.filterRow) {
            holders.omit(filter, milliseconds: remainingDelay(in: kind.delayRow))
        }
        return holders
    }

    /// Spares most stores the search for delays. The revisions of a reused name begin with a jump.
    private var mayHavePredecessor: Bool {
        history.origin != nil || revision.rawValue >= Self.countersBetweenHistories
    }

    var hasRestoreDelay: Bool { mayHavePredecessor && coordination.first(RowKey(.restoreDelay)) != nil }

    /// The delays that are running.
    package var lockDelays: LockDelaySummary {
        let rows: [RowKey] = hasRestoreDelay ? coordination.keys(RowKey(.restoreDelay)) : []
        return LockDelaySummary(
            all: remainingDelay(in: Self.allLocks) - LockDelay.margin,
            long: (rows.map(remainingDelay).max() ?? 0) - LockDelay.margin)
    }

    func restoreDelay(of lock: LockID) -> RestoreDelay? {
        hasRestoreDelay ? restoreDelay(ofHash: lock.delayHash, among: [.holders]) : nil
    }

    func restoreDelay(ofKey key: [UInt8], lease: String) -> RestoreDelay? {
        guard hasRestoreDelay else { return nil }
        let name: ArraySlice<UInt8> = lockName(of: key, suffixes: contenderSuffixes(ofLease: lease))
        return restoreDelay(ofHash: fnv1a(name), among: HolderKind.allCases)
    }

    /// An update sees the key's holder, unless the key is known to have passed to another lease.
    private func restoreDelay(ofLongLivedKey key: [UInt8], isLeaseExplicit: Bool) -> RestoreDelay? {
        guard hasRestoreDelay else { return nil }
        guard isLeaseExplicit, let held = longLease(ofKey: key) else {
            return restoreDelay(ofHash: fnv1a(key), among: HolderKind.allCases) { $0 != Self.allLocks }
        }
        guard predatesRestore(lease: held.id) else { return nil }
        return restoreDelay(ofHash: fnv1a(key), among: [.holders]) {
            $0 != Self.allLocks && $0.lastName != held.id
        }
    }

    /// Returns the longest of the delays that apply.
    private func restoreDelay(
        ofHash hash: UInt64, among kinds: [HolderKind], where applies: (RowKey) -> Bool = { _ in true }
    ) -> RestoreDelay? {
        var rows: [(row: RowKey, scope: RestoreDelay.Scope)] =
            coordination.contains(Self.allLocks) ? [(Self.allLocks, .allLocks)] : []
        rows += delayRows(ofHash: hash).map { ($0, .thisLock) }
        rows.removeAll { !applies($0.row) }
        for kind in kinds
        where coordination.value(kind.filterRow, as: BloomFilter.self)?.contains(hash) == true {
            rows.append((kind.delayRow, .omittedLocks))
        }
        let delays: [RestoreDelay] = rows.map { row, scope in
            RestoreDelay {
                $0.scope = scope
                $0.milliseconds = remainingDelay(in: row)
                $0.shard = coordination.value(RowKey(.shardIndex))
            }
        }
        return delays.max { $0.milliseconds < $1.milliseconds }
    }

    /// Ends the delays for the long leases of a lock, or of a holder. Returns whether there were any.
    @discardableResult
    mutating func endDelays(of lock: LockID? = nil, proof: @autoclosure () -> String? = nil) -> Bool {
        guard hasRestoreDelay else { return false }
        let proof: String? = proof()
        let isAll: Bool = lock == LockDelay.longLocks && proof == nil
        let rows: [RowKey] =
            isAll
            ? coordination.keys(RowKey(.restoreDelay)).filter { $0 != Self.allLocks }
            : delayRows(ofHash: lock?.delayHash, proof: proof)
        endDelays(in: rows)
        return !rows.isEmpty
    }

    /// A client asks to delete a key, whether or not the restored state has it. That releases the lock of a
    /// contender whose lease is in the name. For other keys, a condition may match an outdated holder.
    mutating func endDelays(ofKey key: @autoclosure () -> [UInt8], isConditional: Bool) {
        guard hasRestoreDelay else { return }
        let key: [UInt8] = key()
        if !isConditional { for row in delayRows(ofHash: fnv1a(key)) { removeDelay(in: row) } }
        guard let slash = key.lastIndex(of: UInt8(ascii: "/")) else { return }
        for row in delayRows(ofHash: fnv1a(key[..<slash]))
        where contenderSuffixes(ofLease: row.lastName).contains(Array(key[slash...])) {
            removeDelay(in: row)
        }
    }

    mutating func endDelays(after operations: [KeyOperation]) {
        guard hasRestoreDelay else { return }
        let isConditional: Bool = operations.contains { $0.verb != .delete }
        for operation in operations {
            if operation.verb == .delete { endDelays(ofKey: operation.key, isConditional: isConditional) }
            guard operation.verb == .unlock else { continue }
            for row in delayRows(ofHash: fnv1a(operation.key), proof: operation.session) {
                removeDelay(in: row)
            }
        }
    }

    mutating func endDelays(after transaction: RangeTransaction) {
        guard hasRestoreDelay else { return }
        transaction.forEachStep { step in
            guard case .delete(let range, _) = step, let key = range.onlyKey else { return }
            endDelays(ofKey: key, isConditional: transaction.isConditional)
        }
    }

    /// Returns the rows of listed holders. Nil matches any lock, or any holder.
    private func delayRows(ofHash hash: UInt64?, proof: String? = nil) -> [RowKey] {
        coordination.keys(hash.map { RowKey(.restoreDelay, "\($0)") } ?? RowKey(.restoreDelay)).filter {
            $0.delayHash != nil
                && (proof == nil || $0.lastName.split(separator: " ").contains { String($0) == proof })
        }
    }

    private mutating func removeDelay(in row: RowKey) {
        if let timer: UInt64 = coordination.value(row) { coordination.disarm(timer) }
        coordination.remove(row)
    }

    mutating func endDelays(in rows: [RowKey]) {
        guard !rows.isEmpty else { return }
        for row in rows { removeDelay(in: row) }
        for kind in HolderKind.allCases where rows.contains(kind.delayRow) {
            coordination.remove(kind.filterRow)
        }
        for lock in coordination.keys(RowKey(.lock)) { coordination.markDirty(LockID(of: lock)) }
        coordination.resumeWork(afterDelaysIn: rows)
    }

    /// A conditional put with a lease or a time to live can acquire a lock, so it waits for the delay too.
    func checkLockDelay(ofConditionalPut key: @autoclosure () -> [UInt8], lease: LeaseChoice)
        throws(Rejection)
    {
        guard mayHavePredecessor, lease != .current else { return }
        let id: String = if case .existing(let id) = lease { id } else { "" }
        let key: [UInt8] = key()
        let delay: RestoreDelay?
        if isLongLived(key, under: lease) {
            // Kubernetes attaches new Events to one lease for a minute, and never renews it.
            delay = restoreDelay(ofLongLivedKey: key, isLeaseExplicit: !id.isEmpty)
        } else {
            if predatesRestore(lease: id) { throw .coordination(.leaseNotFound(id)) }
            delay = restoreDelay(ofKey: key, lease: id)
        }
        if let delay { throw .coordination(.lock(.delayedKey(key, delay))) }
    }

    func checkLockDelay(of transaction: RangeTransaction) throws(Rejection) {
        guard mayHavePredecessor, transaction.isConditional else { return }
        var puts: [(key: [UInt8], lease: LeaseChoice)] = []
        transaction.forEachStep { step in
            if case .put(let put) = step, let lease = put.lease { puts.append((put.key, lease)) }
        }
        for put in puts { try checkLockDelay(ofConditionalPut: put.key, lease: put.lease) }
    }
}

extension RangeTransaction {
    var isConditional: Bool {
        var isConditional: Bool = !comparisons.isEmpty
        forEachStep { step in
            if case .transaction(let nested) = step, !nested.comparisons.isEmpty { isConditional = true }
        }
        return isConditional
    }
}
