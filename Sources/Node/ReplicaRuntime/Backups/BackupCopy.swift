// The worker that copies one snapshot to the scheduled backup destination and applies the retention policy.
import Backups
import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

/// A scheduled backup that is due.
struct BackupJob: Sendable {
    let position: LogPosition
    let plan: ScheduledBackups
    let owner: BackupOwner
    /// Where the store has the small files of its backups.
    let directory: String
    /// The names of the nodes that have a replica of the group. Each of them expires its own files.
    let members: Set<String>
    /// The time at which the backup became due.
    let time: WallTime
    /// Partial incremental files dated at or after this time may still be being written, and must not be
    /// deleted.
    let changesSince: WallTime
    var manifest: ManifestWriter = ManifestWriter()
    var chain: LogChain = LogChain()
    var applied: LogIndex = LogIndex(.max)
    var shard: ShardStay?
}

/// Copies one snapshot to the backup destination.
struct BackupCopy: ~Copyable, PoolWorker {
    /// A copy that has begun.
    struct Transfer {
        let destination: any BackupDestination
        let base: BackupBase
        /// Nil if the destination already has the backup.
        var upload: SnapshotUpload?
        /// The files to delete after a success.
        let expired: [String]
        let retentionFailure: String?
        let untagged: Int
    }

    /// The copy is throttled, because the destination may be on the same disk as the log.
    private static var bytesPerSecond: Int { 16 << 20 }
    /// A retention pass stops after this many failed deletions.
    private static var maxFailedDeletions: Int { 8 }

    let source: any SnapshotSource
    let job: BackupJob
    let reports: Mailbox<ReplicaInput>
    let pacer: BulkPacer
    private let startedAt: Instant = Clock.now()
    var transfer: Transfer?

    mutating func step() -> Instant? {
        do {
            var current: Transfer = try transfer.take() ?? begin(in: job.plan.open())
            if let bytes = try current.upload?.advance(from: source) {
                transfer = current
                return nextStep(after: bytes, at: Clock.now())
            }
            current.upload = nil
            report(finish(current))
        } catch let error as CheckpointError {
            if !(source is FrozenSnapshot) {
                reports.deliver(.checkpoint(.damaged(job.position, "\(error)")))
            }
            report(nil, failure: "the node's snapshot is damaged: \(error)")
        } catch { report(nil, failure: "\(error)") }
        return nil
    }

    private func report(_ progress: BackupProgress?, failure: String? = nil) {
        reports.deliver(.scheduledBackup(progress, failure: failure), for: job.shard)
    }

    func nextStep(after bytes: Int, at now: Instant) -> Instant {
        let earliest: Instant = now + .microseconds(bytes / (Self.bytesPerSecond / 1_000_000))
        // A node that is always busy must still keep its schedule.
        let isUrgent: Bool = (now - startedAt) * 2 > job.plan.interval
        return isUrgent ? earliest : max(earliest, pacer.reserve(bytes, at: now))
    }

    /// Lists and cleans up the destination, and creates the file.
    func begin(in destination: any BackupDestination) throws -> Transfer {
        let job: BackupJob = job
        let base: BackupBase = BackupBase(id: BaseID(try source.header()), bytes: source.bytes)
        var names: [String] = []
        var retentionFailure: String?
        do {
            names = try destination.list()
        } catch let error as S3Error where error.code == "AccessDenied" {
            // The credentials may allow writing but not listing. The backup can proceed; only retention
            // fails.
            retentionFailure = error.description
        }
        let present: [BackupFileName] = names.compactMap { BackupFileName($0) }
        if let file = job.foreignFile(among: present) { throw BackupError("\(file.text) is of another log") }
        destination.restrictPermissions()
        let spanBase: BackupFileName? = job.spanBase(among: present)
        destination.removeUnfinished {
            BackupFileName($0).map { job.isAbandoned($0) || job.isExpiredOrphan($0, base: spanBase) } ?? false
        }
        var ownFiles = present.filter(job.owner.owns)
        let name = job.owner.name(
            .full(index: job.position.index.rawValue, term: job.position.term.rawValue), at: job.time,
            in: job.chain)
        let coverage: BackupCoverage? =
            retentionFailure == nil ? BackupCoverage(present, for: job.owner) : nil
        report(.began(base, coverage, isFirst: !ownFiles.contains(where: \.isFull)))
        var upload: SnapshotUpload?
        // If the destination could not be listed, the backup is uploaded again, because a bucket lifecycle
        // rule may have deleted the earlier copy.
        if !ownFiles.contains(where: { $0.content == name.content && job.isFresh($0) })
            || !job.recipients.isCurrent
        {
            job.recipients.beginChange()
            try freeSpace(in: destination, among: &ownFiles)
            job.manifest.invalidate()
            try job.manifest.flush(to: destination)
            upload = try SnapshotUpload(name.text, in: destination)
            if !ownFiles.contains(name) { ownFiles.append(name) }
        }
        let orphans: [BackupFileName] = present.filter { job.isExpiredOrphan($0, base: spanBase) }
        let expired: [BackupFileName] = job.expired(among: ownFiles) + orphans
        let markers: [String] = spanBase == nil ? [] : names.filter { job.isOrphanMarker($0, among: present) }
        return Transfer(
            destination: destination, base: base, upload: upload,
            expired: expired.map(\.text) + markers,
            retentionFailure: retentionFailure,
            untagged: present.count { $0.tag == nil && $0.node == job.owner.node })
    }

    /// Applies the retention policy after the file has been written.
    func finish(_ transfer: Transfer) -> BackupProgress {
        job.recipients.finishChange(at: job.time)
        let failure: String? =
            transfer.retentionFailure ?? Self.remove(transfer.expired, from: transfer.destination)
        return .finished(transfer.base, retentionFailure: failure, untagged: transfer.untagged)
    }

    /// Deletes expired files before a backup, if that frees enough space for it. Retention otherwise runs
    /// only after a successful backup, so a full destination would stay full.
    private func freeSpace(in destination: any BackupDestination, among ownFiles: inout [BackupFileName])
        throws
    {
        let needed = source.bytes + BackupBase.spareBytes
        guard var free = destination.freeBytes, free < needed else { return }
        var retention = job.plan.retention
        retention.count = 1
        let expired = retention.expired(ownFiles, at: job.time).map { ($0, destination.size(of: $0.text)) }
        guard expired.reduce(free, { $0 + $1.1 }) >= needed else { return }
        for (file, size) in expired where free < needed {
            try destination.remove(file.text)
            ownFiles.removeAll { $0 == file }
            free += size
        }
    }

    /// Deletes the files and returns the first failure, if any. One locked file does not prevent the deletion
    /// of the others.
    private static func remove(_ files: [String], from destination: any BackupDestination) -> String? {
        var failures: [String] = []
        for file in files where failures.count < maxFailedDeletions {
            do {
                try destination.remove(file)
            } catch let error as S3Error where error.status == 0 || error.isTransient {
                // The S3 server is unavailable. Stop, because each further deletion would exhaust its retries
                // and delay the next backup.
                return failures.first ?? error.description
            } catch { failures.append("\(error)") }
        }
        return failures.first
    }
}

extension BackupJob {
    var recipients: RecipientsRecord { RecipientsRecord(in: directory, for: plan) }

    /// Backups for earlier recipients stay only for the span. An idle store would take far longer to replace
    /// them by count.
    func expired(among ownFiles: [BackupFileName]) -> [BackupFileName] {
        var retention: BackupRetention = plan.retention
        if let changedAt = recipients.changedAt {
            retention.count = min(retention.count, ownFiles.count { $0.isFull && $0.time >= changedAt })
        }
        return retention.expired(ownFiles, at: time)
    }

    /// Returns a file of another log, for which retention would delete this log's backups.
    func foreignFile(among files: [BackupFileName]) -> BackupFileName? {
        let ahead: [BackupFileName] =
            files.filter { $0.isFull && owner.owns($0) } + [spanBase(among: files)].compactMap(\.self)
        return BackupCoverage(files, for: owner).contradiction(of: chain, upTo: position.index)
            ?? ahead.first { $0.last > applied.rawValue }
    }

    func isFresh(_ file: BackupFileName) -> Bool {
        abs(time.milliseconds - file.time.milliseconds) <= plan.retention.refreshAge
    }

    func spanBase(among files: [BackupFileName]) -> BackupFileName? {
        plan.retention.spanBase(among: files, tag: owner.tag, at: time)
    }

    /// Whether a node that no longer has a replica wrote the file, and no restore in the span needs it.
    func isExpiredOrphan(_ file: BackupFileName, base: BackupFileName?) -> Bool {
        guard let base, file.node != owner.node, !members.contains(file.node) else { return false }
        return plan.retention.isSuperseded(file, by: base, at: time)
    }

    /// Whether this is the marker or the manifest of a former replica whose other files have all expired.
    func isOrphanMarker(_ name: String, among files: [BackupFileName]) -> Bool {
        let history: HistoryID = HistoryID(owner.tag)
        let writer: String? = BackupManifest.parse(name: name).flatMap {
            $0.history == history ? $0.node : nil
        }
        guard let node = writer ?? BackupMarker.node(of: name, in: history) else { return false }
        return !members.contains(node) && !files.contains { $0.tag == owner.tag && $0.node == node }
    }

    /// Whether an unfinished file with this name will never be completed, and this node may delete it.
    func isAbandoned(_ file: BackupFileName) -> Bool {
        if owner.owns(file) { return file.isFull || file.time < changesSince }
        // A file name without an owner tag may belong to another cluster's node of the same name. Delete such
        // a partial file only after an hour.
        return file.tag == nil && file.node == owner.node
            && time.milliseconds - file.time.milliseconds > 3_600_000
    }
}
