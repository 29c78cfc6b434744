import Primitives

// Divides a store in one pass over its keys, its history and its rows. The children share its records.

extension Keyspace {
    private typealias Keys = (map: SortedMap<ByKey>, bytes: Int)

    /// Returns the children of the shard with this index. Each continues the parent's log, revisions and
    /// counters, so that nothing that a client has seen goes back.
    func divided(as index: Int, by plan: DivisionPlan) throws(DivisionObstacle) -> [Keyspace] {
        var placer: RowPlacer = try RowPlacer(coordination, plan)
        var parent: Keyspace = ownStore
        parent.completeHistory()
        let keys: [Keys] = try parent.divideKeys(&placer)

        // A retry may reach any child, so each gets all of the records that fit its part of the budget.
        parent.coordination.budget.idempotencyRecords /= plan.childrenPerParent
        parent.coordination.evictOutcomes(steps: 2 * parent.coordination.outcomes.count)
        // A child may have no change from the time at which its history begins.
        if let oldest = parent.oldestTime { parent.setCompactTime(oldest) }
        parent.memberList = ClusterMembers()
        // A child inherits a shard's name, so only the revision tells its positions from the parent's.
        if plan.oldCount > 1 { parent.revision = parent.revision.next }

        var children: [Keyspace] = keys.map { parent.child(with: $0) }
        parent.divideHistory(among: &children, by: placer)
        parent.divideRows(among: &children, by: placer)
        // A query by a request's ID asks all shards, so one suffices to answer it.
        children[RowPlacer.heir].requests = requests
        for (child, shard) in plan.children(ofParent: index).enumerated() {
            children[child].coordination.set(RowKey(.shardIndex), UInt64(shard))
            if quotaShares != nil || !quotas.isEmpty {
                children[child].coordination.set(RowKey(.quotaShares), QuotaShares(plan.sharding))
            }
            _ = children[child].recountQuotas()
        }
        if sizeLimit.isSet { divideSizeLimit(among: &children, of: plan.sharding.count) }
        return children
    }

    private func child(with keys: Keys) -> Keyspace {
        var child: Keyspace = self
        child.current = keys.map
        child.logicalBytes = keys.bytes
        child.events = EventLog()
        child.backlog = HistoryBacklog()
        child.historyCount = 0
        child.historyBytes = 0
        child.requests = RequestLog()
        child.coordination.notifications = []
        return child
    }

    private func divideKeys(_ placer: inout RowPlacer) throws(DivisionObstacle) -> [Keys] {
        var builders: [SortedMap<ByKey>.Builder] = current.builders(count: placer.childCount)
        var bytes: [Int] = Array(repeating: 0, count: placer.childCount)
        var leased: [(row: Row, child: Int)] = []
        current.forEachRecord { record in
            let child: Int = placer.child(of: record)
            _ = builders[child].append(record)
            bytes[child] += record.keyCount + record.valueCount
            if record.leaseCount > 0 { leased.append((Row(record), child)) }
        }
        for (row, child) in leased { try placer.place(lease: unsafe [UInt8](row.record.lease), in: child) }
        return builders.indices.map { (builders[$0].finish(), bytes[$0]) }
    }

    private func divideHistory(among children: inout [Keyspace], by placer: RowPlacer) {
        var tombstones: [SortedMap<ByKey>.Builder] = deleted.builders(count: children.count)
        deleted.forEachRecord { _ = tombstones[placer.child(of: $0)].append($0) }
        for child in children.indices { children[child].deleted = tombstones[child].finish() }

        // The index of each event in its child, which spares the search for a key's previous event.
        var indexes: [UInt32] = []
        indexes.reserveCapacity(events.count)
        for index in 0..<events.count {
            let event: Event = events[index]
            let record: Record = unsafe event.record.takeUnretainedValue()
            let child: Int = placer.child(of: record)
            indexes.append(UInt32(children[child].events.count))
            unsafe children[child].events.append(
                revision: event.revision, time: event.time, record: event.record,
                superseded: event.superseded?.retain(), isDelete: event.isDelete,
                guess: events.previous(of: index).map { Int(indexes[$0]) })
            if event.isDelete { children[child].countAsHistory(record) }
            if let old = unsafe event.superseded?.takeUnretainedValue(), !old.isTombstone {
                children[child].countAsHistory(old)
            }
        }
    }

    private func divideRows(among children: inout [Keyspace], by placer: RowPlacer) {
        var builders: [SortedMap<ByKey>.Builder] = coordination.rows.builders(count: children.count)
        var bytes: [Int] = Array(repeating: 0, count: children.count)
        coordination.rows.forEachRecord { record in
            func add(to child: Int) {
                _ = builders[child].append(record)
                bytes[child] += record.keyCount + record.valueCount
            }
            switch placer.placement(of: RowKey(of: record), value: Row(record).value) {
            case .child(let child): add(to: child)
            case .children(let some): some.forEach(add)
            case .all: (0..<placer.childCount).forEach(add)
            case .dropped: break
            }
        }
        for child in children.indices {
            children[child].coordination.rows = builders[child].finish()
            children[child].coordination.byteCount = bytes[child]
            children[child].coordination.recount()
        }
    }

    private func divideSizeLimit(among children: inout [Keyspace], of shardCount: Int) {
        let total: Int = children.reduce(sizeLimit.otherShards) { $0 + $1.storedBytes }
        for child in children.indices {
            var limit: SizeLimit = SizeLimit(
                maxBytes: sizeLimit.maxBytes, shardCount: shardCount, shardBytes: children[child].storedBytes,
                totalBytes: total)
            limit.version = sizeLimit.version
            children[child].sizeLimit = limit
            children[child].coordination.set(RowKey(.sizeLimit), limit)
        }
    }
}

extension SortedMap<ByKey> {
    fileprivate func builders(count: Int) -> [Builder] {
        (0..<count).map { _ in Builder(leafCapacity: leafCapacity, innerCapacity: innerCapacity) }
    }

    fileprivate func forEachRecord(_ body: (Record) -> Void) {
        unsafe scan(from: SearchKey(UnsafeRawBufferPointer(start: nil, count: 0)), to: nil) { record in
            body(record)
            return true
        }
    }
}
