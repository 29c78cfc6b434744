import Primitives
import Store

/// No two clients work on the same partition at once, provided that they follow the group protocol
/// (``Store``, "Groups"). The check uses only client responses and their times.
///
/// Under that protocol, a member works only on its assigned partitions, and stops revoked ones before it
/// acknowledges the assignment. It stops all work once its TTL has passed since its last successful request,
/// or the revocation timeout since its last acknowledgement. Its clock may be up to 5% slower than the
/// leader's.
final class PartitionsHaveOneWorker: Invariant {
    static let name = "I54"
    static let summary =
        """
        Each partition of a group is processed by at most one worker at a time, provided that members stop \
        working by their deadlines.
        """
    let eventKinds: SimulationEventKinds = [.invoked, .returned]

    /// A member's view of its own state.
    private struct Member {
        /// The last assignment that the member received.
        var generation: UInt64 = 0
        var assigned: Set<Int> = []
        /// The partitions that the member is working on.
        var active: Set<Int> = []
        /// When the member sent its last successful request, and its TTL.
        var lastRenewed = Instant.zero
        var timeToLive: Int64 = 0
        /// When the member sent its last acknowledgement, or nil if it never did.
        var acknowledged: Instant?
    }

    private var members: [String: Member] = [:]
    private var revocationTime: Int64 = 0

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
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

    /// Handles the start of a request. A member stops working on partitions before it sends the request that
    /// gives them up.
    private func begin(_ action: any Action) {
        switch action {
        case let put as PutGroup: revocationTime = put.revocationTimeout ?? revocationTime
        case let sync as SyncGroup:
            guard let member = members[sync.worker], member.generation == sync.generation else { return }
            members[sync.worker]?.active = member.assigned
        case let leave as LeaveGroup: members[leave.worker] = nil
        default: break
        }
    }

    private func end(
        _ action: any Action, _ outcome: Outcome, invoked: Instant, _ now: Instant
    ) throws(Violation) {
        let worker = (action as? JoinGroup)?.worker ?? (action as? SyncGroup)?.worker
        if let worker, case .rejected(.coordination(.group(.memberNotFound))) = outcome {
            members[worker] = nil
        }
        switch (action, outcome.output(GroupOutcome.self)) {
        case (let join as JoinGroup, .joined(let reported, _, let isNew)?):
            var member = members[join.worker] ?? Member()
            // A new member has no partitions to release, so joining counts as acknowledging its assignment.
            if isNew { member.acknowledged = invoked }
            if isNew || now > end(of: member) { member.active = [] }
            member.generation = reported.generation
            member.assigned = Set(reported.partitions.map(\.number))
            member.active.formUnion(member.assigned)
            (member.lastRenewed, member.timeToLive) = (invoked, join.timeToLive)
            try work(join.worker, member, now)
        case (let sync as SyncGroup, .synced?):
            guard var member = members[sync.worker], member.generation == sync.generation else { return }
            (member.lastRenewed, member.acknowledged) = (invoked, invoked)
            try work(sync.worker, member, now)
        default: break
        }
    }

    /// Returns the time at which a group member must stop working unless it gets another response.
    private func end(of member: Member) -> Instant {
        guard let acknowledged = member.acknowledged else { return .zero }
        return min(
            member.lastRenewed + TimedSpan.minimumDuration(of: member.timeToLive),
            acknowledged + TimedSpan.minimumDuration(of: revocationTime))
    }

    /// Records that a member is working, and checks for overlap with the others.
    private func work(_ name: String, _ member: Member, _ now: Instant) throws(Violation) {
        members[name] = member
        guard now <= end(of: member) else { return }
        for (other, otherMember) in members.sorted(by: { $0.key < $1.key })
        where other != name && now <= end(of: otherMember) {
            let shared = member.active.intersection(otherMember.active)
            try require(
                shared.isEmpty,
                "two workers process the same partition: \(name) has had partitions "
                    + "\(member.active.sorted()) since generation \(member.generation), and \(other) has "
                    + "had \(otherMember.active.sorted()) since generation \(otherMember.generation)")
        }
    }
}
