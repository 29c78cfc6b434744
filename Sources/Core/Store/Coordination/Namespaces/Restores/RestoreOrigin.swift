package import Primitives

/// What a state was restored from.
struct RestoreOrigin: FieldCodable {
    static let maxAncestors: Int = 32

    /// The earlier histories, the parent first.
    var ancestors: [HistoryID] = []
    /// The parent's last revision.
    var revision: Revision = .zero

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&ancestors)
        try f.hidden(&revision)
    }
}

extension Keyspace {
    var restoreOrigin: RestoreOrigin? {
        history.origin == nil ? nil : coordination.value(RowKey(.restoreOrigin))
    }

    /// The histories that ``backupHistory`` continues, the parent first. Restores below level 5 record none.
    package var ancestors: [HistoryID] { (backupBranch?.ancestors ?? []) + (restoreOrigin?.ancestors ?? []) }

    /// Returns the time of an ancestor's last change that this history has; nil if it was not recorded.
    package func forkTime(from ancestor: HistoryID) -> WallTime? {
        coordination.value(Self.forkRow(of: ancestor))
    }

    private static func forkRow(of ancestor: HistoryID) -> RowKey { RowKey(.restoreOrigin, "\(ancestor)") }

    mutating func recordRestoreOrigin() {
        let all: [HistoryID] = (backupHistory.map { [$0] } ?? []) + ancestors
        if rules.recordsForks, let id = backupHistory { coordination.set(Self.forkRow(of: id), lastTime) }
        for id in all.dropFirst(RestoreOrigin.maxAncestors) { coordination.remove(Self.forkRow(of: id)) }
        coordination.set(
            RowKey(.restoreOrigin),
            RestoreOrigin(ancestors: Array(all.prefix(RestoreOrigin.maxAncestors)), revision: revision))
    }
}
