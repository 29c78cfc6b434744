package import Primitives

// Stores and updates barriers. Each party has one row, so an operation on a whole generation (round of
// arrivals) is bounded by the barrier's number of parties.

extension RowKey {
    static func members(_ barrier: String, _ generation: UInt64) -> RowKey {
        RowKey(.barrierMember, barrier, generation)
    }

    static func member(_ barrier: String, _ generation: UInt64, _ name: String) -> RowKey {
        RowKey(bytes: members(barrier, generation).bytes + Array(name.utf8))
    }

    /// The barrier, generation and member name encoded in a member's row key.
    fileprivate var barrierMember: (barrier: String, generation: UInt64, member: String) {
        let rest = bytes.dropFirst()
        let name = rest.prefix { $0 != 0 }
        let number = rest.dropFirst(name.count + 1)
        let generation = number.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return (
            String(decoding: name, as: UTF8.self), generation,
            String(decoding: number.dropFirst(8), as: UTF8.self)
        )
    }
}

extension Coordination {
    func barrier(_ name: String) -> Barrier? { value(RowKey(.barrier, name)) }

    private mutating func set(_ barrier: Barrier) { set(RowKey(.barrier, barrier.name), barrier) }

    /// Stores a barrier after use and restarts its time to live.
    mutating func touch(_ barrier: inout Barrier) {
        disarm(barrier.timer)
        let time = barrier.settings.timeToLive
        barrier.timer = time > 0 ? arm(.barrier(.expire(barrier: barrier.name)), milliseconds: time) : 0
        set(barrier)
    }

    func members(of name: String, _ generation: UInt64) -> [BarrierMember] {
        var members: [BarrierMember] = []
        forEach(.members(name, generation)) { _, value in
            members.append(Self.decode(value))
            return true
        }
        return members
    }

    private func member(_ name: String, of barrier: Barrier, _ generation: UInt64) -> BarrierMember? {
        guard generation > 0 else { return nil }
        return value(.member(barrier.name, generation, name))
    }

    private mutating func set(_ member: BarrierMember, of barrier: Barrier, _ generation: UInt64) {
        set(.member(barrier.name, generation, member.name), member)
    }

    // MARK: - Waiting

    /// Makes request `id` wait at the barrier for this member. If the member already has a waiting request,
    /// that request completes with `outcome`.
    private mutating func wait(
        _ member: inout BarrierMember, of barrier: Barrier, _ generation: UInt64, id: RequestID,
        milliseconds: Int64, instead outcome: BarrierOutcome
    ) {
        if member.request == id { disarm(member.timer) } else { settle(&member, outcome) }
        let key = RowKey.member(barrier.name, generation, member.name)
        member.request = id
        trackRequest(id, in: key)
        let target = BarrierTimer.wait(barrier: barrier.name, generation: generation, member: member.name)
        member.timer = arm(.barrier(target), milliseconds: milliseconds)
    }

    /// Completes the member's waiting request, if any.
    private mutating func settle(_ member: inout BarrierMember, _ outcome: BarrierOutcome) {
        guard let request = stopWaiting(&member) else { return }
        notifications.append(.settled(request, .done(AnyResult(outcome))))
    }

    /// Stops the member's timers, and returns its waiting request.
    private mutating func stopWaiting(_ member: inout BarrierMember) -> RequestID? {
        disarm(member.timer)
        member.timer = 0
        guard let request = member.request.take() else { return nil }
        untrackRequest(request)
        detachWaiter(request)
        return request
    }

    /// Removes a member from a barrier. The member's waiting request, if any, must already have been
    /// completed.
    private mutating func remove(_ member: BarrierMember, of barrier: Barrier, _ generation: UInt64) {
        let key = RowKey.member(barrier.name, generation, member.name)
        if let lease = member.lease { detachHold(key, of: lease) }
        remove(key)
    }

    // MARK: - Arriving

    mutating func arrive(
        _ barrier: inout Barrier, _ arrival: Arrival, id: RequestID, at time: WallTime
    ) throws(Rejection) -> BarrierOutcome {
        let old = member(arrival.member, of: barrier, barrier.released)
        if let requested = arrival.generation, requested != barrier.generation {
            guard requested == barrier.released, let old else {
                throw .barrier(.generationMismatch(barrier.name, current: barrier.generation))
            }
            return notifyReleased(old, of: barrier)
        }
        if let old, !old.isNotified, arrival.generation == nil { return notifyReleased(old, of: barrier) }
        if let cause = barrier.broken {
            throw .barrier(
                .broken(BarrierBreak(barrier: barrier.name, generation: barrier.generation, cause: cause)))
        }
        if barrier.isOpen {
            return .released(
                generation: barrier.released, index: old?.index, parties: barrier.releasedParties)
        }
        // A party that arrives again has implicitly left the barrier's previous generation (round).
        if let old { markLeft(old, of: &barrier) }
        let generation = barrier.generation
        withdrawExpired(from: &barrier, before: arrival.member, at: time)
        var member: BarrierMember
        if let found = self.member(arrival.member, of: barrier, generation) {
            member = found
            if isPlanted(.partyCountsTwice) { barrier.arrived += 1 }
            if member.lease != arrival.lease, let lease = member.lease {
                detachHold(.member(barrier.name, generation, member.name), of: lease)
            }
        } else {
            member = BarrierMember { ($0.name, $0.since) = (arrival.member, time) }
            member.order = nextNumber()
            barrier.arrived += 1
        }
        member.lease = arrival.lease
        if let lease = arrival.lease {
            attachHold(.member(barrier.name, generation, member.name), under: lease)
        }
        let parties = barrier.settings.parties
        if barrier.arrived == parties {
            member.isNotified = true
            set(member, of: barrier, generation)
            let index = release(&barrier, for: member.name)
            return .released(generation: generation, index: index, parties: parties)
        }
        let now = BarrierOutcome.arrived(generation: generation, arrived: barrier.arrived, parties: parties)
        if arrival.wait > 0 {
            wait(&member, of: barrier, generation, id: id, milliseconds: arrival.wait, instead: now)
        } else {
            settle(&member, now)
        }
        if rules.expiresWaiters { limitArrival(of: &member, at: barrier, time) }
        set(member, of: barrier, generation)
        guard arrival.wait > 0 else { return now }
        return .waiting(generation: generation, arrived: barrier.arrived, parties: parties)
    }

    /// Returns the `released` outcome for a member of the last released generation, and marks the member as
    /// notified.
    private mutating func notifyReleased(_ member: BarrierMember, of barrier: Barrier) -> BarrierOutcome {
        if !member.isNotified {
            var notified = member
            notified.isNotified = true
            set(notified, of: barrier, barrier.released)
        }
        return .released(
            generation: barrier.released, index: member.index, parties: barrier.releasedParties)
    }

    /// Releases all waiters once every party has arrived. Returns the arrival position of the member called
    /// `name`.
    private mutating func release(_ barrier: inout Barrier, for name: String) -> Int {
        removeReleased(&barrier, .overtaken)
        let generation = barrier.generation
        var found = 0
        let members = members(of: barrier.name, generation).sorted { $0.order < $1.order }
        for (position, member) in members.enumerated() {
            var member = member
            member.index = position + 1
            if member.name == name { found = member.index }
            if member.isWaiting { member.isNotified = true }
            settle(
                &member,
                .released(generation: generation, index: member.index, parties: barrier.settings.parties))
            set(member, of: barrier, generation)
        }
        (barrier.released, barrier.releasedParties, barrier.left) = (generation, members.count, 0)
        if !barrier.settings.isOnce, generation < .max {
            barrier.generation += 1
            barrier.arrived = 0
        }
        return found
    }

    // MARK: - Withdrawing

    /// Makes a new arrival expire, unless its client stays connected or it has a lease and does not wait.
    private mutating func limitArrival(of member: inout BarrierMember, at barrier: Barrier, _ time: WallTime)
    {
        if let request = member.request {
            return startLease(ofWaiter: request, timeToLive: WaiterLease.arrivalLifetime, at: time)
        }
        guard member.lease == nil else { return }
        let target: BarrierTimer = .wait(
            barrier: barrier.name, generation: barrier.generation, member: member.name)
        member.since = time
        member.timer = arm(.barrier(target), milliseconds: WaiterLease.arrivalLifetime)
    }

    /// Makes the arrivals of earlier format levels expire.
    mutating func limitAllArrivals(at time: WallTime) {
        for row in keys(RowKey(.barrierMember)) {
            let (name, generation, _) = row.barrierMember
            guard let barrier = barrier(name), generation != barrier.released,
                var member: BarrierMember = value(row)
            else { continue }
            limitArrival(of: &member, at: barrier, time)
            set(row, member)
        }
    }

    /// Returns when an arrival stops counting; nil if it lasts as long as the party's own lease.
    package func expiry(of member: BarrierMember) -> WallTime? {
        if let request = member.request { return lease(ofWaiter: request)?.expiresAt }
        guard member.timer != 0 else { return nil }
        return WallTime(milliseconds: member.since.milliseconds + WaiterLease.arrivalLifetime)
    }

    /// Withdraws the arrivals whose timers are late, if the barrier would otherwise open with `name`.
    private mutating func withdrawExpired(from barrier: inout Barrier, before name: String, at time: WallTime)
    {
        guard barrier.arrived + 1 == barrier.settings.parties,
            member(name, of: barrier, barrier.generation) == nil
        else { return }
        for member in members(of: barrier.name, barrier.generation).sorted(by: { $0.order < $1.order }) {
            if let end = expiry(of: member), end <= time { withdraw(member, from: &barrier) }
        }
    }

    @discardableResult
    private mutating func withdraw(_ member: BarrierMember, from barrier: inout Barrier) -> BarrierOutcome {
        var member: BarrierMember = member
        barrier.arrived -= 1
        let outcome: BarrierOutcome = .withdrawn(
            generation: barrier.generation, arrived: barrier.arrived, parties: barrier.settings.parties)
        settle(&member, outcome)
        remove(member, of: barrier, barrier.generation)
        return outcome
    }

    /// Withdraws the arrival in `row`, whose generation has not been released.
    mutating func withdrawArrival(_ row: RowKey) {
        guard var barrier = barrier(row.barrierMember.barrier), let member: BarrierMember = value(row) else {
            return
        }
        withdraw(member, from: &barrier)
        set(barrier)
    }

    // MARK: - Leaving

    mutating func leave(
        _ barrier: inout Barrier, member name: String, wait: Int64, id: RequestID
    ) throws(Rejection) -> BarrierOutcome {
        let current = barrier.generation
        if !barrier.isOpen, let member = member(name, of: barrier, current) {
            return withdraw(member, from: &barrier)
        }
        let generation = barrier.released
        guard let member = member(name, of: barrier, generation) else {
            if let cause = barrier.broken {
                throw .barrier(
                    .broken(BarrierBreak(barrier: barrier.name, generation: current, cause: cause)))
            }
            throw .barrier(.notArrived(barrier.name, member: name))
        }
        markLeft(member, of: &barrier)
        let now = BarrierOutcome.left(
            generation: generation, left: barrier.left, parties: barrier.releasedParties)
        guard var member = self.member(name, of: barrier, generation) else { return now }
        guard wait > 0, barrier.left < barrier.releasedParties else {
            settle(&member, now)
            set(member, of: barrier, generation)
            return now
        }
        self.wait(&member, of: barrier, generation, id: id, milliseconds: wait, instead: now)
        set(member, of: barrier, generation)
        return .leaving(generation: generation, left: barrier.left, parties: barrier.releasedParties)
    }

    /// Records that a member of the last released generation has left the barrier. When the last member
    /// leaves, the requests that wait for everyone to leave complete.
    private mutating func markLeft(_ member: BarrierMember, of barrier: inout Barrier) {
        guard !member.hasLeft else { return }
        var member = member
        let generation = barrier.released
        (member.hasLeft, member.isNotified) = (true, true)
        if let lease = member.lease { detachHold(.member(barrier.name, generation, member.name), of: lease) }
        member.lease = nil
        set(member, of: barrier, generation)
        barrier.left += 1
        guard barrier.left == barrier.releasedParties else { return }
        for member in members(of: barrier.name, generation) where member.isWaiting {
            var member = member
            settle(
                &member, .left(generation: generation, left: barrier.left, parties: barrier.releasedParties))
            set(member, of: barrier, generation)
        }
    }

    // MARK: - Removal

    /// Removes the members of the last released generation.
    private mutating func removeReleased(_ barrier: inout Barrier, _ cause: BarrierBreak.Cause) {
        guard barrier.released > 0 else { return }
        removeMembers(of: barrier, barrier.released, cause)
        (barrier.released, barrier.releasedParties, barrier.left) = (0, 0, 0)
    }

    private mutating func removeMembers(
        of barrier: Barrier, _ generation: UInt64, _ cause: BarrierBreak.Cause
    ) {
        let broken = BarrierBreak(barrier: barrier.name, generation: generation, cause: cause)
        for member in members(of: barrier.name, generation) {
            var member = member
            if isPlanted(.breakTellsNobody) {
                disarm(member.timer)
                remove(member, of: barrier, generation)
                continue
            }
            settle(&member, .broken(broken))
            remove(member, of: barrier, generation)
        }
    }

    /// Removes the members of all generations. The caller must then store the updated barrier.
    mutating func removeAllMembers(_ barrier: inout Barrier, _ cause: BarrierBreak.Cause) {
        removeMembers(of: barrier, barrier.generation, cause)
        removeReleased(&barrier, cause)
        barrier.arrived = 0
    }

    mutating func delete(_ barrier: Barrier) {
        var barrier = barrier
        removeAllMembers(&barrier, .deleted)
        disarm(barrier.timer)
        remove(RowKey(.barrier, barrier.name))
    }

    // MARK: - Abandoned requests, expired leases and timers

    /// Handles a client that gave up waiting at a barrier: withdraws its arrival, unless all parties have
    /// already arrived.
    mutating func abandonBarrier(_ row: RowKey) -> Bool {
        let (name, generation, member) = row.barrierMember
        guard var barrier = barrier(name), var found = self.member(member, of: barrier, generation),
            found.isWaiting
        else { return false }
        _ = stopWaiting(&found)
        if generation == barrier.released {
            set(found, of: barrier, generation)
        } else {
            barrier.arrived -= 1
            remove(found, of: barrier, generation)
            set(barrier)
        }
        return true
    }

    /// Handles the expiry or revocation of a barrier member's lease. The member has already been detached
    /// from the lease.
    mutating func endBarrierHold(_ row: RowKey) {
        let (name, generation, member) = row.barrierMember
        guard var barrier = barrier(name), var found = self.member(member, of: barrier, generation) else {
            return
        }
        found.lease = nil
        if generation == barrier.released {
            markLeft(found, of: &barrier)
        } else {
            set(found, of: barrier, generation)
            if isPlanted(.deadPartyCounts) { return }
            let cause = BarrierBreak.Cause.leaseEnded(member: member)
            removeMembers(of: barrier, generation, cause)
            (barrier.arrived, barrier.broken) = (0, cause)
        }
        set(barrier)
    }

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: BarrierTimer) {
        switch timer {
        case .wait(let name, let generation, let member):
            guard let barrier = barrier(name), var found = self.member(member, of: barrier, generation) else {
                return
            }
            if generation != barrier.released, rules.expiresWaiters {
                return withdrawArrival(.member(name, generation, member))
            }
            let outcome: BarrierOutcome =
                generation == barrier.released
                ? .left(generation: generation, left: barrier.left, parties: barrier.releasedParties)
                : .arrived(
                    generation: generation, arrived: barrier.arrived, parties: barrier.settings.parties)
            settle(&found, outcome)
            set(found, of: barrier, generation)
        case .expire(let name):
            if let barrier = barrier(name) { delete(barrier) }
        }
    }
}
