import Consensus
import NodeSettings
import Platform
import Primitives
import Storage
import Store

/// Writes the files that the backups lack of one closed store. It can be repeated after any failure.
struct FinalCopy: Sendable {
    /// Where the store has the small files of its backups.
    let directory: String
    let cluster: ClusterID
    let owner: BackupOwner
    let plan: ScheduledBackups
    var source: BackupSource
    /// Whether another group may have written the store's later files.
    var isContinued: Bool = false

    func write(_ log: some ClosedLog) throws {
        if let conflict = source.conflict { throw BackupError(conflict) }
        let destination: any BackupDestination = try plan.open()
        let chain: LogChain = try chain(of: log)
        let start: LogIndex = try ensureFullBackup(of: log, chain, in: destination)
        try log.forEachBatch(after: start, upTo: log.committed) {
            try write($0, of: log, chain, to: destination)
        }
        // The commit index reaches the disk late, so the remaining entries may have been acknowledged.
        var tail: [Entry] = []
        try log.forEachBatch(after: log.committed, upTo: log.lastIndex) { tail += $0 }
        if start < log.lastIndex { try write(tail, of: log, chain, to: destination) }
        if log.committed >= source.committed {
            BackupWatermark(index: log.committed, time: source.completeUntil).write(
                to: directory, for: plan)
        }
        writeMarker(after: log.committed, chain, to: destination)
    }

    private func chain(of log: some ClosedLog) throws -> LogChain {
        guard !source.chain.isEmpty, source.committed >= log.logBase else { return LogChain() }
        var chain: LogChain = source.chain
        try log.forEachBatch(after: source.committed, upTo: log.committed) { batch in
            for entry in batch {
                chain.append(
                    index: entry.index, term: entry.term,
                    command: entry.kind == .command ? entry.payload : nil)
            }
        }
        return chain
    }

    /// Records that the store was idle from its last entry until it closed. Only the length of its span
    /// depends on that, so a failure does not keep the directory.
    private func writeMarker(
        after index: LogIndex, _ chain: LogChain, to destination: any BackupDestination
    ) {
        guard let history = owner.history, index >= source.committed else { return }
        let claim: BackupMarker.Claim = .init(
            history: history, index: index, until: source.completeUntil, digest: chain.digest(at: index))
        plan.claims.record(claim, at: claim.until)
        try? BackupMarker(history: history, claims: [claim]).write(
            to: destination, node: owner.node, isFinal: true)
    }

    /// Writes a full backup unless the log continues one with the same recipients. Returns the entry after
    /// which to copy the log.
    private func ensureFullBackup(
        of log: some ClosedLog, _ chain: LogChain, in destination: any BackupDestination
    ) throws -> LogIndex {
        if let copied = source.copied, copied >= log.logBase {
            try source.manifest?.write(to: destination)
            return copied
        }
        let files: [BackupFileName] = try destination.listIfAllowed().compactMap { BackupFileName($0) }
        let all: BackupCoverage = BackupCoverage(files, for: owner)
        let coverage: BackupCoverage = isContinued ? all.upTo(log.committed) : all
        if let file = coverage.contradiction(of: chain, upTo: log.committed) {
            throw BackupError("\(file.text) is of another log")
        }
        try source.manifest?.write(to: destination)
        let start: LogIndex? =
            isContinued
            ? coverage.resumeIndex(logBase: log.logBase, end: log.committed)
            : coverage.resumeIndex(logBase: log.logBase)
        let recipients: RecipientsRecord = RecipientsRecord(in: directory, for: plan)
        if let start, coverage.reaches(min(start, log.committed)), recipients.isCurrent { return start }
        recipients.beginChange()
        let startedAt: WallTime = Clock.wallTime()
        let full: LogIndex = try writeFullBackup(of: log, chain, to: destination)
        recipients.finishChange(at: startedAt)
        return min(start ?? full, full)
    }

    /// Returns the last entry in the backup.
    private func writeFullBackup(
        of log: some ClosedLog, _ chain: LogChain, to destination: any BackupDestination
    ) throws -> LogIndex {
        let snapshot: any SnapshotSource = try log.snapshot(notBefore: source.historyStart, cluster: cluster)
        let header: CheckpointHeader = try snapshot.header()
        // The name has the time at which the replica was current, so that an outdated one does not look new.
        let name: BackupFileName = owner.name(
            .full(index: header.index.rawValue, term: header.term.rawValue),
            at: max(header.lastTime, source.completeUntil), in: chain)
        try destination.write(name.text, copying: snapshot)
        return header.index
    }

    private func write(
        _ entries: [Entry], of log: some ClosedLog, _ chain: LogChain, to destination: any BackupDestination
    ) throws {
        guard let first = entries.first?.index, let last = entries.last?.index else { return }
        // Later entries may have the same timestamp as the last one.
        let lastTime: WallTime? = entries.reversed().lazy.compactMap(\.commandTime).first
        var until: WallTime = WallTime(milliseconds: lastTime.map { $0.milliseconds - 1 } ?? 0)
        if last >= source.committed { until = max(until, source.completeUntil) }
        let previous: IncrementalFile.PreviousEntry = .init(
            term: log.term(at: LogIndex(first.rawValue - 1)), fingerprint: nil)
        let origin: IncrementalFile.Origin = .init(
            writer: owner.writer, history: owner.history, base: try log.base(), previous: previous)
        let file: IncrementalFile = IncrementalFile(
            header: .init(cluster: cluster, until: until, origin: origin), entries: entries)
        let content: BackupFileName.Content =
            last <= log.committed
            ? .changes(first: first.rawValue, last: last.rawValue)
            : .tail(first: first.rawValue, last: last.rawValue)
        try destination.write(owner.name(content, at: Clock.wallTime(), in: chain).text, bytes: file.encode())
    }
}

extension BackupDestination {
    /// The credentials may allow writing but not listing.
    func listIfAllowed() throws -> [String] {
        do { return try list() } catch let error as S3Error where error.code == "AccessDenied" { return [] }
    }
}
