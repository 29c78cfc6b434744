// A key with a long lease may be a lock, but most are data, such as deduplication keys and the Events of
// Kubernetes. These rules keep the lock delay from stopping such writes.

import Primitives

/// Chooses the keys that a restore delays, if there are too many to name them all.
///
/// It prefers keys that differ from the bulk in their time to live or their prefix, and then those that were
/// written or renewed last. The older ones are likely to be in the restored state, where they exclude others.
struct LeasedKeySample {
    struct Key {
        let holder: LongHolders.Holder
        /// Whether it has a lease almost to itself.
        let isLock: Bool
        /// Increases with each grant or renewal.
        fileprivate let timer: UInt64
        fileprivate let topDirectory: UInt64
        fileprivate let directory: UInt64
    }

    static let maxKeys: Int = 10_000

    private var keys: [Key] = []

    mutating func add(_ key: [UInt8], _ holder: LongHolders.Holder, isLock: Bool, under lease: Lease) {
        let end: Int = key.dropFirst().firstIndex(where: isSeparator) ?? 0
        keys.append(
            Key(
                holder: holder, isLock: isLock, timer: lease.timer, topDirectory: fnv1a(key[..<end]),
                directory: directoryHash(of: key[...])))
    }

    func chosen() -> [Key] {
        guard keys.count > Self.maxKeys else { return keys }
        let newest: [Key] = keys.sorted { $0.timer > $1.timer }
        let groupings: [[UInt64]] = [
            newest.map { UInt64(truncatingIfNeeded: $0.holder.milliseconds) }, newest.map(\.topDirectory),
            newest.map(\.directory),
        ]
        var indices: Set<Int> = []
        for groups in groupings {
            indices.formUnion(Self.fairShares(of: groups, total: Self.maxKeys / groupings.count))
        }
        for index in newest.indices where indices.count < Self.maxKeys { indices.insert(index) }
        return indices.sorted().map { newest[$0] }
    }

    /// Returns the first indices of each group, and all of those of a group that is below its share.
    private static func fairShares(of groups: [UInt64], total: Int) -> [Int] {
        var counts: [UInt64: Int] = [:]
        for group in groups { counts[group, default: 0] += 1 }
        var rest: Int = total
        var share: Int = total
        for (offset, size) in counts.values.sorted().enumerated() {
            share = max(1, rest / (counts.count - offset))
            if size > share { break }
            rest -= size
        }
        counts.removeAll(keepingCapacity: true)
        var indices: [Int] = []
        for (index, group) in groups.enumerated()
        where indices.count < total && counts[group, default: 0] < share {
            counts[group, default: 0] += 1
            indices.append(index)
        }
        return indices
    }
}

private func isSeparator(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "/") || byte == UInt8(ascii: ":") }

private func directoryHash(of key: ArraySlice<UInt8>) -> UInt64 {
    fnv1a(key[..<(key.lastIndex(where: isSeparator) ?? key.startIndex)])
}

extension Keyspace {
    /// Limits the rows. It is part of the format.
    private static let directoryBuckets: UInt64 = 1_024

    /// Exists once a key in the same directory was written like a lock with a short lease.
    private static func shortLockRow(beside key: ArraySlice<UInt8>) -> RowKey {
        RowKey(.longestLease, "\(directoryHash(of: key) % directoryBuckets)")
    }

    /// Records a conditional put with a lease.
    mutating func recordLockKey(_ key: @autoclosure () -> [UInt8], lease choice: LeaseChoice) {
        guard choice != .current, rules.sparesLeasedData else { return }
        let row: RowKey = Self.shortLockRow(beside: key()[...])
        guard !coordination.contains(row), let milliseconds = timeToLive(of: choice),
            milliseconds < LockDelay.longLease
        else { return }
        coordination.set(row, milliseconds)
    }

    mutating func recordLockKeys(of transaction: RangeTransaction) {
        guard transaction.isConditional else { return }
        transaction.forEachStep { step in
            if case .put(let put) = step, let lease = put.lease { recordLockKey(put.key, lease: lease) }
        }
    }

    mutating func recordExistingLockKeys() {
        let state: Keyspace = self
        state.forEachLease { lease in
            guard lease.delay < LockDelay.longLease, !lease.isPrivate || lease.hasLockKey else { return }
            state.forEachKey(ofLease: lease.id) { row in
                recordLockKey(row.key, lease: .existing(lease.id))
                return true
            }
        }
    }

    func forEachLease(_ body: (Lease) -> Void) {
        var cursor: String?
        repeat {
            let page: [Lease] = leases(after: cursor, limit: 1_000)
            page.forEach(body)
            cursor = page.last?.id
        } while cursor != nil
    }

    private func timeToLive(of choice: LeaseChoice) -> Int64? {
        switch choice {
        case .current: nil
        case .dedicated(let milliseconds): milliseconds
        case .existing(let id): lease(id)?.delay
        }
    }

    /// Whether a put can't compete with the holders of short leases, which no backup names.
    func isLongLived(_ key: [UInt8], under choice: LeaseChoice) -> Bool {
        guard rules.sparesLeasedData, timeToLive(of: choice) ?? 0 >= LockDelay.longLease else { return false }
        if case .existing(let id) = choice, hasSession(id) || isContender(key, ofLease: id) { return false }
        return !coordination.contains(Self.shortLockRow(beside: key[...]))
    }

    /// Returns the long lease of an existing key, if a client has granted it.
    func longLease(ofKey key: [UInt8]) -> Lease? {
        let id: String? = unsafe key.withUnsafeBytes {
            unsafe current.find(SearchKey($0)).flatMap { unsafe Row($0).lease }
        }
        guard let lease = id.flatMap({ self.lease($0) }), !lease.isPrivate, !hasSession(lease.id) else {
            return nil
        }
        return lease.delay >= LockDelay.longLease ? lease : nil
    }
}
