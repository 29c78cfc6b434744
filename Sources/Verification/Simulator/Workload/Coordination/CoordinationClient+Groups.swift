// The workload for consumer groups: a client polls its partition assignment and acknowledges revoked
// partitions. There is one group, and only its assignment strategy ever changes.

import Store

/// A client's view of its own group membership.
struct GroupMembership: Sendable {
    /// The last group generation (assignment version) that the client received; nil if the client believes
    /// that it is not a member.
    var generation: UInt64?
    /// The number of member names used so far. A name is not reused while a leave request for it may still be
    /// in flight.
    var nameCount = 1
}

extension CoordinationClient {
    /// The name of the group.
    static let group = "g"
    /// How long members may keep a revoked partition, in milliseconds.
    static let revocationTime: Int64 = 1_500
    private static let partitions = 7

    /// Returns a random group action.
    mutating func groupAction() -> any Action {
        guard work.membership.generation != nil else { return random.happens(250_000) ? configure() : join() }
        switch random.below(20) {
        case 0...15: return syncOrRejoin()
        case 16: return configure()
        default:
            work.membership.generation = nil
            return LeaveGroup { ($0.group, $0.worker) = (Self.group, memberName) }
        }
    }

    /// Either acknowledges the last group generation received, or joins again to get the current assignment.
    /// Both act as a heartbeat.
    private mutating func syncOrRejoin() -> any Action {
        guard let generation = work.membership.generation, random.coinFlip() else { return join() }
        return SyncGroup { ($0.group, $0.worker, $0.generation) = (Self.group, memberName, generation) }
    }

    private mutating func configure() -> PutGroup {
        var put = PutGroup { ($0.group, $0.partitions) = (Self.group, Self.partitions) }
        put.strategy = random.pick(GroupStrategy.allCases)
        put.revocationTimeout = Self.revocationTime
        return put
    }

    private func join() -> JoinGroup {
        JoinGroup { ($0.group, $0.worker, $0.timeToLive) = (Self.group, memberName, longestSpan) }
    }

    private var memberName: String { "c\(client).\(work.membership.nameCount)" }

    /// Records the outcome of a group action.
    mutating func record(_ outcome: GroupOutcome) {
        switch outcome {
        case .joined(let assignment, _, _):
            work.membership.generation = assignment.generation
            if random.happens(800_000) { follow(with: syncOrRejoin()) }
        case .synced: if random.happens(600_000) { follow(with: syncOrRejoin()) }
        case .configured: if random.happens(700_000) { follow(with: join()) }
        case .left, .deleted: break
        }
    }

    /// Records the rejection of a group action.
    mutating func record(_ rejection: GroupRejection) {
        switch rejection {
        case .notFound: follow(with: configure())
        case .memberNotFound: work.membership.generation = nil
        case .generationMismatch: follow(with: join())
        case .hasMembers, .tooManyMembers, .fenced: break
        }
    }

    /// Switches to a new member name after a leave request with an unknown outcome, which may still take
    /// effect.
    mutating func switchMemberName() { work.membership.nameCount += 1 }

    private mutating func follow(with action: any Action) { followUp = .send(.act(action)) }
}
