import NodeSettings
import Platform
import Primitives
import Storage

/// What a listing of the destination has shown.
struct BackupAudit: Sendable {
    let coverage: BackupCoverage
    /// The other histories in the directory.
    let otherHistories: [HistoryID]
    /// Those of them that have written files since this one began.
    let concurrentHistories: [HistoryID]
    let fileCount: Int

    /// Names have whole seconds, and a predecessor may still write its last files.
    private static let maxOverlap: Int64 = 1_000

    /// Also writes the manifest if it is missing or has changed.
    init(of plan: ScheduledBackups, for owner: BackupOwner, manifest: ManifestWriter?) throws {
        let destination: any BackupDestination = try plan.open()
        try? manifest?.flush(to: destination)
        let sizes: [String: Int] = try plan.target.openForReading().listing(of: "")?.files ?? [:]
        // An emptied file must not stand in for a new one. Some stores report no sizes at all.
        let emptied: [String] =
            sizes.values.contains { $0 > 0 }
            ? sizes.keys.filter { sizes[$0] == 0 && BackupFileName($0)?.tag == owner.tag } : []
        for name in emptied.sorted() { try? destination.remove(name) }
        let names: [String] = Set(sizes.keys).subtracting(emptied).sorted()
        manifest?.invalidate(unlessAmong: names)
        try? manifest?.flush(to: destination)
        let files: [BackupFileName] = names.compactMap { BackupFileName($0) }
        // Until a history has its ID, its nodes use other tags. Those have no marker, no manifest and
        // no later entries.
        let described: [String] = names.filter {
            BackupMarker.isMarker($0) || BackupManifest.parse(name: $0) != nil
        }
        let own: [BackupFileName] = files.filter { $0.tag == owner.tag }
        let last: UInt64 = own.map(\.last).max() ?? .max
        let others: [BackupFileName] = files.filter { file in
            guard let tag = file.tag, tag != owner.tag, !owner.owns(file) else { return false }
            return file.last > last
                || file.isFull && described.contains { $0.hasPrefix("\(HistoryID(tag)).") }
        }
        let tags: Set<UInt64> = Set(others.compactMap(\.tag))
        let start: Int64 = own.map { $0.time.milliseconds + Self.maxOverlap }.min() ?? .max
        let recent: [UInt64] = files.filter { $0.time.milliseconds > start }.compactMap(\.tag)
        coverage = BackupCoverage(files, for: owner)
        otherHistories = tags.sorted().map { HistoryID($0) }
        concurrentHistories = tags.intersection(recent).sorted().map { HistoryID($0) }
        fileCount = names.count
    }
}

/// Lists the destination between full backups, because a lifecycle rule or an operator may delete files, and
/// a copy of the disks may add some.
struct BackupAuditor {
    enum Outcome: Sendable {
        case listed(BackupAudit)
        /// The credentials may allow writing but not listing.
        case denied
        case failed(String)
    }

    private static let minInterval: Instant.TimeAmount = .seconds(2)
    private static let maxInterval: Instant.TimeAmount = .seconds(30)
    /// Long listings are rarer, because buckets charge for each page.
    private static let intervalPerFile: Instant.TimeAmount = .milliseconds(50)

    private var next: Instant = .zero
    /// When the last audit began, and the entry that it expected; nil if the next one must not wait its turn.
    private var last: (time: Instant, expected: LogIndex)?
    private var running: (task: BackgroundTask<Outcome>, expected: LogIndex)?

    mutating func expedite() { (next, last) = (.zero, nil) }

    /// Retention may hide files from a listing that overlaps it.
    mutating func ignoreRunning() { running?.expected = .zero }

    /// Starts an audit if one is due. Returns a finished one, and the entry that its files should reach.
    ///
    /// `peers` replicas take turns while they are idle, so that their number adds no requests.
    mutating func advance(
        _ plan: ScheduledBackups, for owner: BackupOwner, manifest: ManifestWriter?,
        expecting index: LogIndex,
        among peers: Int, on pool: WorkerPool, at now: Instant
    ) -> (outcome: Outcome, expected: LogIndex)? {
        guard let (task, expected) = running else {
            let interval: Instant.TimeAmount = min(
                max(plan.incrementalInterval, Self.minInterval), Self.maxInterval)
            guard next <= now else { return nil }
            if let last, last.expected == index, peers > 1 {
                let round: Int64 = interval.nanoseconds * Int64(peers)
                let phase: Int64 = Int64(owner.tag % UInt64(round))
                guard (now.nanoseconds + phase) / round > (last.time.nanoseconds + phase) / round else {
                    return nil
                }
            }
            (next, last) = (now + interval, (now, index))
            running = (BackgroundTask(on: pool) { _ in Self.run(plan, for: owner, manifest) }, index)
            return nil
        }
        guard let outcome = task.result else { return nil }
        running = nil
        if case .listed(let audit) = outcome, next != .zero {
            next = max(next, now + Self.intervalPerFile * audit.fileCount)
        }
        if case .failed = outcome { last = nil }
        return (outcome, expected)
    }

    private static func run(_ plan: ScheduledBackups, for owner: BackupOwner, _ manifest: ManifestWriter?)
        -> Outcome
    {
        do {
            return .listed(try BackupAudit(of: plan, for: owner, manifest: manifest))
        } catch let error as S3Error where error.code == "AccessDenied" {
            return .denied
        } catch { return .failed("\(error)") }
    }
}
