import Consensus
import Primitives
import Storage
import Store

/// The files from which one store is restored to a time.
struct StoreSelection {
    let history: BackupHistory
    let time: RestoreTime
    let segment: RestorableSpan.Segment
    /// The full backups that may begin the restore, best first.
    let bases: [StoredFile]
    /// The entry at which the state ends, if that comes before the time.
    var lastIndex: UInt64?
    /// False if the log may yet continue, so that entries must be known to be committed.
    var appliesTail: Bool = true
    private let location: BackupFiles

    init(_ history: BackupHistory, at time: RestoreTime, assumesIdle: Bool = false, in location: BackupFiles)
        throws(BackupReadError)
    {
        let segment: RestorableSpan.Segment = try RestorableSpan(of: history, in: location)
            .segment(for: time, assumesIdle: assumesIdle)
        let fulls: [StoredFile] = history.files.filter {
            $0.name.isFull && segment.indexes.contains($0.name.last)
                && $0.name.last <= segment.period.indexes.upperBound
        }.sorted { ($0.name.last, $0.path) < ($1.name.last, $1.path) }
        // A binary search for the first backup with later changes, since each step costs a request.
        var low: Int = time == .latest ? fulls.count : 0
        var high: Int = fulls.count
        while low < high {
            let middle: Int = (low + high) / 2
            let header: BackupFiles.Outcome<CheckpointHeader> = try location.snapshotHeader(of: fulls[middle])
            if case .success(let header) = header,
                segment.period.isLater(header.index.rawValue, header.lastTime, than: time)
            {
                high = middle
            } else {
                low = middle + 1
            }
        }
        self.history = history
        self.time = time
        self.segment = segment
        self.location = location
        bases = fulls[..<high].reversed()
    }

    /// The time up to which the result is known to be complete.
    var completeUntil: WallTime { min(time.limit, segment.end) }

    /// The files that are read if none is damaged, in order.
    var files: [StoredFile] { bases.first.map { [$0] + makeReplay().chain(after: $0.name.last) } ?? [] }

    var bytes: Int { files.reduce(0) { $0 + $1.bytes } }

    /// An estimate of the state's size. Changes may overwrite each other, so they do not predict it.
    var stateBytes: Int { max(bases.first?.bytes ?? 0, time == .latest ? history.manifest?.bytes ?? 0 : 0) }

    private func makeReplay() -> LogReplay {
        var replay: LogReplay = LogReplay(history, in: location)
        replay.time = time
        replay.period = segment.period
        if let lastIndex {
            replay.period.indexes = min(segment.period.indexes.lowerBound, lastIndex)...lastIndex
        }
        return replay
    }

    /// Loads the state. `progress` gets the number of bytes read, and returns whether to continue.
    /// `onCatalogue` gets the full backup's state, and the state after each change of the catalogue.
    func load(progress: @escaping (Int) -> Bool, onCatalogue: (Keyspace) -> Void = { _ in })
        throws(BackupReadError) -> LoadedBackup
    {
        var skipped: [BackupReadError] = []
        for base in bases where base.name.last <= lastIndex ?? .max {
            guard var backup = try loadBase(base, skipped: &skipped, progress) else { continue }
            onCatalogue(backup.keyspace)
            try replay(onto: &backup, skipped: &skipped, progress, onCatalogue)
            if time != .latest { backup.laterLocks = history.manifest?.lockDelay ?? LockDelay() }
            backup.laterLocks.formUnion(history.successorLocks)
            backup.updateSummary()
            backup.summary.warnings += skipped.map { "\($0); other files were used instead" }
            return backup
        }
        throw skipped.first ?? BackupReadError(.outsideSpan, "no full backup is older than \(time)")
    }

    private func loadBase(
        _ base: StoredFile, skipped: inout [BackupReadError], _ progress: @escaping (Int) -> Bool
    )
        throws(BackupReadError) -> LoadedBackup?
    {
        switch try location.snapshotHeader(of: base) {
        case .failure(let error): skipped.append(error)
        case .success(let header)
        where segment.period.isLater(header.index.rawValue, header.lastTime, than: time): break
        case .success(let header) where header.cluster != history.cluster: skipped.append(foreign(base))
        case .success:
            switch try location.snapshot(base, progress: progress) {
            case .failure(let error): skipped.append(error)
            case .success(let backup) where backup.keyspace.backupHistory ?? history.id != history.id:
                skipped.append(foreign(base))
            case .success(let backup): return backup
            }
        }
        return nil
    }

    private func replay(
        onto backup: inout LoadedBackup, skipped: inout [BackupReadError], _ progress: (Int) -> Bool,
        _ onCatalogue: (Keyspace) -> Void
    ) throws(BackupReadError) {
        var replay: LogReplay = makeReplay()
        let baseBytes: Int = backup.summary.bytes
        let isComplete: Bool = try replay.run(
            on: &backup.keyspace, progress: { progress(baseBytes + $0) }, onCatalogue: onCatalogue)
        skipped += replay.skipped
        guard appliesTail, !isComplete, segment.end < time.limit else { return }
        try replay.applyTail(to: &backup.keyspace, onCatalogue: onCatalogue)
        if history.claims.contains(where: { $0.index > backup.position.index }) {
            backup.summary.warnings.append(
                "a node has written files after log entry \(backup.position.index), but they are missing; "
                    + "the others end at \(segment.end.rfc3339)")
        } else if time != .latest {
            backup.warnOfEnd(at: segment.end)
        }
    }

    private func foreign(_ file: StoredFile) -> BackupReadError {
        BackupReadError(.foreign, "\(file.path) belongs to another history")
    }
}
