import Consensus
package import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
import Store
package import WAL

/// Copies what the scheduled backups lack from the directory of a closed replica.
///
/// It needs no running replica and no quorum, so it works alike after a move, a deletion, a shutdown and a
/// crash. It can be repeated after any failure.
package struct FinalBackup: Sendable {
    package let directory: String
    /// The cluster ID of the replica's group.
    let cluster: ClusterID
    let node: String
    let logLimits: WAL.Limits
    package let plan: ScheduledBackups
    let source: BackupSource

    package init(
        directory: String, cluster: ClusterID, node: String, logLimits: WAL.Limits, plan: ScheduledBackups,
        source: BackupSource
    ) {
        self.directory = directory
        self.cluster = cluster
        self.node = node
        self.logLimits = logLimits
        self.plan = plan
        self.source = source
    }

    package func run() throws {
        // Data of another cluster, or data that has diverged, must stay out of the backups.
        guard let identity = try DataDirectory.owner(of: directory, on: ReadOnlyDisk()),
            identity.cluster == cluster,
            try OutOfServiceMarker.read(from: directory, on: ReadOnlyDisk()) == nil
        else { return }
        let replica: ClosedReplica = try ClosedReplica(
            directory, identity: identity, limits: logLimits, committed: source.committed)
        guard replica.committed > .zero else { return }
        let owner: BackupOwner = BackupOwner(
            node: node, writer: BackupOwner.writer(of: directory, salt: identity.salt),
            history: try saveSource(of: replica).history)
        if let conflict = source.conflict { throw BackupError(conflict) }
        let destination: any BackupDestination = try plan.open()
        let chain: LogChain = try chain(of: replica)
        let start: LogIndex = try ensureFullBackup(of: replica, chain, for: owner, in: destination)
        try replica.forEachBatch(after: start, upTo: replica.committed) {
            try write($0, of: replica, chain, for: owner, to: destination)
        }
        // The commit index reaches the disk late, so the remaining entries may have been acknowledged.
        var tail: [Entry] = []
        try replica.forEachBatch(after: replica.committed, upTo: replica.lastIndex) { tail += $0 }
        if start < replica.lastIndex { try write(tail, of: replica, chain, for: owner, to: destination) }
        if replica.committed >= source.committed {
            BackupWatermark(index: replica.committed, time: source.completeUntil).write(
                to: directory, for: plan)
        }
        writeMarker(after: replica.committed, chain, for: owner, to: destination)
    }

    private func chain(of replica: ClosedReplica) throws -> LogChain {
        guard !source.chain.isEmpty, source.committed >= replica.logBase else { return LogChain() }
        var chain: LogChain = source.chain
        try replica.forEachBatch(after: source.committed, upTo: replica.committed) { batch in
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
        after index: LogIndex, _ chain: LogChain, for owner: BackupOwner,
        to destination: any BackupDestination
    ) {
        guard let history = owner.history, index >= source.committed else { return }
        let claim: BackupMarker.Claim = .init(
            history: history, index: index, until: source.completeUntil, digest: chain.digest(at: index))
        plan.claims.record(claim, at: claim.until)
        try? BackupMarker(history: history, claims: [claim]).write(to: destination, node: node, isFinal: true)
    }

    /// Completes the source and saves it, so that a later attempt need not load the state.
    private func saveSource(of replica: ClosedReplica) throws -> BackupSource {
        let saved: BackupSource? = BackupSource.read(from: directory)
        var complete: BackupSource = BackupSource(
            namespace: source.namespace, history: source.history ?? saved?.history,
            committed: source.committed, completeUntil: source.completeUntil)
        if complete.history == nil, source.namespace != nil {
            complete.history = try replica.loadState().backupHistory
        }
        // A failing data disk is no reason to skip the backup.
        if complete != saved { try? complete.write(to: directory) }
        return complete
    }

    /// Writes a full backup unless the log continues one with the same recipients. Returns the entry after
    /// which to copy the log.
    private func ensureFullBackup(
        of replica: ClosedReplica, _ chain: LogChain, for owner: BackupOwner,
        in destination: any BackupDestination
    ) throws -> LogIndex {
        if let copied = source.copied, copied >= replica.logBase {
            try source.manifest?.write(to: destination)
            return copied
        }
        let names: [String]
        do {
            names = try destination.list()
        } catch let error as S3Error where error.code == "AccessDenied" {
            // The credentials may allow writing but not listing.
            names = []
        }
        let coverage: BackupCoverage = BackupCoverage(names.compactMap { BackupFileName($0) }, for: owner)
        if let file = coverage.contradiction(of: chain, upTo: replica.committed) {
            throw BackupError("\(file.text) is of another log")
        }
        try source.manifest?.write(to: destination)
        let start: LogIndex? = coverage.resumeIndex(logBase: replica.logBase)
        let recipients: RecipientsRecord = RecipientsRecord(in: directory, for: plan)
        if let start, coverage.reaches(min(start, replica.committed)), recipients.isCurrent { return start }
        recipients.beginChange()
        let startedAt: WallTime = Clock.wallTime()
        let full: LogIndex = try writeFullBackup(of: replica, chain, for: owner, to: destination)
        recipients.finishChange(at: startedAt)
        return min(start ?? full, full)
    }

    /// Returns the last entry in the backup.
    private func writeFullBackup(
        of replica: ClosedReplica, _ chain: LogChain, for owner: BackupOwner,
        to destination: any BackupDestination
    ) throws -> LogIndex {
        // The name has the time at which the replica was current, so that an outdated one does not look new.
        func name(_ index: LogIndex, _ term: Term, _ time: WallTime) -> String {
            owner.name(
                .full(index: index.rawValue, term: term.rawValue), at: max(time, source.completeUntil),
                in: chain
            ).text
        }
        guard let position = replica.checkpoint, position.index >= source.historyStart else {
            let state: Keyspace = try replica.loadState()
            var writer: Store.CheckpointWriter = Store.CheckpointWriter(state, cluster: cluster)
            try destination.write(name(state.appliedIndex, state.appliedTerm, state.lastTime)) {
                writer.next()
            }
            return state.appliedIndex
        }
        let file: WAL.CheckpointReader<ReadOnlyDisk> = try replica.checkpoints.read(position)
        try destination.write(name(position.index, position.term, try file.header().lastTime), copying: file)
        return position.index
    }

    private func write(
        _ entries: [Entry], of replica: ClosedReplica, _ chain: LogChain, for owner: BackupOwner,
        to destination: any BackupDestination
    ) throws {
        guard let first = entries.first?.index, let last = entries.last?.index else { return }
        // Later entries may have the same timestamp as the last one.
        let lastTime: WallTime? = entries.reversed().lazy.compactMap(\.commandTime).first
        var until: WallTime = WallTime(milliseconds: lastTime.map { $0.milliseconds - 1 } ?? 0)
        if last >= source.committed { until = max(until, source.completeUntil) }
        let base: BaseID? = try replica.checkpoint.map { BaseID(try replica.checkpoints.read($0).header()) }
        let previous: IncrementalFile.PreviousEntry = .init(
            term: replica.term(at: LogIndex(first.rawValue - 1)), fingerprint: nil)
        let origin: IncrementalFile.Origin = .init(
            writer: owner.writer, history: owner.history, base: base ?? .empty, previous: previous)
        let file: IncrementalFile = IncrementalFile(
            header: .init(cluster: cluster, until: until, origin: origin), entries: entries)
        let content: BackupFileName.Content =
            last <= replica.committed
            ? .changes(first: first.rawValue, last: last.rawValue)
            : .tail(first: first.rawValue, last: last.rawValue)
        try destination.write(owner.name(content, at: Clock.wallTime(), in: chain).text, bytes: file.encode())
    }
}
