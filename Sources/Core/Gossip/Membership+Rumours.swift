internal import Primitives

/// Gossip updates, suspicion and refutation (SWIM, section 4.2).
extension Membership {
    /// Applies an update about a member if it takes precedence over the current view.
    mutating func take(_ rumour: Rumour, from peer: NodeID, at now: Instant, into effects: inout [Effect]) {
        if rumour.member == own {
            object(to: rumour, at: now, into: &effects)
            return
        }
        guard let place = place(of: rumour.member) else {
            counters.unknownMembers += 1
            return
        }
        let member = members[place]
        guard rumour.overrides(member.state, member.incarnation) else {
            if rumour.state == .suspect, member.state == .suspect, rumour.incarnation == member.incarnation {
                confirm(rumour, at: place)
            }
            return
        }
        if rumour.state == .suspect {
            suspect(rumour, cause: .rumour(from: peer, source: rumour.source), at: now, into: &effects)
        } else {
            adopt(rumour, at: place, cause: cause(of: rumour, from: peer, after: member), now, into: &effects)
        }
    }

    private func cause(of rumour: Rumour, from peer: NodeID, after member: Member) -> TransitionCause {
        guard rumour.state == .alive else {
            return rumour.state == .left && rumour.source == peer && rumour.member == peer
                ? .ownWord : .rumour(from: peer, source: rumour.source)
        }
        return rumour.incarnation.process > member.incarnation.process
            ? .restarted(from: peer) : .refuted(from: peer)
    }

    /// Applies the update to this node's view and queues it for gossip.
    private mutating func adopt(
        _ rumour: Rumour, at place: Int, cause: TransitionCause, _ now: Instant, into effects: inout [Effect]
    ) {
        let before = members[place]
        members[place].incarnation = rumour.incarnation
        members[place].state = rumour.state
        rumours.add(rumour)
        if rumour.state != .suspect { suspicions.removeAll { $0.member == rumour.member } }
        if rumour.state == .alive || rumour.state == .left { members[place].confirmers = [] }
        if rumour.state == .alive, rumour.incarnation.process == before.incarnation.process {
            if before.state == .suspect { counters.suspicionsRefuted += 1 }
            if before.state == .dead { counters.deathsRefuted += 1 }
        }
        let isNewProcess = before.incarnation.process != rumour.incarnation.process
        guard before.state != rumour.state || isNewProcess else { return }
        members[place].since = now
        if rumour.state == .dead { counters.deaths += 1 }
        effects.append(
            .transition(
                MemberTransition(
                    member: rumour.member, from: before.state, to: rumour.state,
                    incarnation: rumour.incarnation,
                    cause: cause, at: now)))
    }

    /// Handles a report, from this node or a peer, that a member is unreachable.
    mutating func suspect(
        _ rumour: Rumour, cause: TransitionCause, at now: Instant, into effects: inout [Effect]
    ) {
        guard let place = place(of: rumour.member) else { return }
        guard rumour.overrides(members[place].state, members[place].incarnation) else {
            confirm(rumour, at: place)
            return
        }
        counters.suspicions += 1
        suspicions.removeAll { $0.member == rumour.member }
        suspicions.append(
            Suspicion(
                of: rumour.member, by: rumour.source, members: members.count + 1, options: options, at: now))
        members[place].confirmers = [rumour.source]
        adopt(rumour, at: place, cause: cause, now, into: &effects)
    }

    /// Records another node's confirmation of an existing suspicion.
    private mutating func confirm(_ rumour: Rumour, at place: Int) {
        guard let suspicion = suspicions.firstIndex(where: { $0.member == rumour.member }) else { return }
        if suspicions[suspicion].confirm(by: rumour.source) { rumours.add(rumour) }
        members[place].confirmers = suspicions[suspicion].confirmers
    }

    /// Pings suspects whose suspicion is about to time out. In a small or lossy cluster they may not have
    /// learned of it.
    mutating func callSuspects(at now: Instant, into effects: inout [Effect]) {
        for place in suspicions.indices where suspicions[place].nextCall <= now {
            suspicions[place].noteCall(at: now)
            counters.lastCalls += 1
            send(.ping(nextSequence()), to: suspicions[place].member, at: now, into: &effects)
        }
    }

    /// Declares members dead whose suspicion has timed out.
    mutating func endSuspicions(at now: Instant, into effects: inout [Effect]) {
        for suspicion in suspicions where suspicion.deadline <= now {
            guard let place = place(of: suspicion.member) else { continue }
            let rumour = Rumour(
                member: suspicion.member, state: .dead, incarnation: members[place].incarnation, source: own)
            adopt(
                rumour, at: place, cause: .suspicionExpired(by: suspicion.confirmers), now, into: &effects)
        }
    }

    /// Handles an update about this node itself, and refutes it with a higher incarnation if it is wrong.
    private mutating func object(to rumour: Rumour, at now: Instant, into effects: inout [Effect]) {
        guard rumour.overrides(isLeaving ? .left : .alive, incarnation) else { return }
        if isPlanted(.nobodyObjects) { return }
        // An earlier process may have a higher number if the clock was set back.
        incarnation = Incarnation(
            process: rumour.incarnation.process, refutation: rumour.incarnation.refutation + 1)
        rumours.add(ownRumour)
        guard rumour.state != .alive, !isLeaving else { return }
        counters.objections += 1
        health.note(1)
        effects.append(
            .transition(
                MemberTransition(
                    member: own, from: rumour.state, to: .alive, incarnation: incarnation,
                    cause: .objected(to: rumour.state, source: rumour.source), at: now)))
    }
}
