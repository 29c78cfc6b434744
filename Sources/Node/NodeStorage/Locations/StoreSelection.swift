import BackupStorage
import Consensus
import Primitives
import Store

/// The files from which one store is restored to a time.
struct StoreSelection {
    let history: BackupHistory
    let time: RestoreTime
    let segment: RestorableSpan.Segment
    /// The full backups that may begin the restore, best first.
    let bases: [StoredFile]
    private let location: BackupFiles

    init(_ history: BackupHistory, at time: RestoreTime, assumesIdle: Bool = false, in location: BackupFiles)
        throws(BackupReadError)
    {
        let segment: RestorableSpan.Segment = try RestorableSpan(of: history, in: location)
            .segment(for: time, assumesIdle: assumesIdle)
        let fulls: [StoredFile] = history.files.filter {
            $0.name.isFull && segment.indexes.contains($0.name.last)
        }.sorted { ($0.name.last, $0.path) < ($1.name.last, $1.path) }
        // A binary search for the first backup with later changes, since each step costs a request.
        var low: Int = time == .latest ? fulls.count : 0
        var high: Int = fulls.count
        while low < high {
            let middle: Int = (low + high) / 2
            let header: BackupFiles.Outcome<CheckpointHeader> = try location.snapshotHeader(of: fulls[middle])
            if case .success(let header) = header, header.lastTime > time.limit {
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
    var files: [StoredFile] {
        guard var last: StoredFile = bases.first else { return [] }
        let changes: [StoredFile] = changes(after: last.name.last)
        var files: [StoredFile] = [last]
        while last.name.isFull || last.name.time <= time.limit,
            let next = changes.first(where: { $0.contains(entryAfter: last.name.last) })
        {
            files.append(next)
            last = next
        }
        return files
    }

    var bytes: Int { files.reduce(0) { $0 + $1.bytes } }

    /// Returns the incremental files after an entry, those that reach furthest first.
    private func changes(after index: UInt64) -> [StoredFile] {
        history.files.filter { !$0.name.isFull && $0.name.isCommitted && $0.name.last > index }.sorted {
            ($0.name.last, $1.path) > ($1.name.last, $0.path)
        }
    }

    /// Loads the state. `progress` gets the number of bytes read, and returns whether to continue.
    /// `onCatalogue` gets the full backup's state, and the state after each change of the catalogue.
    func load(progress: @escaping (Int) -> Bool, onCatalogue: (Keyspace) -> Void = { _ in })
        throws(BackupReadError) -> LoadedBackup
    {
        var skipped: [BackupReadError] = []
        for base in bases {
            guard var backup = try loadBase(base, skipped: &skipped, progress) else { continue }
            onCatalogue(backup.keyspace)
            try replay(onto: &backup, skipped: &skipped, progress, onCatalogue)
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
        case .success(let header) where header.lastTime > time.limit: break
        case .success(let header) where header.cluster != history.cluster: skipped.append(foreign(base))
        case .success:
            switch try location.snapshot(base, progress: progress) {
            case .failure(let error): skipped.append(error)
            case .success(let backup) where backup.keyspace.historyID ?? history.id != history.id:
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
        var pending: [StoredFile] = changes(after: backup.header.index.rawValue)
        var bytes: Int = backup.summary.bytes
        var fingerprint: UInt32?
        var failure: BackupReadError?
        var reached: WallTime = backup.header.lastTime
        while let next = pending.firstIndex(where: { $0.contains(entryAfter: backup.position.index.rawValue) }
        ) {
            let file: StoredFile = pending.remove(at: next)
            bytes += file.bytes
            guard progress(bytes) else { throw BackupReadError(.cancelled, "the restore was cancelled") }
            switch try location.incremental(file) {
            case .failure(let error): failure = error
            case .success(let contents) where !continues(contents, from: backup.position, fingerprint):
                failure = foreign(file)
            case .success(let contents):
                if let error = failure.take() { skipped.append(error) }
                guard apply(contents.entries, to: &backup.keyspace, onCatalogue) else { return }
                fingerprint = contents.entries.last.map(IncrementalFile.fingerprint)
                reached = max(reached, contents.header.until)
            }
        }
        if let failure {
            guard reached < time.limit else { return }
            throw BackupReadError(
                failure.kind,
                "\(failure), and no other file has its entries; the files before it can be restored with "
                    + "--at \(reached.rfc3339)")
        }
        guard segment.end < time.limit else { return }
        try applyTail(to: &backup.keyspace, onCatalogue)
        if history.claims.contains(where: { $0.index > backup.position.index }) {
            backup.summary.warnings.append(
                "a node has written files after log entry \(backup.position.index), but they are missing; "
                    + "the others end at \(segment.end.rfc3339)")
        } else if time != .latest {
            backup.warnOfEnd(at: segment.end)
        }
    }

    private func applyTail(to keyspace: inout Keyspace, _ onCatalogue: (Keyspace) -> Void)
        throws(BackupReadError)
    {
        var tails: [IncrementalFile] = []
        let last: UInt64 = keyspace.appliedIndex.rawValue
        for file in history.files where !file.name.isCommitted && file.contains(entryAfter: last) {
            tails.append(try location.incremental(file).get())
        }
        _ = apply(keyspace.newestTail(of: tails), to: &keyspace, onCatalogue)
    }

    /// Returns false if it has stopped at an entry after the restore time.
    private func apply(_ entries: [Entry], to keyspace: inout Keyspace, _ onCatalogue: (Keyspace) -> Void)
        -> Bool
    {
        for entry in entries where entry.index > keyspace.appliedIndex {
            if case .time(let limit) = time, let proposed = entry.commandTime, proposed > limit {
                return false
            }
            if keyspace.replay(entry) { onCatalogue(keyspace) }
        }
        return true
    }

    /// Returns whether a file agrees with the last entry that was applied.
    private func continues(_ file: IncrementalFile, from position: LogPosition, _ fingerprint: UInt32?)
        -> Bool
    {
        let origin: IncrementalFile.Origin? = file.header.origin
        guard file.header.cluster == history.cluster, origin?.history ?? history.id == history.id else {
            return false
        }
        let shared: IncrementalFile.PreviousEntry? = file.entries.first { $0.index == position.index }.map {
            IncrementalFile.PreviousEntry(term: $0.term, fingerprint: IncrementalFile.fingerprint(of: $0))
        }
        guard let previous = shared ?? origin?.previous else {
            return file.entries.allSatisfy { $0.term >= position.term }
        }
        guard previous.term == position.term else { return false }
        return fingerprint == nil || previous.fingerprint == nil || previous.fingerprint == fingerprint
    }

    private func foreign(_ file: StoredFile) -> BackupReadError {
        BackupReadError(.foreign, "\(file.path) belongs to another history")
    }
}

extension StoredFile {
    fileprivate func contains(entryAfter index: UInt64) -> Bool {
        name.last > index && name.first <= index + 1
    }
}
