internal import Primitives

/// Probes one member per protocol period, first directly and then indirectly through other members, called
/// helpers (SWIM, sections 3.1 and 4.3).
extension Membership {
    /// Advances the current probe, and starts the next one when the period ends.
    mutating func advanceProbe(at now: Instant, into effects: inout [Effect]) {
        if let probe, !probe.hasSentPingRequests, !probe.isAcked, probe.timeout <= now, now < nextPeriod {
            if isPlanted(.noHelpers) { return }
            requestIndirectProbes(at: now, into: &effects)
        }
        guard nextPeriod <= now else { return }
        finishProbe(at: now, into: &effects)
        startProbe(at: now, into: &effects)
    }

    private mutating func startProbe(at now: Instant, into effects: inout [Effect]) {
        periods += 1
        nextPeriod = now + options.period * health.multiplier
        finishDeadProbe()
        if options.deadProbeEvery > 0, periods % UInt64(options.deadProbeEvery) == 0 {
            probeDead(at: now, into: &effects)
        }
        guard let target = nextTarget() else { return }
        let number = nextSequence()
        probe = Probe(
            target: target, sequence: number, sent: now,
            timeout: now + min(options.probeTimeout, options.period) * health.multiplier, end: nextPeriod)
        counters.probes += 1
        send(.ping(number), to: target, at: now, into: &effects)
    }

    /// Pings a dead member, which may have restarted or become reachable again. The ping carries the update
    /// that declares the member dead, so that the member can refute it.
    private mutating func probeDead(at now: Instant, into effects: inout [Effect]) {
        let dead = members.filter { $0.state == .dead }.map(\.id)
        guard !dead.isEmpty else { return }
        let target = dead[Int(random.next(below: UInt64(dead.count)))]
        let number = nextSequence()
        deadProbe = (number, target)
        counters.deadProbes += 1
        send(.ping(number), to: target, at: now, into: &effects)
    }

    /// Ends an unanswered probe of a dead member. Only the member's recorded reachability is updated.
    private mutating func finishDeadProbe() {
        guard let target = deadProbe?.target, let index = index(of: target) else { return }
        deadProbe = nil
        members[index].missed = (members[index].missed ?? 0) + 1
        members[index].reachedIndirectly = false
    }

    /// Returns the next probe target. Each round visits all members in a new random order.
    private mutating func nextTarget() -> NodeID? {
        if let target = retryTarget {
            retryTarget = nil
            if let index = index(of: target), members[index].state <= .suspect { return target }
        }
        for _ in 0..<2 {
            while let target = round.popLast() {
                if let index = index(of: target), members[index].state <= .suspect { return target }
            }
            round = members.filter { $0.state <= .suspect }.map(\.id)
            for last in stride(from: round.count - 1, to: 0, by: -1) {
                round.swapAt(last, Int(random.next(below: UInt64(last + 1))))
            }
        }
        return nil
    }

    mutating func nextSequence() -> UInt32 {
        sequence &+= 1
        return sequence
    }

    private mutating func requestIndirectProbes(at now: Instant, into effects: inout [Effect]) {
        guard let target = probe?.target, let number = probe?.sequence else { return }
        let helpers = choose(options.helpers, except: target)
        probe?.hasSentPingRequests = true
        probe?.helpers = helpers
        counters.indirectProbes += UInt64(helpers.count)
        for helper in helpers { send(.pingRequest(number, target), to: helper, at: now, into: &effects) }
    }

    /// Evaluates the probe whose period has ended.
    private mutating func finishProbe(at now: Instant, into effects: inout [Effect]) {
        guard let probe else { return }
        self.probe = nil
        guard let index = index(of: probe.target) else { return }
        if probe.isAcked {
            health.adjust(-1)
            return
        }
        let missed = (members[index].missed ?? 0) + 1
        members[index].missed = missed
        if missed == 1 { members[index].missedSince = probe.sent }
        members[index].reachedIndirectly = probe.isAckedIndirectly
        if probe.isAckedIndirectly {
            health.adjust(-1)
            // One missed direct ack may be just a lost datagram. Probe the same member again in the next
            // period to find out whether the direct link is broken.
            if missed == 1 { retryTarget = probe.target }
            return
        }
        if probe.precedesFirstContact {
            retryTarget = probe.target
            return
        }
        counters.failedProbes += 1
        // Helpers send a nack if they can't reach the target either. Each missing nack suggests that this
        // node itself is losing messages, so worsen its own health score.
        health.adjust(probe.helpers.isEmpty ? 1 : probe.helpers.count - probe.nacks.count)
        guard members[index].state <= .suspect else { return }
        let update = GossipUpdate(
            member: probe.target, state: .suspect, incarnation: members[index].incarnation, source: localID)
        suspect(
            update,
            cause: .probeFailed(sequence: probe.sequence, helpers: probe.helpers, nacks: probe.nacks.count),
            at: now, into: &effects)
    }

    // MARK: Messages

    mutating func act(
        on message: MembershipMessage, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        switch message.body {
        case .gossip: return
        case .ping(let number):
            counters.pings += 1
            send(.ack(number, localID), to: peer, at: now, into: &effects)
        case .pingRequest(let number, let target):
            handlePingRequest(peer, number, target, at: now, into: &effects)
        case .ack(let number, let target):
            handleAck(number, target, from: peer, at: now, into: &effects)
        case .nack(let number, let target):
            counters.nacks += 1
            if probe?.sequence == number, probe?.target == target, probe?.helpers.contains(peer) == true {
                probe?.nacks.insert(peer)
            }
        }
    }

    private mutating func handleAck(
        _ number: UInt32, _ target: NodeID, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        if let index = indirectProbes.firstIndex(where: { $0.sequence == number && $0.target == peer }),
            target == peer
        {
            let help = indirectProbes.remove(at: index)
            send(.ack(help.requesterSequence, help.target), to: help.requester, at: now, into: &effects)
            return
        }
        if let deadProbe, deadProbe.sequence == number, deadProbe.target == peer {
            self.deadProbe = nil
            if let index = index(of: target) { members[index].missed = 0 }
            return
        }
        guard let probe, probe.sequence == number, probe.target == target, let index = index(of: target)
        else {
            counters.lateAcks += 1
            return
        }
        if peer == target {
            guard !probe.isAcked else { return }
            self.probe?.isAcked = true
            counters.acks += 1
            let roundTrip = now - probe.sent
            members[index].roundTrip = roundTrip
            let smoothed = members[index].smoothed ?? roundTrip
            members[index].smoothed = smoothed + (roundTrip - smoothed) * 0.125
            members[index].missed = 0
        } else if probe.helpers.contains(peer) {
            if !probe.isAckedIndirectly { counters.indirectAcks += 1 }
            self.probe?.isAckedIndirectly = true
            members[index].lastIndirectAck = now
        } else {
            counters.lateAcks += 1
        }
    }

    // MARK: Indirect probes for peers

    private mutating func handlePingRequest(
        _ requester: NodeID, _ number: UInt32, _ target: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard target != localID else {
            send(.ack(number, localID), to: requester, at: now, into: &effects)
            return
        }
        guard index(of: target) != nil else {
            counters.unknownMembers += 1
            return
        }
        guard indirectProbes.count < MembershipOptions.maxIndirectProbes else {
            counters.pingRequestsRejected += 1
            return
        }
        counters.pingRequestsServed += 1
        let localSequence = nextSequence()
        // Estimate how much of the requester's probe period remains. The nack must reach the requester before
        // that period ends.
        let remaining = options.period - min(options.probeTimeout, options.period)
        indirectProbes.append(
            IndirectProbe(
                sequence: localSequence, target: target, requester: requester, requesterSequence: number,
                nackAt: now + remaining * 0.8,
                end: now + options.period * 2))
        send(.ping(localSequence), to: target, at: now, into: &effects)
    }

    /// Sends the nacks that are due, and removes expired indirect probes.
    mutating func advanceIndirectProbes(at now: Instant, into effects: inout [Effect]) {
        for index in indirectProbes.indices
        where !indirectProbes[index].hasNacked && indirectProbes[index].nackAt <= now {
            indirectProbes[index].hasNacked = true
            let help = indirectProbes[index]
            send(.nack(help.requesterSequence, help.target), to: help.requester, at: now, into: &effects)
        }
        indirectProbes.removeAll { $0.end <= now }
    }
}
