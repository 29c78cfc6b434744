// After a membership request has updated the member list, its response can wait until the Raft configuration
// matches that list.

package import Primitives
package import Store

/// The progress of the Raft configuration change that a membership request started.
package enum MembershipStatus: Sendable, Equatable {
    /// The final configuration is committed.
    case committed
    /// The change is recorded in the member list and continues in the background. `waitingFor` names the
    /// members that delay the change.
    case pending(waitingFor: [String], reason: String)
    /// A later request changed this member again before the change was committed.
    case superseded(member: String)
}

/// A membership change that is recorded in the member list. The response can wait until the Raft
/// configuration includes the change.
package struct MembershipRequest: Sendable {
    /// The version of the member list that records the change.
    package let listVersion: UInt64
    /// The members whose role the request set, each with that role.
    package let targets: [ClusterMember]
    /// How long the response may wait, from the start of the request.
    package let wait: Instant.TimeAmount
    /// Whether the response also waits for new voters that are not running yet. A node that asks to join must
    /// not wait for itself, because it starts only after it gets the response.
    package let waitsForAbsentVoters: Bool

    /// Returns nil unless the write (`plan`) is a membership change and `outcome` shows that it was accepted.
    package init?(_ plan: WritePlan, _ outcome: Outcome) {
        guard case .act(let form) = plan.responseKind, let change = plan.membershipChange else { return nil }
        var outcome = outcome
        if case .replayed(let first, _) = outcome { outcome = first }
        guard case .coordinated(.done(let result)) = outcome, let list = result.value as? ClusterMembers
        else { return nil }
        let names = Set(change.specs.filter { $0.role != nil || $0.presence != .known }.map(\.name))
        listVersion = list.version
        targets = list.all.filter { change.removesUnlisted || names.contains($0.name) }
        wait = form.membershipWait ?? plan.timeout
        waitsForAbsentVoters =
            form.membershipWait != nil || !change.specs.contains { $0.presence != .known && $0.url != nil }
    }
}

extension WritePlan {
    var membershipChange: ChangeMembers? {
        guard case .operation(.coordinate(.act(let action))) = change else { return nil }
        return action.value as? ChangeMembers
    }
}
