import Consensus
import Primitives
import Replication
import Store

/// Work timeouts never expire early in the simulator's true time (``TimedSpan``), whatever happens to wall
/// clocks. This covers the claim timeouts of tasks and job parts, task delays and retry backoff, a group
/// member's TTL and its time to release partitions, and the TTL of inbox messages. Invariant I37 covers
/// claims that end with their worker's lease.
final class NoEarlyWorkExpiry: DurationInvariant {
    static let name = "I52"
    static let summary =
        "No claim, task delay, group membership or logged message expires early, given clocks that run "
        + "at most 5 % fast."

    private struct Claim {
        var time: TimedSpan
        /// The worker's lease, if the worker is registered.
        var lease: String?
        /// The task's time limit, which heartbeats do not restart.
        var limit: TimedSpan?
    }

    private struct Member {
        var time: TimedSpan
        /// The time allowed for releasing revoked partitions, if there are any.
        var revocation: TimedSpan?
    }

    /// Task claims by token.
    private var claims: [UInt64: Claim] = [:]
    /// Claims on job parts by token.
    private var parts: [UInt64: TimedSpan] = [:]
    /// The timeouts of each group member, by worker name.
    private var members: [String: Member] = [:]
    private var delays: [TaskID: TimedSpan] = [:]
    /// The TTL of each inbox message, by message number.
    private var messages: [UInt64: TimedSpan] = [:]

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: EntryTime
    ) throws(Violation) {
        switch (ghost.command.operation, applied.ownOutcome) {
        case (.coordinate(.act(let action)), .coordinated(.task(let outcome))?):
            try check(action.value, outcome, ghost.work, now)
        case (.coordinate(.act(let action)), .coordinated(.participant(.sent(let sent)))?):
            guard let send = action.value as? SendLoggedMessage else { break }
            for case .stored(let number) in sent {
                messages[number] = TimedSpan(since: now.createdAt, milliseconds: send.timeToLive)
            }
        case (.coordinate(.act(let action)), .coordinated(.job(let outcome))?):
            check(action.value, job: outcome, now)
        case (.coordinate(.act(let action)), .coordinated(.done(let result))?):
            check(action.value, result.value, now)
        default: break
        }
        try check(ghost.notifications, ghost.isFiring, now)
        if let work = ghost.work { try compare(work, Set(ghost.leases.map(\.id)), ghost.isFiring, now) }
        if let inboxes = ghost.inboxes {
            let kept = Set(inboxes.messages.values.joined().map(\.offset))
            for (number, time) in messages.sorted(by: { $0.key < $1.key }) where !kept.contains(number) {
                if ghost.isFiring { try require(time, elapsedAt: now, "logged message \(number)") }
                messages[number] = nil
            }
        }
    }

    private func check(
        _ action: any Action, _ outcome: TaskOutcome, _ work: WorkGhost?, _ now: EntryTime
    ) throws(Violation) {
        switch (action, outcome) {
        case (let add as AddTask, .added(let id, _, isNew: true)):
            guard case .after(let delay) = add.task.start, delay > 0 else { return }
            delays[id] = TimedSpan(since: now.createdAt, milliseconds: delay)
        case (let claim as ClaimTasks, .claimed(let tasks)):
            let lease = work?.workers.first { $0.name == claim.worker }?.lease
            for task in tasks {
                // A task may also become ready at its wall-clock due time, if a node was down during its
                // delay. So check the delay only for tasks that are not yet due by the wall clock.
                let due = work?.tasks.first { $0.id == task.id }?.due
                if let delay = delays.removeValue(forKey: task.id), let work, due ?? work.time > work.time {
                    try require(delay, elapsedAt: now, "the delay of \(task.id)")
                }
                let time = TimedSpan(since: now.createdAt, milliseconds: task.timeout)
                let limit: TimedSpan? = task.timeLimit.map {
                    TimedSpan(since: now.createdAt, milliseconds: $0)
                }
                claims[task.token] = Claim(time: time, lease: lease, limit: limit)
            }
        case (let action as any ClaimedTaskAction, .extended):
            claims[action.token]?.time.since = now.createdAt
        case (is FailTask, .failed(let id, let retryAfter?)):
            delays[id] = TimedSpan(since: now.createdAt, milliseconds: retryAfter)
        default: break
        }
    }

    private func check(_ action: any Action, job outcome: JobOutcome, _ now: EntryTime) {
        switch (action, outcome) {
        case (_, .claimed(let part?)):
            parts[part.token] = TimedSpan(since: now.createdAt, milliseconds: part.timeout)
        case (let heartbeat as HeartbeatPart, .extended): parts[heartbeat.token]?.since = now.createdAt
        default: break
        }
    }

    private func check(_ action: any Action, _ result: any ActionResult, _ now: EntryTime) {
        switch action {
        case let join as JoinGroup:
            let time = TimedSpan(since: now.createdAt, milliseconds: join.timeToLive)
            let revocation = result.isNew ? nil : members[join.worker]?.revocation
            members[join.worker] = Member(time: time, revocation: revocation)
        case let sync as SyncGroup: members[sync.worker]?.time.since = now.createdAt
        default: break
        }
    }

    /// Checks the state transitions of job parts and group members.
    private func check(
        _ notifications: [Coordination.Notification], _ isFiring: Bool, _ now: EntryTime
    ) throws(Violation) {
        for case .transitioned(let step) in notifications {
            switch step {
            case .part(_, _, _, let token, _, _, .timedOut):
                if let time = parts.removeValue(forKey: token) {
                    try require(time, elapsedAt: now, "the claim on a job part with token \(token)")
                }
            case .member(_, let member, _, _, .told):
                members[member.worker]?.revocation = TimedSpan(
                    since: now.createdAt, milliseconds: CoordinationClient.revocationTime)
            case .member(_, let member, _, _, .acknowledged), .member(_, let member, _, _, .spared):
                members[member.worker]?.revocation = nil
            case .member(_, let member, _, _, .gone):
                guard let ended = members.removeValue(forKey: member.worker), isFiring else { continue }
                if let revocation = ended.revocation, hasElapsed(revocation, now) { continue }
                try require(ended.time, elapsedAt: now, "the group membership of \(member.worker)")
            default: break
            }
        }
    }

    /// Checks that no task claim timed out early. Only an entry that fires timers can time out a claim; in
    /// other entries, a client ended the claim.
    private func compare(
        _ work: WorkGhost, _ leases: Set<String>, _ isFiring: Bool, _ now: EntryTime
    ) throws(Violation) {
        var current: Set<UInt64> = []
        for task in work.tasks { if case .claimed(let claim) = task.status { current.insert(claim.token) } }
        for (token, claim) in claims.sorted(by: { $0.key < $1.key }) where !current.contains(token) {
            let isWorkerGone = claim.lease.map { !leases.contains($0) } ?? false
            let hasReachedLimit: Bool = claim.limit.map { hasElapsed($0, now) } ?? false
            if isFiring, !isWorkerGone, !hasReachedLimit {
                try require(claim.time, elapsedAt: now, "the task claim with token \(token)")
            }
            claims[token] = nil
        }
    }
}
