import Consensus
import Primitives
import Storage
import Store

/// Applies incremental files to a full backup's state. Every restore and verification uses it.
struct LogReplay {
    private static let maxPrefetchBytes: Int = 8 << 20

    /// The replay ends at this time, or with the period.
    var time: RestoreTime = .latest
    var period: ClockPeriod = ClockPeriod()
    /// Whether files whose entries are already applied are read too, and must agree with them.
    var comparesCopies: Bool = false
    /// The markers' claims about the history. They must be of the same log as the files.
    var claims: [BackupMarker.Claim] = []
    /// The state is known to be complete up to this time.
    private(set) var completeUntil: WallTime = WallTime(milliseconds: 0)
    /// The failures that other files have made up for.
    private(set) var skipped: [BackupReadError] = []
    /// The incremental files that have not been read, the best first.
    private(set) var pending: [StoredFile]

    private let files: [StoredFile]
    private let tails: [StoredFile]
    private let cluster: ClusterID?
    private let history: HistoryID?
    private let location: BackupFiles
    private var prefetched: [String: BackupFiles.Outcome<IncrementalFile>] = [:]
    /// The fingerprints of the applied entries with which files end.
    private var fingerprints: [UInt64: UInt32] = [:]
    private let fileEnds: Set<UInt64>

    init(_ files: [StoredFile], cluster: ClusterID?, history: HistoryID?, in location: BackupFiles) {
        pending = files.filter { !$0.name.isFull && $0.name.isCommitted }.sorted {
            ($0.name.last, $1.path) > ($1.name.last, $0.path)
        }
        tails = files.filter { !$0.name.isCommitted }
        fileEnds = Set(pending.map(\.name.last))
        self.files = files
        self.cluster = cluster
        self.history = history
        self.location = location
    }

    init(_ history: BackupHistory, in location: BackupFiles) {
        self.init(history.files, cluster: history.cluster, history: history.id, in: location)
        claims = history.claims
    }

    /// Returns the files that are read after an entry if none is damaged, in order.
    func chain(after index: UInt64, limit: Int = .max) -> [StoredFile] {
        var files: [StoredFile] = []
        var last: UInt64 = index
        while files.count < limit, last < period.indexes.upperBound,
            let next = pending.first(where: { $0.contains(entryAfter: last) })
        {
            files.append(next)
            last = next.name.last
            if period.isLater(last, next.name.time, than: time) { break }
        }
        return files
    }

    /// Returns whether the files reach the end of the replay. `progress` gets the number of bytes read, and
    /// returns whether to continue. `onCatalogue` gets the state after each change of the catalogue.
    mutating func run(
        on state: inout Keyspace, progress: (Int) -> Bool = { _ in true },
        onCatalogue: (Keyspace) -> Void = { _ in }
    ) throws(BackupReadError) -> Bool {
        let base: UInt64 = state.appliedIndex.rawValue
        pending.removeAll { $0.name.last <= base }
        if comparesCopies { pending.sort { ($0.name.time, $0.path) < ($1.name.time, $1.path) } }
        if period.indexes.contains(base) { completeUntil = period.time(of: state.lastTime) }
        var bytes: Int = 0
        var failure: BackupReadError?
        // A shorter copy makes up for only some entries of an unusable file.
        var lastUnread: UInt64 = 0
        var hasEnded: Bool = base == period.indexes.upperBound
        while !hasEnded, let file = try takeFile(after: state.appliedIndex.rawValue) {
            bytes += file.bytes
            try location.checkMemory()
            guard progress(bytes) else { throw BackupReadError(.cancelled, "the restore was cancelled") }
            switch try read(file) {
            case .failure(let error):
                lastUnread = max(lastUnread, file.name.last)
                if let earlier = exchange(&failure, with: error) { skipped.append(earlier) }
            case .success(let contents) where !continues(contents, state):
                failure = contradiction(file)
                if comparesCopies, beginsInTime(contents) { throw contradiction(file) }
            case .success(let contents):
                hasEnded = try apply(contents.entries, to: &state, onCatalogue)
                if hasEnded || file.name.last >= lastUnread, let error = failure.take() {
                    skipped.append(error)
                }
                guard period.indexes.contains(file.name.last) else { continue }
                completeUntil = max(completeUntil, period.time(of: contents.header.until))
            }
        }
        try checkChain(of: state)
        if comparesCopies || time != .latest { try compareCopies(with: state) }
        if hasEnded || completeUntil >= time.limit { return true }
        guard let failure else { return false }
        // A marker may show that the unusable file has no entry before the time.
        for claim in claims
        where claim.index <= state.appliedIndex && period.indexes.contains(claim.index.rawValue) {
            completeUntil = max(completeUntil, period.time(of: claim.until))
        }
        if completeUntil >= time.limit { return true }
        throw BackupReadError(
            failure.kind,
            "\(failure), and no other file has its entries; the files before it can be restored with "
                + "--at \(completeUntil.rfc3339)")
    }

    /// Applies the entries that a closed replica did not know to be committed.
    mutating func applyTail(to state: inout Keyspace, onCatalogue: (Keyspace) -> Void = { _ in })
        throws(BackupReadError)
    {
        var files: [IncrementalFile] = []
        for tail in tails where tail.contains(entryAfter: state.appliedIndex.rawValue) {
            files.append(try read(tail).get())
        }
        _ = try apply(state.newestTail(of: files), to: &state, onCatalogue)
    }

    private mutating func takeFile(after index: UInt64) throws(BackupReadError) -> StoredFile? {
        guard let next = pending.firstIndex(where: { $0.contains(entryAfter: index) }) else { return nil }
        if prefetched[pending[next].path] == nil {
            try prefetch(chain(after: index, limit: location.concurrency))
        }
        return pending.remove(at: next)
    }

    private mutating func prefetch(_ files: [StoredFile]) throws(BackupReadError) {
        var bytes: Int = 0
        let batch: [StoredFile] = files.prefix(location.concurrency).filter { file in
            bytes += file.bytes
            return bytes <= Self.maxPrefetchBytes
        }
        prefetched = Dictionary(
            uniqueKeysWithValues: try batch.concurrentMap(limit: batch.count) { [location] in
                ($0.path, try location.incremental($0))
            })
    }

    private mutating func read(_ file: StoredFile) throws(BackupReadError)
        -> BackupFiles.Outcome<IncrementalFile>
    {
        if let known = prefetched.removeValue(forKey: file.path) { return known }
        return try location.incremental(file)
    }

    /// Returns whether the replay has ended.
    private mutating func apply(
        _ entries: [Entry], to state: inout Keyspace, _ onCatalogue: (Keyspace) -> Void
    )
        throws(BackupReadError) -> Bool
    {
        for (offset, entry) in entries.enumerated() where entry.index > state.appliedIndex {
            let index: UInt64 = entry.index.rawValue
            if time != .latest, let timestamp = entry.commandTime,
                period.isLater(index, timestamp, than: time)
            {
                if offset > 0 {
                    fingerprints[index - 1] = IncrementalFile.fingerprint(of: entries[offset - 1])
                }
                try checkOrder(of: entries[offset...], after: timestamp)
                return true
            }
            if state.replay(entry) { onCatalogue(state) }
            if fileEnds.contains(index) { fingerprints[index] = IncrementalFile.fingerprint(of: entry) }
            if index == period.indexes.upperBound { return true }
        }
        return false
    }

    /// Throws if the log returns to the restore time, after a step that no manifest records.
    private mutating func checkOrder(of rest: ArraySlice<Entry>, after stop: WallTime) throws(BackupReadError)
    {
        let threshold: WallTime = WallTime(milliseconds: stop.milliseconds - ClockStep.tolerance)
        let last: UInt64 = rest.last?.index.rawValue ?? 0
        let suspect: StoredFile? = pending.filter { $0.name.last > last && $0.name.time < threshold }
            .min { $0.name.last < $1.name.last }
        var later: [Entry] = Array(rest)
        if let suspect, case .success(let contents) = try read(suspect) {
            later += contents.entries.filter { $0.index.rawValue > last }
        }
        for entry in later where period.indexes.contains(entry.index.rawValue) {
            if let timestamp = entry.commandTime, timestamp <= min(threshold, period.timestamp(at: time)) {
                throw .ambiguous(time)
            }
        }
    }

    /// Throws if a file or a marker up to the state is of another log, whether or not the replay has read it.
    private func checkChain(of state: Keyspace) throws(BackupReadError) {
        let chain: LogChain = state.logChain
        func isForeign(_ digest: UInt64?, _ index: LogIndex) -> Bool {
            index <= state.appliedIndex && chain.contradicts(digest, at: index)
        }
        let file: StoredFile? = files.first { isForeign($0.name.digest, LogIndex($0.name.last)) }
        guard file != nil || claims.contains(where: { isForeign($0.digest, $0.index) }) else { return }
        throw .conflict(
            "\(file?.path ?? "a marker") is of another log than the other files of its history, as after a "
                + "rollback or a copy of the disks: restore a time before that, or a later history")
    }

    private mutating func compareCopies(with state: Keyspace) throws(BackupReadError) {
        let applied: UInt64 = state.appliedIndex.rawValue
        // The chain has checked the names of the files that end earlier.
        let copies: [StoredFile] = pending.filter {
            $0.name.first <= applied && (comparesCopies || $0.name.last > applied)
        }
        pending.removeAll { $0.name.first <= applied }
        for (offset, file) in copies.enumerated() {
            if prefetched[file.path] == nil {
                try prefetch(Array(copies[offset...].prefix(location.concurrency)))
            }
            switch try read(file) {
            case .failure(let error): skipped.append(error)
            case .success(let contents):
                let differs: Bool = contents.entries.contains { entry in
                    fingerprints[entry.index.rawValue].map { $0 != IncrementalFile.fingerprint(of: entry) }
                        ?? false
                }
                if differs, beginsInTime(contents) { throw contradiction(file) }
            }
        }
    }

    /// If a contradicting file does, two logs cover the restore time, and the operator could mean either.
    private func beginsInTime(_ file: IncrementalFile) -> Bool {
        file.entries.lazy.compactMap(\.commandTime).first ?? file.header.until <= period.timestamp(at: time)
    }

    /// Returns whether a file agrees with the last entry that was applied.
    private func continues(_ file: IncrementalFile, _ state: Keyspace) -> Bool {
        let origin: IncrementalFile.Origin? = file.header.origin
        guard file.header.cluster == cluster, history == nil || origin?.history ?? history == history else {
            return false
        }
        let shared: IncrementalFile.PreviousEntry? = file.entries.first { $0.index == state.appliedIndex }.map
        {
            IncrementalFile.PreviousEntry(term: $0.term, fingerprint: IncrementalFile.fingerprint(of: $0))
        }
        guard let previous = shared ?? origin?.previous else {
            return file.entries.allSatisfy { $0.term >= state.appliedTerm }
        }
        let known: UInt32? = fingerprints[state.appliedIndex.rawValue]
        return previous.term == state.appliedTerm && (known == nil || previous.fingerprint ?? known == known)
    }

    private func contradiction(_ file: StoredFile) -> BackupReadError {
        .conflict("\(file.path) contradicts the files before it: they are of different histories")
    }
}
