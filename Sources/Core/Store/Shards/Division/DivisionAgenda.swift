package import Primitives

/// What a group's leader must do for a division. It follows from the group's state and a copy of the
/// catalogue alone, so any leader can continue, even with an outdated copy.
package struct DivisionAgenda {
    /// After a longer pause, the leases get a grace period.
    private static let maxPauseMilliseconds: Int64 = 2_000

    package private(set) var changes: [ChangeShard] = []
    /// Set once all of the group's parents are prepared, or one has an obstacle.
    package private(set) var report: ReportDivision?
    /// The parents and children that wait for the root group's decision.
    private var undecided: Set<ShardID> = []
    private let preparing: Division?

    /// `entries` are the namespace's shards, and `lastID` is the highest ID that the catalogue has assigned.
    package init(
        of group: GroupID, with shards: CarriedShards, entries: [Namespace], division: Division?,
        lastID: ShardID, at time: WallTime
    ) {
        preparing = division?.state == .preparing ? division : nil
        for record in shards.all.map(\.record) {
            if let parent = record.parent { undecided.formUnion([record.id, parent]) }
        }
        for parent in shards.all.map(\.record) where undecided.contains(parent.id) && parent.parent == nil {
            guard parent.division <= lastID, parent.division != preparing?.plan.id else { continue }
            let isListed: Bool = entries.contains { $0.shardID == parent.id }
            var change: ChangeShard = ChangeShard(
                isListed ? .abort : .commit, of: parent.id, epoch: parent.epoch)
            change.plan = DivisionPlan { $0.id = parent.division }
            change.endsOutage = time.milliseconds - parent.sealedAt.milliseconds > Self.maxPauseMilliseconds
            changes.append(change)
        }
        guard let preparing else { return }
        prepare(entries.filter { $0.group == group }, in: shards, for: preparing)
    }

    private mutating func prepare(_ entries: [Namespace], in shards: CarriedShards, for division: Division) {
        var report: ReportDivision = ReportDivision(division)
        var isComplete: Bool = true
        for entry in entries {
            guard let index = division.parents.firstIndex(of: entry.shardID) else { continue }
            let record: ShardRecord? = entry.isCarried ? shards.record(of: entry.shardID) : shards.own
            if let record, record.division == division.plan.id {
                report.obstacle = report.obstacle ?? record.obstacle
                guard let slot = shards.slot(of: record.id), undecided.contains(record.id) else { continue }
                report.add(record.id, shards.all[slot].keyspace)
                continue
            }
            isComplete = false
            // An earlier division may have to end first.
            guard record?.phase ?? .active == .active else { continue }
            var change: ChangeShard = ChangeShard(.divide, of: entry.shardID, epoch: entry.residence.epoch)
            change.isOwn = !entry.isCarried
            change.position = UInt64(index)
            change.plan = division.plan
            changes.append(change)
        }
        if report.obstacle != nil || isComplete && !report.prepared.isEmpty { self.report = report }
    }

    /// Whether a shard must stay although the catalogue does not list it. A copy from before the decision
    /// lacks the children, which may be serving already.
    package func keeps(_ shard: ShardID) -> Bool {
        undecided.contains(shard) || preparing?.plan.creates(shard) == true
    }
}
