import Primitives
import Store

/// No two clients work on one partition at a time, if each does as the rules for members say (``Store``,
/// "Groups"): it works on what it was told to own; it stops what it was not told again before it acknowledges
/// that; and it stops everything when its time to live is over since it asked what was answered last, or the
/// group's revocation time since it asked what was last acknowledged, by a clock that may be slow by a
/// twentieth of the leader's. It looks at what clients were told and when, and at nothing that a node holds.
final class PartitionsHaveOneWorker: Invariant {
    static let name = "I54"
    static let promise =
        "A partition of a group has one worker at a time, if members stop as soon as they have to."
    let facts: FactKinds = [.invoked, .returned]

    /// A member as it sees itself.
    private struct Member {
        /// What it was told last.
        var generation: UInt64 = 0
        var told: Set<Int> = []
        /// What it works on as long as it may.
        var works: Set<Int> = []
        /// When it asked for what was answered last, and how long it lives without an answer.
        var heard = Instant.zero
        var timeToLive: Int64 = 0
        /// When it began to say that it has nothing to give up any more; nil if it never did.
        var acknowledged: Instant?
    }

    private var members: [String: Member] = [:]
    private var revocationTime: Int64 = 0

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .invoked(let operation):
            guard case .write(.coordinate(.act(let action)), _) = operation.action else { return }
            begin(action.value)
        case .returned(let operation):
            guard case .write(.coordinate(.act(let action)), _) = operation.action,
                case .written(let outcome)? = operation.outcome, let now = operation.returned
            else { return }
            try end(action.value, outcome, invoked: operation.invoked, now)
        default: break
        }
    }

    /// Before a member says something it does it.
    private func begin(_ action: any Action) {
        switch action {
        case let put as PutGroup: revocationTime = put.revocationTime ?? revocationTime
        case let sync as SyncGroup:
            guard let member = members[sync.worker], member.generation == sync.generation else { return }
            members[sync.worker]?.works = member.told
        case let leave as LeaveGroup: members[leave.worker] = nil
        default: break
        }
    }

    private func end(
        _ action: any Action, _ outcome: Outcome, invoked: Instant, _ now: Instant
    ) throws(Violation) {
        let worker = (action as? JoinGroup)?.worker ?? (action as? SyncGroup)?.worker
        if let worker, case .refused(.coordination(.group(.memberNotFound))) = outcome {
            members[worker] = nil
        }
        switch (action, outcome.given(GroupOutcome.self)) {
        case (let join as JoinGroup, .joined(let told, _, let isNew)?):
            var member = members[join.worker] ?? Member()
            // Whoever was no member had nothing, and has nothing to give up.
            if isNew { member.acknowledged = invoked }
            if isNew || now > end(of: member) { member.works = [] }
            member.generation = told.generation
            member.told = Set(told.partitions.map(\.number))
            member.works.formUnion(member.told)
            (member.heard, member.timeToLive) = (invoked, join.timeToLive)
            try work(join.worker, member, now)
        case (let sync as SyncGroup, .synced?):
            guard var member = members[sync.worker], member.generation == sync.generation else { return }
            (member.heard, member.acknowledged) = (invoked, invoked)
            try work(sync.worker, member, now)
        default: break
        }
    }

    /// Until when a member may go on unless it hears something.
    private func end(of member: Member) -> Instant {
        guard let acknowledged = member.acknowledged else { return .zero }
        return min(
            member.heard + Lasting.least(of: member.timeToLive),
            acknowledged + Lasting.least(of: revocationTime))
    }

    /// A member begins to work, or goes on.
    private func work(_ name: String, _ member: Member, _ now: Instant) throws(Violation) {
        members[name] = member
        guard now <= end(of: member) else { return }
        for (other, its) in members.sorted(by: { $0.key < $1.key }) where other != name && now <= end(of: its)
        {
            let shared = member.works.intersection(its.works)
            try demand(
                shared.isEmpty,
                "\(name) works on \(member.works.sorted()) since generation \(member.generation), and "
                    + "\(other) on \(its.works.sorted()) since \(its.generation)")
        }
    }
}
