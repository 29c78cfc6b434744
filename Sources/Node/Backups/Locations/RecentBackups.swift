import Platform
package import Primitives

/// Plans a restore right after a mistake, when the last changes before it may not be backed up yet.
package struct RecentBackups: Sendable {
    package static let retryInterval: Instant.TimeAmount = .seconds(1)
    /// A little more than the default interval of incremental backups.
    private static let maxLagMilliseconds: Int64 = 90_000
    /// For how long the replicas of a deleted namespace may take to write their final backups.
    private static let closingMilliseconds: Int64 = 10_000
    /// For how long the nodes may take to write the files that a restore has asked for.
    private static let flushMilliseconds: Int64 = 5_000
    private static let maxClockSkewMilliseconds: Int64 = 2_000

    let name: String
    let time: RestoreTime
    private let isDeleted: Bool
    /// Whether the nodes are asked to back up the namespace now.
    package var isFlushing: Bool = false
    /// The history that the client of a node has chosen.
    package var history: HistoryID?
    private let start: Int64 = Clock.wallTime().milliseconds

    package init(namespace: String, at time: RestoreTime, isDeleted: Bool = false) {
        name = namespace
        self.time = time
        self.isDeleted = isDeleted
    }

    /// Returns nil while the files for a recent time, or a deleted namespace's final backups, are expected.
    func tryPlan(in repository: BackupRepository) throws(BackupReadError) -> NamespacePlan? {
        let elapsed: Int64 = Clock.wallTime().milliseconds - start
        let awaitsFlush: Bool = isFlushing && !isDeleted && elapsed < Self.flushMilliseconds
        // Until it closes, a restored replica's manifest may still say that it has never served.
        let awaitsClose: Bool = isDeleted && time == .latest && elapsed < Self.closingMilliseconds
        let plan: NamespacePlan
        do throws(BackupReadError) { plan = try repository.plan(namespace: name, at: time) } catch {
            // The first backups of a new or restored namespace may be on their way.
            if awaitsFlush, error.kind == .notFound { return nil }
            guard error.isAfterEnd, awaitsFlush || awaitsClose || isRecent(time.limit) else { throw error }
            return nil
        }
        // The history that settles an ambiguity may be that of a restore whose first backup is on its way.
        let isOutdated: Bool = plan.stores.compactMap(\.activeUntil).contains { $0.milliseconds < start }
        if let ambiguity = plan.ambiguity {
            if time == .latest, awaitsFlush, isOutdated || plan.stores.contains(where: \.isClosed) {
                return nil
            }
            throw BackupReadError(.foreign, ambiguity)
        }
        guard time == .latest else { return plan }
        // The live namespace's files do not matter if an earlier one was chosen.
        if !repository.choice.required.isEmpty, plan.stores.allSatisfy(\.isClosed) { return plan }
        let open: [WallTime] = plan.stores.filter { !$0.isClosed }.compactMap(\.activeUntil)
        if awaitsFlush, isOutdated { return nil }
        return awaitsClose && (open + plan.openHistories).contains(where: isRecent) ? nil : plan
    }

    /// Blocks until the expected files exist. `onWait` is called once if they don't yet.
    package func plan(in repository: BackupRepository, onWait: () -> Void) throws(BackupReadError)
        -> NamespacePlan
    {
        if let plan = try tryPlan(in: repository) { return plan }
        onWait()
        while true {
            CurrentThread.sleep(for: Self.retryInterval)
            if let plan = try tryPlan(in: repository) { return plan }
        }
    }

    private func isRecent(_ time: WallTime) -> Bool {
        time.milliseconds <= start + Self.maxClockSkewMilliseconds
            && time.milliseconds > Clock.wallTime().milliseconds - Self.maxLagMilliseconds
    }
}
