import BackupStorage
import NodeSettings
import Primitives
import Workers

/// What a listing of the destination has shown.
struct BackupAudit: Sendable {
    let coverage: BackupCoverage
    /// The other histories in the directory.
    let otherHistories: [HistoryID]
    let fileCount: Int

    /// Also writes the manifest if it is missing or has changed.
    init(of plan: ScheduledBackups, for owner: BackupOwner, manifest: ManifestWriter) throws {
        let destination: any BackupDestination = try plan.open()
        try? manifest.flush(to: destination)
        let sizes: [String: Int] = try plan.target.openForReading().listing(of: "")?.files ?? [:]
        // An emptied file must not stand in for a new one. Some stores report no sizes at all.
        let emptied: [String] =
            sizes.values.contains { $0 > 0 }
            ? sizes.keys.filter { sizes[$0] == 0 && BackupFileName($0)?.tag == owner.tag } : []
        for name in emptied.sorted() { try? destination.remove(name) }
        let names: [String] = Set(sizes.keys).subtracting(emptied).sorted()
        manifest.invalidate(unlessAmong: names)
        try? manifest.flush(to: destination)
        let files: [BackupFileName] = names.compactMap { BackupFileName($0) }
        // Until a history has its ID, its nodes use other tags. Those have no marker, no manifest and
        // no later entries.
        let described: [String] = names.filter {
            BackupMarker.isMarker($0) || BackupManifest.parse(name: $0) != nil
        }
        let last: UInt64 = files.filter { $0.tag == owner.tag }.map(\.last).max() ?? .max
        let tags: [UInt64] = files.filter { file in
            guard let tag = file.tag, tag != owner.tag, !owner.owns(file) else { return false }
            return file.last > last
                || file.isFull && described.contains { $0.hasPrefix("\(HistoryID(tag)).") }
        }.compactMap(\.tag)
        coverage = BackupCoverage(files, for: owner)
        otherHistories = Set(tags).sorted().map { HistoryID($0) }
        fileCount = names.count
    }
}

/// Lists the destination between full backups, because a lifecycle rule or an operator may delete files.
struct BackupAuditor {
    private static let minInterval: Instant.TimeAmount = .seconds(2)
    private static let maxInterval: Instant.TimeAmount = .seconds(30)
    /// Long listings are rarer, because buckets charge for each page.
    private static let intervalPerFile: Instant.TimeAmount = .milliseconds(50)

    private var next: Instant = .zero
    private var running: (task: BackgroundTask<BackupAudit?>, expected: LogIndex)?

    mutating func expedite() { next = .zero }

    /// Retention may hide files from a listing that overlaps it.
    mutating func ignoreRunning() { running?.expected = .zero }

    /// Starts an audit if one is due. Returns a finished one, and whether files that it expected are missing.
    mutating func advance(
        _ plan: ScheduledBackups, for owner: BackupOwner, manifest: ManifestWriter, expecting index: LogIndex,
        on pool: WorkerPool, at now: Instant
    ) -> (audit: BackupAudit, isBroken: Bool)? {
        guard let (task, expected) = running else {
            guard next <= now else { return nil }
            next = now + min(max(plan.incrementalInterval, Self.minInterval), Self.maxInterval)
            // The backups themselves report a destination that fails, or that may not be listed.
            running = (
                BackgroundTask(on: pool) { _ in
                    try? BackupAudit(of: plan, for: owner, manifest: manifest)
                }, index
            )
            return nil
        }
        guard let result = task.result else { return nil }
        running = nil
        guard let audit = result else { return nil }
        if next != .zero { next = max(next, now + Self.intervalPerFile * audit.fileCount) }
        return (audit, expected > .zero && !audit.coverage.reaches(expected))
    }
}
