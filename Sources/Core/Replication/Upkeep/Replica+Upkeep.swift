import Consensus
package import Primitives
import Store

// Runs the upkeep of the group's own store in every turn, and that of a carried shard when it is due.

extension Replica {
    /// How often all shards are checked for what no entry announces, such as history that has expired.
    private static let shardReviewInterval: Instant.TimeAmount = .milliseconds(100)

    /// The running timers of the group's own store, by this node's clock.
    public var timers: TimerQueue { upkeep.queue }

    /// Returns the running timers of a carried shard, or with nil those of the own store.
    package func timers(of shard: ShardID?) -> TimerQueue {
        guard let shard else { return upkeep.queue }
        return keyspace.shards.slot(of: shard).map { carried[$0].upkeep.queue } ?? TimerQueue()
    }

    /// Returns how many milliseconds a timer has left at least, on whichever replica fires it.
    package func leastTimeLeft(on number: UInt64, in shard: ShardID? = nil, at now: Instant) -> Int64 {
        guard let shard else { return upkeep.leastTimeLeft(on: number, at: now, logAge: logAge) }
        guard let slot = keyspace.shards.slot(of: shard) else { return 0 }
        return carried[slot].upkeep.leastTimeLeft(on: number, at: now, logAge: logAge(ofSlot: slot))
    }

    /// Returns when the next replicated timer of any store expires.
    package mutating func nextExpiry(at now: Instant, wall: WallTime) -> Instant {
        var next: Instant = servesOwnStore ? upkeep.nextExpiry(at: now, wall: wall) : .never
        for slot in carried.indices where carried[slot].isActive {
            next = min(next, carried[slot].upkeep.nextExpiry(at: now, wall: wall))
        }
        return next
    }

    /// Keeps a grace period from beginning while the node accepts no renewals.
    package mutating func delayGrace(_ isDelayed: Bool) { delaysGrace = isDelayed }

    /// The milliseconds from the own store's latest timestamp to this node's wall clock.
    private var logAge: Int64 { wall.milliseconds - keyspace.lastTime.milliseconds }

    private func logAge(ofSlot slot: Int) -> Int64 {
        wall.milliseconds - keyspace.shards.all[slot].keyspace.lastTime.milliseconds
    }

    var hasTimers: Bool { upkeep.queue.count > 0 || carried.contains { $0.upkeep.queue.count > 0 } }
    var servesOwnStore: Bool { keyspace.shards.ownPhase == .active }

    /// Whether this node leads, has applied an entry of its term and is not transferring leadership, so that
    /// it may propose internal commands.
    var isActiveLeader: Bool {
        raft.role == .leader && keyspace.appliedTerm == raft.term && raft.transferTarget == nil
    }

    mutating func recordWallClock(_ wall: WallTime) {
        self.wall = wall
        if upkeep.restoredAge == nil { upkeep.restoredAge = max(0, logAge) }
    }

    /// Restarts all timers from a restored state.
    mutating func restartTimers(at now: Instant) {
        upkeep = StoreUpkeep(restoring: &keyspace, at: now)
        for slot in carried.indices { restartTimers(ofSlot: slot, at: now) }
    }

    mutating func restartTimers(ofSlot slot: Int, at now: Instant) {
        carried[slot].upkeep = StoreUpkeep(restoring: &keyspace.shards.all[slot].keyspace, at: now)
        markDue(slot)
    }

    /// Handles the events of the entry that the own store has just applied.
    mutating func handleStoreEvents(at now: Instant, into effects: inout [ReplicaEffect]) {
        for event in keyspace.takeNotifications() {
            if let effect = upkeep.handle(event, at: now, logAge: logAge) { effects.append(effect) }
        }
    }

    mutating func handleStoreEvents(ofSlot slot: Int, at now: Instant, into effects: inout [ReplicaEffect]) {
        for event in keyspace.shards.all[slot].keyspace.takeNotifications() {
            markDue(slot)
            guard let effect = carried[slot].upkeep.handle(event, at: now, logAge: logAge(ofSlot: slot))
            else {
                continue
            }
            effects.append(.inShard(carried[slot].id, effect))
        }
    }

    mutating func markDue(_ slot: Int) {
        carried[slot].due = .zero
        shardsDue = .zero
    }

    // MARK: Turns

    private mutating func makeTurn(at now: Instant) -> UpkeepTurn {
        UpkeepTurn(
            now: now, wall: wall, limits: limits, term: raft.term, leads: isActiveLeader,
            suspectsOutage: outages.suspectsOutage, delaysGrace: delaysGrace,
            appliedIndex: keyspace.appliedIndex, lastIndex: raft.lastIndex, queued: proposals.count)
    }

    /// Runs `body` for the own store, and queues what it proposes.
    private mutating func withOwnStore(
        at now: Instant, _ body: (inout StoreUpkeep, inout Keyspace, inout UpkeepTurn) -> Void
    ) {
        var turn: UpkeepTurn = makeTurn(at: now)
        if !servesOwnStore { turn.leads = false }
        body(&upkeep, &keyspace, &turn)
        for (command, isFirst) in turn.commands { propose(command, wall: wall, first: isFirst) }
    }

    private mutating func withShard(
        _ slot: Int, at now: Instant, _ body: (inout StoreUpkeep, inout Keyspace, inout UpkeepTurn) -> Void
    ) {
        var turn: UpkeepTurn = makeTurn(at: now)
        turn.leads = turn.leads && carried[slot].isActive
        if turn.leads { turn.term = keyspace.shards.all[slot].record.term(for: turn.term) }
        if carried[slot].upkeep.restoredAge == nil {
            carried[slot].upkeep.restoredAge = max(0, logAge(ofSlot: slot))
        }
        body(&carried[slot].upkeep, &keyspace.shards.all[slot].keyspace, &turn)
        for (command, isFirst) in turn.commands {
            propose(command, to: carried[slot].id, wall: wall, first: isFirst)
        }
    }

    /// Proposes what is due in each store.
    mutating func driveUpkeep(at now: Instant) {
        if raft.isReady, outages.recordContact(at: now, isQuiescent: raft.isQuiescent) { resetGrace() }
        if outages.suspectsOutage, isActiveLeader { grantGrace(at: now) }
        withOwnStore(at: now) { $0.drive(&$1, in: &$2) }
        guard !carried.isEmpty else { return }
        reviewShardsIfDue(at: now)
        guard shardsDue <= now else { return }
        for slot in carried.indices where carried[slot].due <= now {
            withShard(slot, at: now) { $0.drive(&$1, in: &$2) }
        }
    }

    /// Plans each store's next upkeep, after the turn's entries are applied.
    mutating func scheduleUpkeep(at now: Instant) {
        withOwnStore(at: now) { $0.schedule(&$1, in: &$2) }
        if outages.suspectsOutage, isActiveLeader, hasGrantedGrace(at: now) { upkeep.nextTimer = now }
        guard !carried.isEmpty else { return }
        reviewShardsIfDue(at: now)
        guard shardsDue <= now else { return }
        shardsDue = .never
        for slot in carried.indices {
            if carried[slot].due <= now {
                withShard(slot, at: now) { $0.schedule(&$1, in: &$2) }
                let isComplete: Bool = keyspace.shards.all[slot].keyspace.isHistoryComplete
                carried[slot].due = carried[slot].upkeep.deadline(isHistoryComplete: isComplete)
            }
            shardsDue = min(shardsDue, carried[slot].due)
        }
    }

    /// Makes all shards due at each interval, during an outage, and when the leadership has changed.
    private mutating func reviewShardsIfDue(at now: Instant) {
        let ledTerm: Term? = isActiveLeader ? raft.term : nil
        let hasChanged: Bool = exchange(&shardReview.ledTerm, with: ledTerm) != ledTerm
        guard hasChanged || ledTerm != nil && (shardReview.next <= now || outages.suspectsOutage) else {
            return
        }
        shardReview.next = now + Self.shardReviewInterval
        for slot in carried.indices { markDue(slot) }
    }

    // MARK: Grace period

    /// Restarts the next batch of each store's renewable timers, and ends the outage when all are applied.
    private mutating func grantGrace(at now: Instant) {
        var isGranted: Bool = !delaysGrace
        func grant(_ upkeep: inout StoreUpkeep, _ keyspace: inout Keyspace, _ turn: inout UpkeepTurn) {
            if turn.leads, !upkeep.grantGrace(to: &keyspace, in: &turn) { isGranted = false }
        }
        withOwnStore(at: now, grant)
        for slot in carried.indices { withShard(slot, at: now, grant) }
        guard isGranted else { return }
        resetGrace()
        outages.endSuspicion()
    }

    private mutating func hasGrantedGrace(at now: Instant) -> Bool {
        let turn: UpkeepTurn = makeTurn(at: now)
        return !delaysGrace && (!servesOwnStore || upkeep.hasGrantedGrace(in: turn))
            && carried.allSatisfy { !$0.isActive || $0.upkeep.hasGrantedGrace(in: turn) }
    }

    mutating func resetGrace() {
        upkeep.grace = nil
        for slot in carried.indices {
            carried[slot].upkeep.grace = nil
            markDue(slot)
        }
    }

    /// Proposes a command issued by the leader itself, before or after the other queued proposals.
    mutating func propose(
        _ command: CoordinationCommand, to shard: ShardID? = nil, wall: WallTime, first: Bool = false
    ) {
        var command = Command(requestID: .none, time: wall, operation: .coordinate(command))
        command.address = shard
        let proposal = QueuedProposal(
            requestID: .none, term: raft.term, origin: nil, payload: command.encode())
        proposals.insert(proposal, at: first ? 0 : proposals.count)
        batching.releaseWrites()
    }
}
