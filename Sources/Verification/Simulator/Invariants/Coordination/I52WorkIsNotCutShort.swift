import Consensus
import NodeCore
import Primitives
import Store

/// No claim of a task or of a part of a job is over before its timeout has passed in true time since it was
/// given or its holder last showed a sign of life; no task is handed out before its delay, or the pause after
/// a failed attempt, is over; no member of a group is put out before its time to live is over, or the time
/// that it has to give partitions up; no logged message goes before its time, whatever becomes of wall clocks
/// (``Lasting``). That a claim may end with the lease of its worker, and when that may be, is the affair of
/// I37. Bugs Q1, Q3.
final class WorkIsNotCutShort: LastingInvariant {
    static let name = "I52"
    static let promise =
        "No claim or delay of work, no membership of a group and no logged message ends before its time, by "
        + "any clock that is at most 5 % fast."

    private struct Claim {
        var time: Lasting
        /// That of its worker, if it was registered.
        var lease: String?
    }

    private struct Member {
        var time: Lasting
        /// Since when it has something to give up.
        var revocation: Lasting?
    }

    /// By their tokens.
    private var claims: [UInt64: Claim] = [:]
    /// Those of parts, likewise.
    private var parts: [UInt64: Lasting] = [:]
    /// By their names.
    private var members: [String: Member] = [:]
    private var delays: [TaskID: Lasting] = [:]
    /// By their numbers.
    private var messages: [UInt64: Lasting] = [:]

    func look(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: Moment
    ) throws(Violation) {
        switch (ghost.command.operation, applied.ownOutcome) {
        case (.coordinate(.act(let action)), .coordinated(.task(let outcome))?):
            try look(action.value, outcome, ghost.work, now)
        case (.coordinate(.act(let action)), .coordinated(.participant(.sent(let sent)))?):
            guard let send = action.value as? SendLoggedMessage else { break }
            for case .kept(let number) in sent {
                messages[number] = Lasting(since: now.made, milliseconds: send.letter.timeToLive)
            }
        case (.coordinate(.act(let action)), .coordinated(.job(let outcome))?):
            look(action.value, job: outcome, now)
        case (.coordinate(.act(let action)), .coordinated(.done(let result))?):
            look(action.value, result.value, now)
        default: break
        }
        try look(ghost.news, ghost.isFiring, now)
        if let work = ghost.work { try compare(work, Set(ghost.leases.map(\.id)), ghost.isFiring, now) }
        if let inboxes = ghost.inboxes {
            let kept = Set(inboxes.messages.values.joined().map(\.number))
            for (number, time) in messages.sorted(by: { $0.key < $1.key }) where !kept.contains(number) {
                if ghost.isFiring { try demand(time, is: now, "logged message \(number)") }
                messages[number] = nil
            }
        }
    }

    private func look(
        _ action: any Action, _ outcome: TaskOutcome, _ work: WorkGhost?, _ now: Moment
    ) throws(Violation) {
        switch (action, outcome) {
        case (let add as AddTask, .added(let id, _, isNew: true)):
            guard case .after(let delay) = add.task.start, delay > 0 else { return }
            delays[id] = Lasting(since: now.made, milliseconds: delay)
        case (let claim as ClaimTasks, .claimed(let tasks)):
            let lease = work?.workers.first { $0.name == claim.worker }?.lease
            for task in tasks {
                // Who was down while a delay ran goes by the clock.
                let due = work?.tasks.first { $0.id == task.id }?.due
                if let delay = delays.removeValue(forKey: task.id), let work, due ?? work.time > work.time {
                    try demand(delay, is: now, "the delay of \(task.id)")
                }
                let time = Lasting(since: now.made, milliseconds: task.timeout)
                claims[task.token] = Claim(time: time, lease: lease)
            }
        case (let action as any ClaimedTaskAction, .kept): claims[action.token]?.time.since = now.made
        case (is FailTask, .failed(let id, let retryAfter?)):
            delays[id] = Lasting(since: now.made, milliseconds: retryAfter)
        default: break
        }
    }

    private func look(_ action: any Action, job outcome: JobOutcome, _ now: Moment) {
        switch (action, outcome) {
        case (_, .claimed(let part?)):
            parts[part.token] = Lasting(since: now.made, milliseconds: part.timeout)
        case (let heartbeat as HeartbeatPart, .kept): parts[heartbeat.token]?.since = now.made
        default: break
        }
    }

    private func look(_ action: any Action, _ result: any ActionResult, _ now: Moment) {
        switch action {
        case let join as JoinGroup:
            let time = Lasting(since: now.made, milliseconds: join.timeToLive)
            let revocation = result.isNew ? nil : members[join.worker]?.revocation
            members[join.worker] = Member(time: time, revocation: revocation)
        case let sync as SyncGroup: members[sync.worker]?.time.since = now.made
        default: break
        }
    }

    /// Looks what became of parts and members.
    private func look(
        _ news: [Coordination.News], _ isFiring: Bool, _ now: Moment
    ) throws(Violation) {
        for case .stepped(let step) in news {
            switch step {
            case .part(_, _, _, let token, _, _, .timedOut):
                if let time = parts.removeValue(forKey: token) {
                    try demand(time, is: now, "the claim of a part with token \(token)")
                }
            case .member(_, let member, _, _, .told):
                members[member.worker]?.revocation = Lasting(
                    since: now.made, milliseconds: CoordinationClient.revocationTime)
            case .member(_, let member, _, _, .acknowledged), .member(_, let member, _, _, .spared):
                members[member.worker]?.revocation = nil
            case .member(_, let member, _, _, .gone):
                guard let ended = members.removeValue(forKey: member.worker), isFiring else { continue }
                if let revocation = ended.revocation, isOver(revocation, now) { continue }
                try demand(ended.time, is: now, "the membership of \(member.worker)")
            default: break
            }
        }
    }

    /// Looks which claims have ended. But for a firing, somebody has ended them.
    private func compare(
        _ work: WorkGhost, _ leases: Set<String>, _ isFiring: Bool, _ now: Moment
    ) throws(Violation) {
        var current: Set<UInt64> = []
        for task in work.tasks { if case .claimed(let claim) = task.standing { current.insert(claim.token) } }
        for (token, claim) in claims.sorted(by: { $0.key < $1.key }) where !current.contains(token) {
            let isWorkerGone = claim.lease.map { !leases.contains($0) } ?? false
            if isFiring, !isWorkerGone { try demand(claim.time, is: now, "the claim with token \(token)") }
            claims[token] = nil
        }
    }
}
