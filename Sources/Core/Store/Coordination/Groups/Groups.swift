package import Primitives

// Groups, in which each partition is owned by one member at a time. When members join or leave, only the
// partitions that move are interrupted (cooperative rebalancing: Kafka's KIP-429, 2019). To move a partition,
// the group first revokes it from its owner, and reassigns it once the owner has acknowledged the revocation
// or left.

/// The strategy that assigns partitions to members.
package enum GroupStrategy: UInt8, StringEnumValue {
    /// Rendezvous hashing on member names (Thaler and Ravishankar, 1998). Partitions move only to a joining
    /// member or from a leaving one. Members get roughly equal numbers of partitions.
    case consistentHash = 1
    /// Round robin in name order. Members' partition counts differ by at most one, but most partitions move
    /// when a member joins or leaves.
    case roundRobin = 2
    /// Moves as few partitions as possible while keeping members' partition counts within one of each other.
    case sticky = 3

    package var word: String {
        switch self {
        case .consistentHash: "consistent_hash"
        case .roundRobin: "round_robin"
        case .sticky: "sticky"
        }
    }
}

/// The stored state of a group. Its members and assignments have their own rows.
package struct PartitionGroup: FieldCodable, Equatable {
    package internal(set) var name = ""
    /// The number of partitions. They are numbered from 0.
    package internal(set) var partitions = Limits.defaultPartitions
    package internal(set) var strategy = GroupStrategy.sticky
    /// The time that a member has to release revoked partitions, in milliseconds.
    package internal(set) var revocationTimeout = Limits.defaultRevocationTimeout
    /// The generation (assignment version) of the latest change to the assignments, or zero if there has been
    /// none.
    package internal(set) var generation: UInt64 = 0
    /// The number of partitions that are moving between members.
    package internal(set) var moving = 0
    package internal(set) var createdAt = WallTime(milliseconds: 0)
    package init() {}

    /// Whether every partition has reached its assigned member.
    package var isSettled: Bool { moving == 0 }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&partitions)
        try f.hidden(&strategy)
        try f.hidden(&revocationTimeout)
        try f.hidden(&generation)
        try f.hidden(&moving)
        try f.hidden(&createdAt)
    }
}

/// A member of a group.
public struct GroupMember: FieldCodable, Equatable {
    package internal(set) var worker = ""
    /// The lease that keeps the membership alive.
    package internal(set) var lease = ""
    /// The unique number that identifies the member in partition assignments. It is never reused.
    var number: UInt64 = 0
    /// The generation in which the member's assignment last changed.
    package internal(set) var generation: UInt64 = 0
    /// The timer that evicts the member if it does not release its revoked partitions in time. Zero if it has
    /// none to release.
    var timer: UInt64 = 0
    package internal(set) var joinedAt = WallTime(milliseconds: 0)
    /// Whether the member took its name over from another process, which may still send requests.
    package internal(set) var isSuccessor: Bool = false
    /// The longest revocation timeout that the group has lowered since the member joined, or zero. The member
    /// may not have noticed the change.
    var formerTimeout: Int64 = 0
    package init() {}

    /// Whether the member still owns partitions that it must release.
    package var isRevoking: Bool { timer != 0 }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&worker)
        try f.hidden(&lease)
        try f.hidden(&number)
        try f.hidden(&generation)
        try f.hidden(&timer)
        try f.hidden(&joinedAt)
        if f.continues(if: isSuccessor || formerTimeout > 0) { try f.hidden(&isSuccessor) }
        if f.continues(if: formerTimeout > 0) { try f.hidden(&formerTimeout) }
    }
}

/// The ownership of one partition. Members are identified by number, and zero means none.
struct PartitionAssignment: FieldCodable, Equatable {
    /// The current owner.
    var owner: UInt64 = 0
    /// The member that gets the partition once the owner releases it, or zero if it is not moving.
    var next: UInt64 = 0
    /// The owner's fencing token, which is the generation (assignment version) in which the owner got the
    /// partition.
    var token: UInt64 = 0

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&owner)
        try f.hidden(&next)
        try f.hidden(&token)
    }
}

/// The partitions that a member owns, excluding those being revoked.
public struct GroupAssignment: FieldCodable, Equatable {
    /// A partition with its fencing token.
    package struct Partition: FieldCodable, Equatable {
        package var number = 0
        /// The fencing token. It is greater than those of all previous owners.
        package var token: UInt64 = 0
        package init() {}
        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&number)
            try f.hidden(&token)
        }
    }

    package var group = "", worker = ""
    /// The version number of this assignment. Generations increase across all groups.
    package var generation: UInt64 = 0
    /// The partitions in ascending order.
    package var partitions: [Partition] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        try f.hidden(&worker)
        try f.hidden(&generation)
        try f.hidden(&partitions)
    }
}

/// The result of a group action.
package enum GroupOutcome: ActionResult {
    /// The group was created or reconfigured.
    case configured(PartitionGroup, isNew: Bool)
    /// The worker is a member, with this assignment and lease.
    case joined(GroupAssignment, Lease, isNew: Bool)
    /// The member acknowledged this assignment generation. `released` is the number of partitions that passed
    /// to other members.
    case synced(generation: UInt64, released: Int)
    /// The member left.
    case left(String)
    /// The group and its members were removed.
    case deleted(members: Int)
}

/// The reason that a group command was rejected.
public enum GroupRejection: Sendable, Equatable {
    /// There is no group with this name.
    case notFound(String)
    /// The worker is not, or is no longer, a member.
    case memberNotFound(String, worker: String)
    /// The request named a generation other than the member's current one.
    case generationMismatch(named: UInt64, current: UInt64)
    /// The number of partitions cannot change while the group has members.
    case hasMembers(String, Int)
    /// The group has the maximum number of members.
    case tooManyMembers(Int)
    /// Another process has joined the group under the member's name.
    case fenced(String, worker: String)
}

extension Limits {
    /// The maximum number of partitions of a group.
    public static let groupPartitions = 4_096
    /// The maximum number of members of a group.
    public static let groupMembers = 1_024
    /// The default number of partitions of a group.
    public static let defaultPartitions = 64
    /// The default time that a member has to release revoked partitions, in milliseconds.
    public static let defaultRevocationTimeout: Int64 = 30_000
}

extension RowKey {
    /// Whether this is a group member's row, which changes with the member's assignment.
    public var isGroupMember: Bool { kind == .groupMember }

    package static func member(_ worker: String, of group: String) -> RowKey {
        RowKey(.groupMember, group, worker.utf8)
    }
}
