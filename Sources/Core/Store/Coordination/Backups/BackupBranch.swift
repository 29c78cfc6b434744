package import Primitives

/// The history that a store's backups have begun, because another log has continued the earlier one.
///
/// Peers and clients keep using ``Keyspace/historyID``, since the store's own log has not changed.
package struct BackupBranch: FieldCodable, Equatable {
    package var id: HistoryID = .zero
    /// The entry that began it.
    package var index: LogIndex = .zero
    /// The histories since the bootstrap or restore, the parent first.
    var ancestors: [HistoryID] = []
    /// How often the root group has branched. A namespace records the last time that it has followed.
    package var generation: UInt64 = 0
    /// In the root group, the newest group that must follow.
    package var lastGroup: GroupID = .first
    /// Whether the other log was found at a start, so that clients may have seen its numbers.
    package var isRollback: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&index)
        try f.hidden(&ancestors)
        try f.hidden(&generation)
        try f.hidden(&lastGroup)
        try f.hidden(&isRollback)
    }
}

/// Begins a new history of backups, if the store agrees with the reason.
package struct BranchBackups: Action {
    package static let code: ActionCode = ActionCode(59, 3)
    package var from: HistoryID = .zero
    package var to: HistoryID = .zero
    /// The end of a file that seems to be of another log; zero if the store follows the root group.
    package var foreignIndex: LogIndex = .zero
    package var foreignDigest: UInt64?
    package var generation: UInt64 = 0
    package var isRollback: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&from)
        try f.hidden(&to)
        try f.hidden(&foreignIndex)
        try f.hidden(&foreignDigest)
        try f.hidden(&generation)
        try f.hidden(&isRollback)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        let old: BackupBranch = state.backupBranch ?? BackupBranch()
        // A file of this log was committed before the proposal that names it.
        let isJustified: Bool =
            foreignIndex == .zero
            ? generation > old.generation
            : foreignIndex >= state.appliedIndex
                || state.logChain.contradicts(foreignDigest, at: foreignIndex)
        guard isJustified, state.backupHistory == from else { return Acknowledgement() }
        var branch: BackupBranch = BackupBranch()
        branch.id = to
        branch.index = state.appliedIndex
        branch.ancestors = Array(([from] + old.ancestors).prefix(RestoreOrigin.maxAncestors))
        branch.generation = max(generation, old.generation)
        branch.lastGroup = state.lastGroupID
        branch.isRollback = isRollback
        state.coordination.set(RowKey(.backupBranch), branch)
        state.coordination.notifications.append(.changed(RowKey(.backupBranch)))
        if isRollback { state.advanceCounters(byClock: state.lastTime.milliseconds, entropy: to.rawValue) }
        return Acknowledgement()
    }
}

extension Keyspace {
    package var backupBranch: BackupBranch? { coordination.value(RowKey(.backupBranch)) }

    /// The history to which this state's backups belong; nil until the store has a history ID.
    package var backupHistory: HistoryID? { backupBranch?.id ?? historyID }
}
