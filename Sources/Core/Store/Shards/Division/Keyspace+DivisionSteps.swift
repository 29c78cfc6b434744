import Primitives

// A group's part in a division. One entry checks a parent, stops its writes and creates its children, which
// stay paused until the root group has decided. So the catalogue never lists a child that does not exist.

extension CarriedShards {
    /// Returns the slots of the children that wait for the decision on their parent's division.
    func pendingChildren(of parent: ShardID) -> [Int] {
        all.indices.filter { all[$0].record.parent == parent }
    }
}

extension Keyspace {
    /// The first attempt decides, so that a late one can't divide a shard after its obstacle was reported.
    mutating func prepareDivision(_ change: ChangeShard) -> Bool {
        let slot: Int? = change.isOwn ? nil : shards.slot(of: change.shard)
        let stored: ShardRecord? =
            change.isOwn
            ? shards.own ?? ShardRecord { $0.id = change.shard } : slot.map { shards.all[$0].record }
        guard var record = stored, let plan = change.plan, record.id == change.shard,
            record.epoch == change.epoch, record.phase == .active, record.division < plan.id, historyID != nil
        else { return false }
        let parent: Keyspace = slot.map { shards.all[$0].keyspace } ?? ownStore
        record.division = plan.id
        record.obstacle = nil
        do {
            let index: Int = Int(change.position)
            let children: [Keyspace] = try parent.divided(as: index, by: plan)
            for (position, var child) in zip(plan.children(ofParent: index), children) {
                child.beginBackupHistory(ofShard: plan.childID(at: position))
                shards.set(CarriedShard(record.child(plan.childID(at: position)), child))
            }
            // The backups of an own store replay its group's log, and would apply what a pause rejects.
            record.phase = change.isOwn ? .sealed : .paused
            record.sealedAt = lastTime
        } catch {
            record.obstacle = error.reason
        }
        if change.isOwn { shards.own = record }
        if !change.isOwn || record.phase == .sealed { shards.set(CarriedShard(record, parent)) }
        return record.obstacle == nil
    }

    /// The parent is sealed by the entry that activates its children, so no read can miss their writes.
    mutating func endDivision(_ change: ChangeShard) -> Bool {
        let children: [Int] = shards.pendingChildren(of: change.shard)
        guard let slot = shards.slot(of: change.shard), !children.isEmpty,
            shards.all[slot].record.division == change.plan?.id
        else { return false }
        guard change.step == .commit else {
            guard shards.all[slot].record.phase == .paused else { return false }
            shards.all[slot].record.phase = .active
            for child in children.reversed() { shards.remove(at: child) }
            return true
        }
        shards.all[slot].record.phase = .sealed
        shards.all[slot].record.sealedAt = lastTime
        for child in children {
            shards.all[child].record.phase = .active
            shards.all[child].record.parent = nil
        }
        return true
    }
}

extension ShardRecord {
    fileprivate func child(_ id: ShardID) -> ShardRecord {
        var child: ShardRecord = ShardRecord()
        child.id = id
        child.phase = .paused
        child.termOffset = termOffset
        child.parent = self.id
        return child
    }
}
