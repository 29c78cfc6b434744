import Consensus
import Migration
import Primitives
import Security
import Storage
import Store

/// The files in a directory that continue a single backup file.
///
/// The directory may hold files of several clusters, nodes and restores, with overlapping log indexes. A file
/// is used only if its history ID or its data directory's ID links it to the backup.
struct AdjacentFiles {
    /// A file that ends this many milliseconds before the backup's last change can't follow it, even allowing
    /// for clock skew. This matters only for a backup without a history ID.
    private static let clockSkew: Int64 = 5_000

    private let base: BaseID
    private let cluster: ClusterID
    private let history: HistoryID?
    private let tag: UInt64?
    private let location: BackupFiles
    private var contents: DirectoryContents = DirectoryContents()

    init(
        after header: CheckpointHeader, of history: HistoryID?, named name: BackupFileName?,
        in directory: String,
        identities: [AgeIdentity] = []
    ) throws {
        base = BaseID(header)
        cluster = header.cluster
        self.history = history
        tag = history?.rawValue ?? name?.tag
        location = BackupFiles(try BackupTarget(directory) { _ in nil }, identities: identities)
        guard let listing = try location.listing(of: "") else {
            throw BackupReadError(.notFound, "\(directory) does not exist")
        }
        try contents.add(listing, at: "", in: location)
    }

    /// Returns the part of the log, from the backup onwards, that has a time.
    func period(of time: RestoreTime) throws(BackupReadError) -> ClockPeriod {
        let manifest: BackupManifest? = contents.manifests.filter { $0.history == history }.max {
            $0.index < $1.index
        }
        let all: [ClockPeriod] = ClockPeriod.all(between: manifest?.clockSteps ?? [])
        let matches: [ClockPeriod] = all.filter { $0.contains(time) }
        guard matches.count < 2 else { throw .ambiguous(time) }
        guard let period = matches.first else {
            throw BackupReadError(.outsideSpan, "the cluster's clock has skipped \(time)")
        }
        return period
    }

    /// Rolls the backup's state forward. Returns the end of the files if they do not reach `time`.
    func replay(on state: inout Keyspace, to time: RestoreTime, assumesIdle: Bool) throws(BackupReadError)
        -> WallTime?
    {
        let later: [StoredFile] = contents.files.filter { $0.name.last > base.position.index.rawValue }
        let tags: Set<UInt64> = try ownTags()
        var own: [StoredFile] = []
        for file in later where try belongs(file, tags: tags) { own.append(file) }
        var replay: LogReplay = LogReplay(own, cluster: cluster, history: history, in: location)
        replay.claims = contents.markers.flatMap(\.claims).filter { $0.history == history }
        replay.time = time
        replay.period = try period(of: time)
        replay.comparesCopies = true
        if try replay.run(on: &state) { return nil }

        let next: UInt64 = state.appliedIndex.rawValue + 1
        // The entries before a tail were committed, so it too can prove a gap.
        let hasGap: Bool = own.contains { $0.name.first > next }
        let fuller: StoredFile? = own.first { $0.name.isFull && hasChanges($0, after: state) }
        let last: UInt64 = own.filter(\.name.isCommitted).map(\.name.last).reduce(next - 1, max)
        let isLastMissing: Bool = contents.markers.flatMap(\.claims).contains {
            $0.history == history && $0.index.rawValue > last
        }
        let isConfirmed: Bool = contents.markers.flatMap(\.claims).contains {
            $0.history == history && $0.index.rawValue >= last
        }
        if time == .latest, !assumesIdle, !isConfirmed,
            let failure = contents.failures.first(where: { $0.history == history && $0.mayBeCurrent })
        {
            throw BackupReadError(failure.error.kind, "\(failure.error), so later writes may be missing")
        }
        if assumesIdle || time == .latest && !isLastMissing, !hasGap, fuller == nil {
            try replay.applyTail(to: &state)
            return replay.completeUntil
        }
        var text: String =
            "the backup and its incremental files end at \(replay.completeUntil.rfc3339): use a later "
            + "backup, or more incremental files"
        if let fuller {
            text += "; \(fuller.path) has changes that they lack"
        } else if isLastMissing, !hasGap {
            text += "; the file with entry \(next) is missing, and --at with that time restores the others"
        } else if !hasGap {
            text += "; if nothing was written since, use --at latest, or add --assume-idle to parley restore"
        }
        if hasGap { text += "; among the incremental files, the file with entry \(next) is missing" }
        let foreign: Int = later.count { !$0.name.isFull } - own.count { !$0.name.isFull }
        if foreign > 0 {
            text += "; \(foreign) incremental files in \(location.location) belong to another history"
            if history == nil { text += ", or were written after an upgrade" }
        }
        throw BackupReadError(.outsideSpan, text)
    }

    /// A backup without a history ID is matched by its name's tag, or else by its contents. The cluster may
    /// have got its ID later.
    private func ownTags() throws(BackupReadError) -> Set<UInt64> {
        var tags: Set<UInt64> = Set(tag.map { [$0] } ?? [])
        guard history == nil else { return tags }
        var origins: [IncrementalFile.Origin] = []
        for file in contents.files where !file.name.isFull && file.name.last >= base.position.index.rawValue {
            guard case .success(let header) = try location.incrementalHeader(of: file), mayFollow(header),
                let origin = header.origin
            else { continue }
            origins.append(origin)
            if tag == nil, origin.base == base || hasLastChange(file) { tags.insert(origin.writer) }
        }
        return tags.union(origins.filter { tags.contains($0.writer) }.compactMap(\.history?.rawValue))
    }

    private func belongs(_ file: StoredFile, tags: Set<UInt64>) throws(BackupReadError) -> Bool {
        if let tag = file.name.tag { return tags.contains(tag) }
        guard tags.isEmpty, !file.name.isFull, !isAfterRestore(file) else { return false }
        // The replay reports a damaged file if it needs its entries.
        guard case .success(let header) = try location.incrementalHeader(of: file) else { return true }
        return mayFollow(header)
    }

    private func mayFollow(_ header: IncrementalFile.Header) -> Bool {
        header.cluster == cluster && header.until.milliseconds >= base.time.milliseconds - Self.clockSkew
    }

    private func hasLastChange(_ file: StoredFile) -> Bool {
        guard file.name.first <= base.position.index.rawValue,
            let entries = try? location.incremental(file).get().entries
        else { return false }
        let before: ArraySlice<Entry> = entries.prefix { $0.index <= base.position.index }
        return before.last?.term == base.position.term && before.compactMap(\.commandTime).max() == base.time
    }

    /// Whether a full backup may include commands that the state lacks. An election alone adds none.
    private func hasChanges(_ backup: StoredFile, after state: Keyspace) -> Bool {
        guard backup.name.last > state.appliedIndex.rawValue else { return false }
        guard let header = header(of: backup) else { return true }
        return header.revision != state.revision || header.lastTime != state.lastTime
    }

    /// Among files without a tag, a restore shows only as a jump in the revisions of the full backups.
    private func isAfterRestore(_ file: StoredFile) -> Bool {
        let earlier: [StoredFile] = contents.files.filter {
            $0.name.isFull && $0.name.tag == nil && $0.name.node == file.name.node
                && $0.name.time <= file.name.time
        }
        guard let revision = earlier.compactMap(header).last?.revision else { return false }
        return UntaggedBackups.isRestore(between: revision, and: base.revision)
    }

    private func header(of backup: StoredFile) -> CheckpointHeader? {
        (try? location.snapshotHeader(of: backup).get()).flatMap { $0.cluster == cluster ? $0 : nil }
    }
}
