import Primitives

// A move is safe because only the source decides it, by a seal or a cancellation, and because the
// destination activates nothing but the sealed state. Neither group reads the other's state.

extension Keyspace {
    mutating func perform(_ change: ChangeShard) -> EntryOutcome {
        var replaced: CarriedShard?
        let isAccepted: Bool =
            switch change.step {
            case .create: create(change)
            case .seal, .cancel: change.isOwn ? decideOwnMove(change) : decideMove(change)
            case .begin: beginArrival(change, replacing: &replaced)
            case .receive, .load, .follow, .activate: continueArrival(change)
            case .drop: drop(change, replacing: &replaced)
            case .divide: prepareDivision(change)
            case .commit, .abort: endDivision(change)
            case .fence: fence(change.shard, replacing: &replaced)
            }
        let result: ShardChange = ShardChange {
            $0.isAccepted = isAccepted
            $0.record = change.isOwn ? shards.own : shards.record(of: change.shard)
        }
        return .changed(change, result, replaced: replaced)
    }

    // MARK: Creating and dropping

    /// A group that was created to carry shards serves no client from its own store.
    private mutating func becomeCarrier() {
        if shards.own == nil { shards.own = ShardRecord { $0.phase = .gone } }
    }

    /// The own store is the template, because it has the counters and lock delays of a reused name.
    private mutating func create(_ change: ChangeShard) -> Bool {
        guard shards.slot(of: change.shard) == nil else { return true }
        guard let history = historyID, memberList.version > 0, shards.own?.id ?? .zero == .zero else {
            return false
        }
        var hash: WordHash = WordHash()
        for word in [history.rawValue, change.shard.rawValue] { hash.add(word) }
        var shard: Keyspace = ownStore
        shard.clearMembers()
        shard.setHistory(HistoryStamp(origin: nil, id: HistoryID(max(1, hash.value)), since: appliedIndex))
        shard.coordination.set(RowKey(.shardIndex), change.position)
        shards.set(CarriedShard(ShardRecord { $0.id = change.shard }, shard))
        becomeCarrier()
        return true
    }

    private mutating func drop(_ change: ChangeShard, replacing replaced: inout CarriedShard?) -> Bool {
        guard var record = shards.record(of: change.shard), record.epoch == change.epoch else { return false }
        guard record.phase != .gone else { return true }
        record.phase = .gone
        replace(with: CarriedShard(empty: record, limits: limits), &replaced)
        return true
    }

    private mutating func replace(with shard: CarriedShard, _ replaced: inout CarriedShard?) {
        if let slot = shards.slot(of: shard.record.id) {
            replaced = shards.all[slot]
            if shards.isCopyOfOwn(slot) { vacateOwnStore() }
        }
        shards.set(shard)
    }

    /// Keeps only what the group itself needs of its own store.
    mutating func vacateOwnStore() {
        var empty: Keyspace = Keyspace(limits: limits, level: agreedLevel)
        empty.appliedIndex = appliedIndex
        empty.appliedTerm = appliedTerm
        empty.lastTime = lastTime
        empty.revision = revision
        empty.compactRevision = revision
        empty.setHistory(history)
        empty.setMembers(memberList)
        empty.shards = shards
        empty.shards.own?.phase = .gone
        self = empty
    }

    // MARK: The source of a move

    private mutating func decideMove(_ change: ChangeShard) -> Bool {
        guard let slot = shards.slot(of: change.shard) else { return false }
        return shards.all[slot].record.decide(change, at: lastTime)
    }

    /// The own store goes on with the group's entries, so the seal keeps a copy of it.
    private mutating func decideOwnMove(_ change: ChangeShard) -> Bool {
        var record: ShardRecord = shards.own ?? ShardRecord { $0.id = change.shard }
        guard record.id == change.shard else { return false }
        let wasActive: Bool = record.phase == .active
        let isAccepted: Bool = record.decide(change, at: lastTime)
        shards.own = record
        if wasActive, record.phase == .sealed { shards.set(CarriedShard(record, ownStore)) }
        return isAccepted
    }

    // MARK: The destination of a move

    private mutating func beginArrival(_ change: ChangeShard, replacing replaced: inout CarriedShard?) -> Bool
    {
        guard historyID != nil, memberList.version > 0 else { return false }
        if let record = shards.record(of: change.shard) {
            guard !record.phase.isOwned, !record.isFenced, record.epoch <= change.epoch else { return false }
            if record.epoch == change.epoch {
                guard record.phase.isArriving, record.attempt <= change.attempt else { return false }
                if record.attempt == change.attempt { return true }
            }
        }
        let record: ShardRecord = ShardRecord {
            $0.id = change.shard
            $0.epoch = change.epoch
            $0.phase = .receiving
            $0.attempt = change.attempt
        }
        replace(with: CarriedShard(empty: record, limits: limits), &replaced)
        becomeCarrier()
        return true
    }

    private mutating func continueArrival(_ change: ChangeShard) -> Bool {
        guard let slot = shards.slot(of: change.shard), shards.all[slot].record.epoch == change.epoch,
            shards.all[slot].record.attempt == change.attempt
        else { return false }
        return shards.all[slot].continueArrival(change, groupTerm: appliedTerm)
    }
}

extension ShardRecord {
    /// The first decision on a move stands. Returns whether it is the one that `change` asks for.
    fileprivate mutating func decide(_ change: ChangeShard, at time: WallTime) -> Bool {
        if phase == .active, change.epoch > max(epoch, lastMove) {
            lastMove = change.epoch
            if change.step == .seal {
                phase = .sealed
                sealedAt = time
            }
        }
        return lastMove == change.epoch && phase.isOwned == (change.step == .cancel)
    }
}

extension CarriedShard {
    fileprivate mutating func continueArrival(_ change: ChangeShard, groupTerm: Term) -> Bool {
        switch (change.step, record.phase) {
        case (.receive, .receiving):
            if change.position < receivedBytes { return true }
            return change.position == receivedBytes && receive(change.bytes)
        case (.load, .receiving):
            if load() { record.phase = .following }
            return record.phase == .following
        case (.load, .following), (.activate, .active), (.activate, .paused), (.activate, .sealed):
            return true
        case (.follow, .following): return follow(change.entries, from: LogIndex(change.position))
        case (.activate, .following):
            if isPlanted(.activatesIncompleteShard) { return activate(in: groupTerm) }
            return keyspace.fingerprint == change.position && activate(in: groupTerm)
        default: return false
        }
    }

    private mutating func activate(in groupTerm: Term) -> Bool {
        if isPlanted(.arrivalRestartsTokens) { keyspace.coordination.lastNumber = 0 }
        record.phase = .active
        record.termOffset = Int64(keyspace.appliedTerm.next.rawValue) - Int64(groupTerm.rawValue)
        return true
    }

    private mutating func follow(_ entries: [ShardEntry], from first: LogIndex) -> Bool {
        guard first > .zero, first <= keyspace.appliedIndex.next else { return false }
        for entry in entries.dropFirst(Int(keyspace.appliedIndex.next - first)) {
            guard entry.term >= keyspace.appliedTerm else { return false }
            let index: LogIndex = keyspace.appliedIndex.next
            if let command = entry.command {
                _ = keyspace.apply(encoded: command, index: index, term: entry.term)
                _ = keyspace.takeNotifications()
            } else {
                keyspace.skip(index: index, term: entry.term)
            }
        }
        return true
    }
}
