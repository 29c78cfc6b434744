package import Primitives

// Groups: the partitions of something, each owned by one member of a group at a time. When members come and
// go, partitions move, and nothing else is disturbed (cooperative rebalancing: Kafka's KIP-429, 2019). A
// partition that moves from a living member is taken from it in two steps: it is told, and the partition goes
// on only after it has said that it has stopped, or is gone.

/// How it is decided which member owns which partition.
package enum GroupStrategy: UInt8, WordValue {
    /// By the members' names alone, and a new member only takes partitions, and one that goes only leaves
    /// some: rendezvous hashing (Thaler and Ravishankar, 1998). Members have about as many as each other.
    case consistentHash = 1
    /// In turn, by the order of the members' names. They have as many as each other, give or take one; when
    /// one comes or goes most partitions move.
    case roundRobin = 2
    /// Members have as many as each other, give or take one, and as few partitions as possible move.
    case sticky = 3

    package var word: String {
        switch self {
        case .consistentHash: "consistent_hash"
        case .roundRobin: "round_robin"
        case .sticky: "sticky"
        }
    }
}

/// A group as it stands in the state; its members and who owns what have rows of their own.
package struct PartitionGroup: Fielded, Equatable {
    package internal(set) var name = ""
    /// How many partitions there are, numbered from 0.
    package internal(set) var partitions = Limits.defaultPartitions
    /// How they are shared out.
    package internal(set) var strategy = GroupStrategy.sticky
    /// For how long a member may go on with partitions that it is to give up, in milliseconds.
    package internal(set) var revocationTime = Limits.defaultRevocationTime
    /// The last generation: when the partitions of any member changed last; zero before there was one.
    package internal(set) var generation: UInt64 = 0
    /// So many partitions are on their way from one member to another.
    package internal(set) var moving = 0
    package internal(set) var createdAt = WallTime(milliseconds: 0)
    package init() {}

    /// Whether every partition is with the member that is to have it.
    package var isSettled: Bool { moving == 0 }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&partitions)
        try f.hidden(&strategy)
        try f.hidden(&revocationTime)
        try f.hidden(&generation)
        try f.hidden(&moving)
        try f.hidden(&createdAt)
    }
}

/// A member of a group.
public struct GroupMember: Fielded, Equatable {
    package internal(set) var worker = ""
    /// The lease that it ends with.
    package internal(set) var lease = ""
    /// What stands for it among the owners of partitions: no other member ever has the same.
    var number: UInt64 = 0
    /// When its partitions changed last.
    package internal(set) var generation: UInt64 = 0
    /// Puts it out unless it says before that it has given up what it was to give up; zero if that is
    /// nothing.
    var timer: UInt64 = 0
    package internal(set) var joinedAt = WallTime(milliseconds: 0)
    package init() {}

    /// Whether it still owns partitions that it was told to give up.
    package var isRevoking: Bool { timer != 0 }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&worker)
        try f.hidden(&lease)
        try f.hidden(&number)
        try f.hidden(&generation)
        try f.hidden(&timer)
        try f.hidden(&joinedAt)
    }
}

/// Who owns a partition. Members stand here by their numbers; zero is nobody.
struct PartitionPlace: Fielded, Equatable {
    /// Who owns it.
    var owner: UInt64 = 0
    /// Who gets it as soon as the owner has given it up; zero if it stays where it is.
    var next: UInt64 = 0
    /// The generation in which the owner got it: its fencing token.
    var token: UInt64 = 0

    mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&owner)
        try f.hidden(&next)
        try f.hidden(&token)
    }
}

/// What a member owns, without what it is to give up.
public struct GroupAssignment: Fielded, Equatable {
    /// One of its partitions.
    package struct Partition: Fielded, Equatable {
        package var number = 0
        /// What entitles the member to it: greater than that of all owners before.
        package var token: UInt64 = 0
        package init() {}
        package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&number)
            try f.hidden(&token)
        }
    }

    package var group = "", worker = ""
    /// Since when it is so: greater than all before, of any group.
    package var generation: UInt64 = 0
    /// The partitions, in their order.
    package var partitions: [Partition] = []
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        try f.hidden(&worker)
        try f.hidden(&generation)
        try f.hidden(&partitions)
    }
}

/// What became of a group or a member.
package enum GroupOutcome: ActionResult {
    /// It is there, with these settings.
    case configured(PartitionGroup, isNew: Bool)
    /// The worker is a member under this lease, and owns this.
    case joined(GroupAssignment, Lease, isNew: Bool)
    /// The member's word counts, and so many partitions have gone on to others.
    case synced(generation: UInt64, released: Int)
    /// The member is gone.
    case left(String)
    /// The group is gone, and so many members with it.
    case deleted(members: Int)
}

/// Why nothing was changed about groups.
public enum GroupRefusal: Sendable, Equatable {
    /// There is no group with this name.
    case notFound(String)
    /// The group has no such member, or not any more.
    case memberNotFound(String, worker: String)
    /// The member's present generation is another one.
    case otherGeneration(named: UInt64, current: UInt64)
    /// The number of partitions stays while there are members, so many.
    case hasMembers(String, Int)
    /// The group has as many members as it may.
    case tooManyMembers(Int)
    /// Another process has joined the group under the member's name.
    case fenced(String, worker: String)
}

extension Limits {
    /// No group has more partitions.
    public static let groupPartitions = 4_096
    /// No group has more members.
    public static let groupMembers = 1_024
    /// So many partitions a group has unless something else is said.
    public static let defaultPartitions = 64
    /// So long a member has to give partitions up unless something else is said, in milliseconds.
    public static let defaultRevocationTime: Int64 = 30_000
}

extension RowKey {
    /// Whether it is that of a member of a group, which changes with what the member owns.
    public var isGroupMember: Bool { kind == .groupMember }

    /// The row of a member of a group.
    package static func member(_ worker: String, of group: String) -> RowKey {
        RowKey(.groupMember, group, worker.utf8)
    }
}
