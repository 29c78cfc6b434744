package import Primitives

/// What an entry of a group's log has done.
package enum EntryOutcome: Sendable {
    /// The group's own store has applied the command.
    case own(Outcome)
    /// The shard in this slot has.
    case shard(Outcome, slot: Int)
    /// The group's shards may have changed. `replaced` is a state that the group no longer has.
    indirect case changed(ChangeShard, ShardChange, replaced: CarriedShard?)
    /// The command has no effect, because the group does not accept its shard's writes.
    case moved
    /// The command may change too many keys, and the entry is still to be applied.
    case deferred
}

extension Keyspace {
    /// Applies the next command of a group's log to the store that it addresses.
    package mutating func applyInGroup(
        encoded payload: [UInt8], index: LogIndex, term: Term, limit: Int = .max
    ) -> EntryOutcome {
        guard let address = Command.address(of: payload) else {
            guard shards.ownPhase == .active || Self.concernsGroup(payload) else {
                advance(to: index, term, command: payload)
                return .moved
            }
            return apply(encoded: payload, index: index, term: term, limit: limit).map { .own($0) }
                ?? .deferred
        }
        return apply(payload, to: address, index: index, term: term, limit: limit)
    }

    @inline(never)
    private mutating func apply(
        _ payload: [UInt8], to address: ShardID, index: LogIndex, term: Term, limit: Int
    ) -> EntryOutcome {
        if address == .carrier {
            let change: ChangeShard? = (try? Command(decoding: payload))?.operation.action as? ChangeShard
            // The followers then learn of the commit first, and divide at the same time as the leader.
            if change?.step == .divide, limit < .max { return .deferred }
            let outcome: Outcome = apply(encoded: payload, index: index, term: term)
            return change.map { perform($0) } ?? .own(outcome)
        }
        guard let slot = shards.slot(of: address), acceptsWrites(slot) else {
            advance(to: index, term, command: payload)
            return .moved
        }
        guard let outcome = shards.all[slot].apply(payload, groupTerm: term, limit: limit) else {
            return .deferred
        }
        advance(to: index, term, command: payload)
        // The node's clock checks read the group's time.
        if shards.ownPhase == .gone { lastTime = shards.all[slot].keyspace.lastTime }
        return .shard(outcome, slot: slot)
    }

    private func acceptsWrites(_ slot: Int) -> Bool {
        if isPlanted(.sealedShardAcceptsWrites), shards.all[slot].record.phase == .sealed { return true }
        return shards.all[slot].record.phase == .active
    }

    /// Whether a group needs the command even when its own store serves no client.
    private static func concernsGroup(_ payload: [UInt8]) -> Bool {
        switch (try? Command(decoding: payload))?.operation {
        case .coordinate(.agree)?, .compact(.zero)?: true
        case .coordinate(.act(let action))?:
            [SetReplicas.code, DelayLocks.code, IdentifyHistory.code, MirrorAccess.code]
                .contains(type(of: action.value).code)
        default: false
        }
    }
}

extension CarriedShard {
    fileprivate mutating func apply(_ payload: [UInt8], groupTerm: Term, limit: Int) -> Outcome? {
        keyspace.apply(
            encoded: payload, index: keyspace.appliedIndex.next, term: record.term(for: groupTerm),
            limit: limit)
    }
}
