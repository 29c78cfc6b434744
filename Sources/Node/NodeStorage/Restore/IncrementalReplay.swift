// Rolls a full backup forward to a later time, by replaying incremental files from the same cluster.
import BackupStorage
import Consensus
import Cryptography
import DiskIO
import NodeSettings
import Primitives
import Store

/// Selects and applies the incremental files that follow a backup.
///
/// A directory may hold files of several clusters, nodes and restores, with overlapping log indexes. A file
/// is used only if its history ID (the cluster's random identity) or its data directory's ID links it to the
/// backup, and it agrees with every entry known so far.
struct IncrementalReplay {
    private struct Candidate {
        let name: BackupFileName
        let header: IncrementalFile.Header
    }

    /// A file that ends this many milliseconds before the backup's last change can't follow it, even allowing
    /// for clock skew. This matters only for a backup without a history ID.
    private static let clockSkew: Int64 = 5_000

    /// Whether files that end before the restore time mean that nothing was written after them.
    var assumesIdle = false
    var identities: [AgeIdentity] = []

    private let base: BaseID
    private let cluster: ClusterID
    private let history: HistoryID?
    private let baseName: BackupFileName?
    private let directory: String
    private let instant: WallTime
    /// The fingerprints of the log entries that follow the base backup, up to the first entry after the
    /// restore time.
    private var fingerprints: [UInt32] = []
    /// The state is known to be complete up to this time.
    private(set) var completeUntil: WallTime
    private var hasPassedInstant = false
    private var damaged: [BackupFileName] = []
    /// The number of files that were skipped because they come from another cluster, or from another restore
    /// of this one.
    private var foreignFileCount = 0
    /// The full backups written by earlier releases (whose file names have no owner tag), each with its
    /// revision.
    private var untaggedBackups: [(name: BackupFileName, revision: Revision)] = []

    /// The full backups of the same history that are ahead of the base.
    private var laterBackups: [BackupFileName] = []

    init(
        after header: CheckpointHeader, of history: HistoryID?, named name: BackupFileName?,
        in directory: String, until: WallTime
    ) {
        (base, cluster, self.history, baseName) = (BaseID(header), header.cluster, history, name)
        (self.directory, instant, completeUntil) = (directory, until, header.lastTime)
    }

    mutating func run(on keyspace: inout Keyspace) throws {
        let all: [Candidate] = try candidates()
        var pending: [Candidate] = all.filter(\.name.isCommitted)
        while let next = pending.firstIndex(where: { $0.name.first <= keyspace.appliedIndex.rawValue + 1 }) {
            let name = pending.remove(at: next).name
            guard let file = try load(name) else {
                // Skip the damaged file, because another node's file may have the same entries.
                damaged.append(name)
                continue
            }
            if try continues(keyspace, with: file, named: name) {
                apply(file, to: &keyspace)
            } else {
                foreignFileCount += 1
            }
        }
        guard completeUntil < instant else { return }
        let next = keyspace.appliedIndex.rawValue + 1
        if let file = damaged.first(where: { $0.first <= next && next <= $0.last }) {
            // Reading the file again throws if it only lacks a key.
            _ = try read(file, upTo: 1)
            throw StartError.failure(
                "\(file.text) is damaged or unreadable; the files before it end at \(completeUntil.rfc3339)")
        }
        let tails: [Candidate] = all.filter { !$0.name.isCommitted && $0.name.last >= next }
        // The entries before a tail were committed, so it can prove a gap.
        pending += tails.filter { $0.name.first > next }
        let later: BackupFileName? = laterBackups.first { hasChanges($0, after: keyspace) }
        if assumesIdle, pending.isEmpty, later == nil, !damaged.contains(where: { $0.last >= next }) {
            return try applyNewest(of: tails, to: &keyspace)
        }
        var text =
            """
            the backup and its incremental files end at \(completeUntil.rfc3339): use a later backup, or \
            more incremental files
            """
        if let locked = damaged.first(where: { $0.last >= next }) { _ = try read(locked, upTo: 1) }
        if let later {
            text += "; \(later.text) has changes that they lack"
        } else if pending.isEmpty, !assumesIdle {
            text += "; if nothing was written since, use --at latest, or add --assume-idle to parley restore"
        }
        if !pending.isEmpty {
            text += "; among the incremental files, the file with entry \(next) is missing"
        }
        if foreignFileCount > 0 {
            text +=
                """
                ; \(foreignFileCount) incremental files in \(directory) belong to another history (another \
                bootstrap or restore of a cluster)
                """
            if history == nil { text += ", or were written after an upgrade" }
        }
        throw StartError.failure(text)
    }

    // MARK: Choosing files

    /// Returns the incremental files that may continue the backup, in the order in which they were written.
    private mutating func candidates() throws -> [Candidate] {
        let names = try PosixDisk().list(directory).compactMap { BackupFileName($0) }
        var all: [Candidate] = []
        for name in names.sorted(by: { ($0.time, $0.first) < ($1.time, $1.first) }) {
            if name.isFull {
                if name.tag == nil, let revision = header(of: name)?.revision {
                    untaggedBackups.append((name, revision))
                }
            } else if name.last >= base.position.index.rawValue {
                // Another user's file may be unreadable. That matters only if its entries are needed.
                var reader = ByteReader((try? read(name, upTo: IncrementalFile.Header.maxBytes)) ?? [])
                if let header = try? IncrementalFile.Header(from: &reader) {
                    all.append(Candidate(name: name, header: header))
                } else {
                    damaged.append(name)
                }
            }
        }
        let count = all.count(where: hasLaterEntries)
        all.removeAll {
            $0.header.cluster != cluster
                || (history == nil && $0.header.until.milliseconds < base.time.milliseconds - Self.clockSkew)
        }
        // Select files by the backup's history ID (the cluster's random identity). If the backup has none,
        // use the owner tag in its file name, or else match files by their contents.
        let tag = history?.rawValue ?? baseName?.tag
        var tags = Set(tag.map { [$0] } ?? all.filter(isTiedByContents).compactMap(\.header.origin?.writer))
        // The cluster may have got its history ID (its random identity) only after this backup. Accept other
        // nodes' files with that ID too.
        let origins = all.compactMap(\.header.origin)
        if history == nil {
            tags.formUnion(origins.filter { tags.contains($0.writer) }.compactMap(\.history?.rawValue))
        }
        laterBackups = names.filter {
            $0.isFull && $0.last > base.position.index.rawValue && $0.tag.map(tags.contains) == true
        }.sorted { $0.last < $1.last }
        // Drop files with no entries after the backup. They were needed only to identify the node that wrote
        // the backup.
        all = all.filter(hasLaterEntries)
        all.removeAll { candidate in
            guard let origin = candidate.header.origin else { return !tags.isEmpty }
            return !tags.contains(origin.writer)
                && !(origin.history.map { tags.contains($0.rawValue) } ?? false)
        }
        foreignFileCount = count - all.count
        return all
    }

    /// Whether a full backup may include commands that `keyspace` lacks. An election alone adds none.
    private func hasChanges(_ backup: BackupFileName, after keyspace: Keyspace) -> Bool {
        guard backup.last > keyspace.appliedIndex.rawValue else { return false }
        guard let header = header(of: backup) else { return true }
        return header.revision != keyspace.revision || header.lastTime != keyspace.lastTime
    }

    private func hasLaterEntries(_ candidate: Candidate) -> Bool {
        candidate.name.last > base.position.index.rawValue
    }

    /// Whether the file names the backup as its base, or holds the backup's last change.
    private func isTiedByContents(_ candidate: Candidate) -> Bool {
        guard let origin = candidate.header.origin else { return false }
        if origin.base == base { return true }
        guard candidate.name.first <= base.position.index.rawValue, let file = try? load(candidate.name)
        else {
            return false
        }
        let before = file.entries.prefix { $0.index <= base.position.index }
        return before.last?.term == base.position.term && before.compactMap(\.commandTime).max() == base.time
    }

    /// Whether the file continues the log entries replayed so far. Throws if the file shows that two
    /// different logs cover the restore time, since the operator could mean either.
    private func continues(_ keyspace: Keyspace, with file: IncrementalFile, named name: BackupFileName)
        throws
        -> Bool
    {
        let (start, previous) = (base.position.index.rawValue, file.header.origin?.previous)
        let after = file.entries.drop { $0.index.rawValue <= start }
        if name.first <= start + 1 {
            let term = file.entries.last { $0.index.rawValue == start }?.term ?? previous?.term
            guard term == nil || term == base.position.term else { return false }
        }
        guard let first = after.first, first.term >= base.position.term else { return false }
        if previous == nil, isAfterRestore(name, keyspace) { return false }
        func differs(_ fingerprint: UInt32?, at index: UInt64) -> Bool {
            guard let fingerprint, index > start, index - start <= fingerprints.count else { return false }
            return fingerprints[Int(index - start - 1)] != fingerprint
        }
        let breaksChain =
            differs(previous?.fingerprint, at: name.first - 1)
            || after.first { $0.index > keyspace.appliedIndex }.map { $0.term < keyspace.appliedTerm } == true
        let fork =
            breaksChain
            ? after.startIndex
            : after.prefix(fingerprints.count).firstIndex {
                differs(IncrementalFile.fingerprint(of: $0), at: $0.index.rawValue)
            }
        guard let fork else { return true }
        let time = after[fork...].lazy.compactMap(\.commandTime).first ?? file.header.until
        guard time <= instant else { return false }
        throw StartError.failure(
            "\(name.text) contradicts earlier incremental files in \(directory): they are of different "
                + "histories (different bootstraps or restores). Use a later backup, or move the files of "
                + "one history to another directory"
        )
    }

    /// Whether the file was written after the cluster was restored. Files of earlier releases carry no
    /// history ID (the cluster's random identity), so a restore is detected by a jump in the revisions of the
    /// full backups.
    private func isAfterRestore(_ name: BackupFileName, _ keyspace: Keyspace) -> Bool {
        guard
            let own = untaggedBackups.last(where: { $0.name.node == name.node && $0.name.time <= name.time })
        else { return false }
        let (a, b) = (own.revision.rawValue, keyspace.revision.rawValue)
        return max(a, b) - min(a, b) > 500_000_000
    }

    // MARK: Reading and applying

    private mutating func apply(_ file: IncrementalFile, to keyspace: inout Keyspace) {
        guard !hasPassedInstant else { return }
        for entry in file.entries where entry.index > keyspace.appliedIndex {
            fingerprints.append(IncrementalFile.fingerprint(of: entry))
            if let time = entry.commandTime, time > instant {
                (completeUntil, hasPassedInstant) = (instant, true)
                return
            }
            keyspace.replay(entry)
        }
        completeUntil = max(completeUntil, file.header.until)
    }

    private func applyNewest(of tails: [Candidate], to keyspace: inout Keyspace) throws {
        let files: [IncrementalFile] = try tails.map { tail in
            guard let file = try load(tail.name) else {
                throw StartError.failure("\(tail.name.text) is damaged or unreadable")
            }
            return file
        }
        for entry in keyspace.newestTail(of: files) where entry.index > keyspace.appliedIndex {
            if let time = entry.commandTime, time > instant { return }
            keyspace.replay(entry)
        }
    }

    /// Returns nil if the file is damaged, or its entries do not match its name.
    private func load(_ name: BackupFileName) throws -> IncrementalFile? {
        IncrementalFile(try read(name), named: name)
    }

    private func header(of backup: BackupFileName) -> CheckpointHeader? {
        var reader = CheckpointReader()
        try? reader.receive(try read(backup, upTo: 32 << 10))
        return reader.header.flatMap { $0.cluster == cluster ? $0 : nil }
    }

    /// Returns no bytes if the file's encryption is damaged.
    private func read(_ name: BackupFileName, upTo count: Int = .max) throws(BackupReadError) -> [UInt8] {
        do throws(BackupReadError) {
            return try BackupStream(path: "\(directory)/\(name.text)", identities: identities).read(
                upTo: count)
        } catch {
            guard error.kind == .damaged else { throw error }
            return []
        }
    }
}
