// What a client does as a member of a group: it asks what it owns, works on that, and says that it has
// stopped what it owns no more. There is one group, whose settings but for the strategy never change.

import Store

/// What a client knows of its own membership.
struct Membership: Sendable {
    /// The last generation that it was told; nil if it is no member as far as it knows.
    var generation: UInt64?
    /// How many names it has had: one that it may still leave under is not used again.
    var names = 1
}

extension CoordinationClient {
    /// The group.
    static let group = "g"
    /// For how long its members may go on with what they are to give up, in milliseconds.
    static let revocationTime: Int64 = 1_500
    private static let partitions = 7

    /// Something that is done with the group.
    mutating func groupAction() -> any Action {
        guard work.membership.generation != nil else { return random.chance(250_000) ? configure() : join() }
        switch random.below(20) {
        case 0...15: return keepUp()
        case 16: return configure()
        default:
            work.membership.generation = nil
            return LeaveGroup { ($0.group, $0.worker) = (Self.group, memberName) }
        }
    }

    /// Says that it has seen what it was told last, or asks what it owns now; both show that it is alive.
    private mutating func keepUp() -> any Action {
        guard let generation = work.membership.generation, random.coin() else { return join() }
        return SyncGroup { ($0.group, $0.worker, $0.generation) = (Self.group, memberName, generation) }
    }

    private mutating func configure() -> PutGroup {
        var put = PutGroup { ($0.group, $0.partitions) = (Self.group, Self.partitions) }
        put.strategy = random.pick(GroupStrategy.allCases)
        put.revocationTime = Self.revocationTime
        return put
    }

    private func join() -> JoinGroup {
        JoinGroup { ($0.group, $0.worker, $0.timeToLive) = (Self.group, memberName, longestSpan) }
    }

    private var memberName: String { "c\(client).\(work.membership.names)" }

    /// Remembers what it was told of its membership.
    mutating func learn(_ outcome: GroupOutcome) {
        switch outcome {
        case .joined(let assignment, _, _):
            work.membership.generation = assignment.generation
            if random.chance(800_000) { follow(with: keepUp()) }
        case .synced: if random.chance(600_000) { follow(with: keepUp()) }
        case .configured: if random.chance(700_000) { follow(with: join()) }
        case .left, .deleted: break
        }
    }

    /// Remembers why nothing came of what it asked.
    mutating func learn(_ refusal: GroupRefusal) {
        switch refusal {
        case .notFound: follow(with: configure())
        case .memberNotFound: work.membership.generation = nil
        case .otherGeneration: follow(with: join())
        case .hasMembers, .tooManyMembers, .fenced: break
        }
    }

    /// It does not know whether it has left: it may yet, so from now on it is another member.
    mutating func loseName() { work.membership.names += 1 }

    private mutating func follow(with action: any Action) { followUp = .say(.act(action)) }
}
