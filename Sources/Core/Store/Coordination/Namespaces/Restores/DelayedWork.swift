// The lock delay also holds back the partitions of a group and the tasks of a kind, if clients of the
// replaced or deleted namespace may still be working on them. From level 6.

import Primitives

extension RowKey {
    /// The hash under which a delay lists the group or the kind of tasks in this row.
    var delayedHash: UInt64 { fnv1a(bytes) }
}

extension Coordination {
    /// Whether any delay is running that can apply to a group or to tasks.
    var delaysWork: Bool { first(RowKey(.restoreDelay)) != nil && rules.awaitsDeletedHolders }

    /// The caller has checked ``delaysWork``.
    func isDelayed(_ row: RowKey) -> Bool {
        first(RowKey(.restoreDelay, "\(row.delayedHash)")) != nil
            || value(HolderKind.holders.filterRow, as: BloomFilter.self)?.contains(row.delayedHash) == true
    }

    /// Returns the longest timeout among the claimed tasks of each kind.
    func longestClaims() -> [String: Int64] {
        var timeouts: [String: Int64] = [:]
        forEach(RowKey(.timer)) { _, value in
            let timer: TimerRow = Self.decode(value)
            if case .task(.claim(let number)) = timer.target, let task = task(TaskID(number)) {
                timeouts[task.kind] = max(timeouts[task.kind] ?? 0, task.timeout)
            }
            return true
        }
        return timeouts
    }

    mutating func resumeWork(afterDelaysIn rows: [RowKey]) {
        guard rules.awaitsDeletedHolders else { return }
        let hashes: Set<UInt64?> = Set(rows.map(\.delayHash))
        let endsFilter: Bool = rows.contains(HolderKind.holders.delayRow)
        func wasDelayed(_ kind: RowKind) -> [String] {
            keys(RowKey(kind)).map(\.firstName).filter {
                endsFilter || hashes.contains(RowKey(kind, $0).delayedHash)
            }
        }
        let (groups, kinds): ([String], [String]) = (wasDelayed(.group), wasDelayed(.taskLane))
        groupsToRebalance.formUnion(groups)
        for kind in kinds { wakeWaiters(kind) }
    }
}
