internal import Primitives

/// Gossip updates, suspicion and refutation (SWIM, section 4.2).
extension Membership {
    /// Applies an update about a member if it takes precedence over the current view.
    mutating func handle(
        _ update: GossipUpdate, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        if update.member == localID {
            respond(to: update, at: now, into: &effects)
            return
        }
        guard let index = index(of: update.member) else {
            counters.unknownMembers += 1
            return
        }
        let member = members[index]
        guard update.overrides(member.state, member.incarnation) else {
            if update.state == .suspect, member.state == .suspect, update.incarnation == member.incarnation {
                confirm(update, at: index)
            }
            return
        }
        if update.state == .suspect {
            suspect(update, cause: .gossip(from: peer, source: update.source), at: now, into: &effects)
        } else {
            adopt(update, at: index, cause: cause(of: update, from: peer, after: member), now, into: &effects)
        }
    }

    private func cause(of update: GossipUpdate, from peer: NodeID, after member: Member) -> TransitionCause {
        guard update.state == .alive else {
            return update.state == .left && update.source == peer && update.member == peer
                ? .selfReported : .gossip(from: peer, source: update.source)
        }
        return update.incarnation.process > member.incarnation.process
            ? .restarted(from: peer) : .refuted(from: peer)
    }

    /// Applies the update to this node's view and queues it for gossip.
    private mutating func adopt(
        _ update: GossipUpdate, at index: Int, cause: TransitionCause, _ now: Instant,
        into effects: inout [Effect]
    ) {
        let before = members[index]
        members[index].incarnation = update.incarnation
        members[index].state = update.state
        updates.add(update)
        if update.state != .suspect { suspicions.removeAll { $0.member == update.member } }
        if update.state == .alive || update.state == .left { members[index].confirmers = [] }
        if update.state == .alive, update.incarnation.process == before.incarnation.process {
            if before.state == .suspect { counters.suspicionsRefuted += 1 }
            if before.state == .dead { counters.deathsRefuted += 1 }
        }
        let isNewProcess = before.incarnation.process != update.incarnation.process
        // A probe that the previous process did not answer is no evidence against the new one.
        if isNewProcess, probe?.target == update.member {
            if before.incarnation.process == 0 { probe?.precedesFirstContact = true } else { probe = nil }
        }
        guard before.state != update.state || isNewProcess else { return }
        members[index].since = now
        if update.state == .dead { counters.deaths += 1 }
        effects.append(
            .transition(
                MemberTransition(
                    member: update.member, from: before.state, to: update.state,
                    incarnation: update.incarnation,
                    cause: cause, at: now,
                    isFirstContact: isNewProcess && before.incarnation.process == 0)))
    }

    /// Handles a report, from this node or a peer, that a member is unreachable.
    mutating func suspect(
        _ update: GossipUpdate, cause: TransitionCause, at now: Instant, into effects: inout [Effect]
    ) {
        guard let index = index(of: update.member) else { return }
        guard update.overrides(members[index].state, members[index].incarnation) else {
            confirm(update, at: index)
            return
        }
        counters.suspicions += 1
        suspicions.removeAll { $0.member == update.member }
        suspicions.append(
            Suspicion(
                of: update.member, by: update.source, members: members.count + 1, options: options, at: now))
        members[index].confirmers = [update.source]
        adopt(update, at: index, cause: cause, now, into: &effects)
    }

    /// Records another node's confirmation of an existing suspicion.
    private mutating func confirm(_ update: GossipUpdate, at index: Int) {
        guard let suspicion = suspicions.firstIndex(where: { $0.member == update.member }) else { return }
        if suspicions[suspicion].confirm(by: update.source) { updates.add(update) }
        members[index].confirmers = suspicions[suspicion].confirmers
    }

    /// Pings each suspected member shortly before it would be declared dead. In a small or lossy cluster,
    /// gossip may not have informed the member that it is suspected.
    mutating func pingSuspects(at now: Instant, into effects: inout [Effect]) {
        for index in suspicions.indices where suspicions[index].nextPing <= now {
            suspicions[index].recordPing(at: now)
            counters.finalPings += 1
            send(.ping(nextSequence()), to: suspicions[index].member, at: now, into: &effects)
        }
    }

    /// Declares members dead whose suspicion has timed out.
    mutating func expireSuspicions(at now: Instant, into effects: inout [Effect]) {
        for suspicion in suspicions where suspicion.deadline <= now {
            guard let index = index(of: suspicion.member) else { continue }
            let update = GossipUpdate(
                member: suspicion.member, state: .dead, incarnation: members[index].incarnation,
                source: localID)
            adopt(
                update, at: index, cause: .suspicionExpired(by: suspicion.confirmers), now, into: &effects)
        }
    }

    /// Handles an update about this node itself, and refutes it with a higher incarnation if it is wrong.
    private mutating func respond(to update: GossipUpdate, at now: Instant, into effects: inout [Effect]) {
        guard update.overrides(isLeaving ? .left : .alive, incarnation) else { return }
        if isPlanted(.nobodyObjects) { return }
        // Take the process number from the update, so that the refutation overrides it. If the wall clock was
        // set back, an earlier run of this node may have used a higher number than the current run.
        incarnation = Incarnation(
            process: update.incarnation.process, refutation: update.incarnation.refutation + 1)
        updates.add(localUpdate)
        guard update.state != .alive, !isLeaving else { return }
        counters.selfRefutations += 1
        health.adjust(1)
        effects.append(
            .transition(
                MemberTransition(
                    member: localID, from: update.state, to: .alive, incarnation: incarnation,
                    cause: .selfRefuted(to: update.state, source: update.source), at: now)))
    }
}
