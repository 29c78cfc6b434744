package import Primitives

/// What a group has committed about one shard that it has, receives or had.
package struct ShardRecord: FieldCodable, Equatable {
    package enum Phase: UInt8, BinaryCodable, Sendable {
        /// The group serves the shard.
        case active = 1
        /// The shard's writes are rejected until its division, or that of its parent, is decided.
        case paused
        /// The shard has its last entry in this group, and continues in another or in its children.
        case sealed
        /// The shard's checkpoint is arriving from another group.
        case receiving
        /// The checkpoint is loaded, and the entries after it are arriving.
        case following
        /// Only this record remains, so that a late command can't bring the shard back.
        case gone

        /// Whether the group's state of the shard is the current one.
        package var isOwned: Bool { self == .active || self == .paused }
        package var isArriving: Bool { self == .receiving || self == .following }
    }

    package var id: ShardID = .zero
    /// The number of the move that brought the shard here; 0 if it began here.
    package var epoch: UInt64 = 0
    package var phase: Phase = .active
    /// The latest move away from this group that is decided: by a seal, or else it is cancelled.
    package var lastMove: UInt64 = 0
    /// Turns the group's terms into the shard's, which rise with each move.
    package var termOffset: Int64 = 0
    /// Distinguishes the copies that the source's leaders have begun to send. Later ones are higher.
    package var attempt: UInt64 = 0
    /// When the shard was sealed or paused.
    package var sealedAt: WallTime = WallTime(milliseconds: 0)
    /// The latest division that the shard was checked for, and what has prevented it.
    var division: ShardID = .zero
    var obstacle: String?
    /// Set while the division that has created the shard is undecided.
    var parent: ShardID?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &epoch, &phase)
        try f.hidden(&lastMove, &termOffset, &attempt)
        try f.hidden(&sealedAt, &division, &obstacle, &parent)
    }

    /// Returns the shard's term for an entry of the group's log.
    package func term(for groupTerm: Term) -> Term { Term(UInt64(Int64(groupTerm.rawValue) + termOffset)) }
}
