package import Primitives

/// An entry of one shard's log, on its way to another group.
package struct ShardEntry: FieldCodable, Equatable {
    package var term: Term = .zero
    /// Nil for an entry without a command.
    package var command: [UInt8]?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&term, &command)
    }
}

/// A step in the life of a shard within one group. Every step may be repeated, or arrive late.
///
/// Only ``Keyspace/applyInGroup(encoded:index:term:limit:)`` performs it. A shard's backups replay the same
/// entries with `apply`, where it has no effect.
package struct ChangeShard: Action {
    package enum Step: UInt8, BinaryCodable, Sendable {
        /// Adds an empty shard, whose index in its namespace is ``position``.
        case create = 1
        /// Ends the shard's log in the source of a move.
        case seal
        /// Makes sure that the source never seals the shard for this move.
        case cancel
        /// Starts an attempt in the destination, and discards an earlier one.
        case begin
        /// Adds ``bytes`` at the offset ``position`` of the shard's checkpoint.
        case receive
        /// Loads the checkpoint.
        case load
        /// Applies ``entries``, of which the first has the index ``position``.
        case follow
        /// Serves the shard, if its fingerprint is ``position``.
        case activate
        /// Frees the shard's state.
        case drop
        /// Stops the shard, whose index is ``position``, and creates its children, unless it has an obstacle.
        case divide
        /// Seals a divided shard, and serves its children.
        case commit
        /// Removes a divided shard's children, and serves it again.
        case abort
        /// Ends the shard in this group for good, because a restore has replaced it. Its last state stays.
        case fence
    }

    package static let code: ActionCode = ActionCode(122, 1)
    package var step: Step = .create
    package var shard: ShardID = .zero
    /// The number of the move, or for a drop or a division that of the record.
    package var epoch: UInt64 = 0
    /// Whether the shard is the group's own store.
    package var isOwn: Bool = false
    package var attempt: UInt64 = 0
    package var position: UInt64 = 0
    package var bytes: [UInt8] = []
    package var entries: [ShardEntry] = []
    /// Whether the shard was sealed for so long that its clients could not renew their leases.
    package var endsOutage: Bool = false
    /// Set for the steps of a division. A commit or an abort needs only its ID.
    package var plan: DivisionPlan?
    package init() {}

    package init(_ step: Step, of shard: ShardID, epoch: UInt64) {
        self.step = step
        self.shard = shard
        self.epoch = epoch
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&step, &shard, &epoch)
        try f.hidden(&isOwn, &attempt, &position)
        try f.hidden(&bytes, &entries, &endsOutage, &plan)
        try f.check(shard != .carrier && plan.map { position < $0.oldCount } ?? true)
    }

    /// A sealed shard serves nobody, so its last steps go ahead on a full node.
    package var consumesSpace: Bool { step == .begin || step == .receive }
    package var storedBytes: Int { 2 * bytes.count }
    package var payloadSize: Int { entries.reduce(64 + bytes.count) { $0 + 16 + ($1.command?.count ?? 0) } }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in _: inout Keyspace, for _: RequestID) throws(Rejection) -> ShardChange {
        ShardChange()
    }
}

/// The result of a ``ChangeShard``.
package struct ShardChange: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(122)
    /// Whether the step has taken effect, now or earlier.
    package var isAccepted: Bool = false
    /// The shard's record after the step.
    package var record: ShardRecord?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&isAccepted, &record)
    }
}
