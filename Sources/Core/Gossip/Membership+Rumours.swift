internal import Primitives

/// Believing, doubting and objecting (SWIM, section 4.2).
extension Membership {
    /// Takes over what was said of a member, if it is news.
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

    /// Makes the rumour this node's own opinion and passes it on.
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

    /// A member was found unreachable, by this node or by another one.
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

    /// Another one says the same of a member that is suspect.
    private mutating func confirm(_ rumour: Rumour, at place: Int) {
        guard let suspicion = suspicions.firstIndex(where: { $0.member == rumour.member }) else { return }
        if suspicions[suspicion].confirm(by: rumour.source) { rumours.add(rumour) }
        members[place].confirmers = suspicions[suspicion].confirmers
    }

    /// Asks suspects whose time to object is nearly over. In a small cluster, or one that loses datagrams,
    /// they may not have heard of it.
    mutating func callSuspects(at now: Instant, into effects: inout [Effect]) {
        for place in suspicions.indices where suspicions[place].nextCall <= now {
            suspicions[place].noteCall(at: now)
            counters.lastCalls += 1
            send(.ping(nextSequence()), to: suspicions[place].member, at: now, into: &effects)
        }
    }

    /// Those whose time to object is over are dead.
    mutating func endSuspicions(at now: Instant, into effects: inout [Effect]) {
        for suspicion in suspicions where suspicion.deadline <= now {
            guard let place = place(of: suspicion.member) else { continue }
            let rumour = Rumour(
                member: suspicion.member, state: .dead, incarnation: members[place].incarnation, source: own)
            adopt(
                rumour, at: place, cause: .suspicionExpired(by: suspicion.confirmers), now, into: &effects)
        }
    }

    /// Something was said of this node itself. If it is wrong, a greater incarnation says so.
    private mutating func object(to rumour: Rumour, at now: Instant, into effects: inout [Effect]) {
        guard rumour.overrides(isLeaving ? .left : .alive, incarnation) else { return }
        if isPlanted(.nobodyObjects) { return }
        // The number of an earlier process may be the greater one if the clock was set back.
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
