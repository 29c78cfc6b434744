// What `parley backup verify LOCATION` checks.
import Primitives
import Storage
import Store

/// The result of replaying all files of one history.
package struct VerifiedHistory {
    package let store: StoreInventory
    /// The number of keys in the last state.
    package fileprivate(set) var keys: Int = 0
    /// The number of full backups whose digest equals that of the replayed state.
    package fileprivate(set) var comparisons: Int = 0
    package fileprivate(set) var problems: [String] = []
    /// Files that the latest state does not need, and that a lifecycle rule has deleted or archived, or that
    /// are encrypted for a retired key.
    package fileprivate(set) var warnings: [String] = []
}

extension BackupRepository {
    /// Reads every file, with one store's state in memory at a time. Returns the problems of other files.
    package func verify(onResult: (VerifiedHistory) -> Void) throws(BackupReadError) -> [String] {
        let top: BackupIndex = try index()
        if let problem = top.roots.compactMap(top.subdirectoryProblem).first {
            throw BackupReadError(.foreign, problem)
        }
        // Backups are not valid if a restore with the same options could not choose among them.
        if choice.required.isEmpty { _ = try choice.select(from: top.roots, at: .latest, in: top.files) }
        let (stores, warnings) = try inventory()
        var problems: [String] = warnings
        if choice.required.isEmpty, stores.first?.name != Namespace.defaultName {
            problems.append("default has no backup")
        }
        let names: Set<String> = Set(top.stores + stores.map(\.name)).subtracting([Namespace.defaultName])
        for name in [Namespace.defaultName] + names.sorted() {
            // Retention continues meanwhile, so each store gets a new listing.
            let index: BackupIndex = try index()
            let contents: DirectoryContents = try index.contents(of: [name])
            let histories: [BackupHistory] = try index.histories(in: contents)
            let current: [HistoryID] = stores.filter { $0.state == .current }.compactMap(\.history)
            var notes: [RecordFailure] = []
            for failure in contents.failures where failure.error.kind != .notFound {
                // Nodes that have stopped do not rewrite their records when the recipients change.
                let hasEnded: Bool = failure.history.map { !current.contains($0) } ?? false
                if failure.error.kind == .encrypted || failure.error.kind == .unreadable && hasEnded {
                    notes.append(failure)
                } else if choice.required.isEmpty {
                    problems.append(failure.error.message)
                }
            }
            for store in stores where store.name == name {
                var verifier: HistoryVerifier = HistoryVerifier(
                    result: VerifiedHistory(store: store), location: index.files)
                let history: BackupHistory? = histories.first { $0.id == store.history }
                try verifier.verify(history)
                let isChosen: Bool =
                    store.state == .current || choice.required.contains { $0 == store.history }
                if isChosen, let error = history.flatMap(index.files.recordHidingEnd),
                    !problems.contains(error.message)
                {
                    problems.append(error.message)
                }
                verifier.addWarning(for: notes.filter { $0.history == store.history }.map(\.error))
                onResult(verifier.result)
            }
        }
        return problems
    }
}

/// Replays from each full backup to the next, and compares the two states' digests.
private struct HistoryVerifier {
    var result: VerifiedHistory
    let location: BackupFiles
    /// The files of a history that has ended that are encrypted for another key, are not delivered, or are of
    /// the second log that has ended it.
    var unverified: [BackupReadError] = []

    /// Adds one warning for all files that could not be verified, since a whole history may be archived.
    mutating func addWarning(for records: [BackupReadError]) {
        let all: [BackupReadError] = unverified + records
        guard let first = all.first else { return }
        result.warnings.append("not verified: \(first)" + (all.count > 1 ? " (and other files)" : ""))
    }

    mutating func verify(_ history: BackupHistory?) throws(BackupReadError) {
        guard let history else { return recordMissing("it has no backup") }
        let fulls: [StoredFile] = history.files.filter(\.name.isFull).sorted { $0.name.last < $1.name.last }
        var replayed: UInt64?
        var loaded: Int = 0
        var unread: [StoredFile] = history.files.filter { !$0.name.isFull }
        for (offset, full) in fulls.enumerated() {
            let next: UInt64? = fulls.dropFirst(offset + 1).first?.name.last
            do throws(BackupReadError) {
                let expected: UInt64? = replayed.take()
                var state: Keyspace = try location.snapshot(full) { _ in true }.get().keyspace
                loaded += 1
                try compare(state, in: full, of: history, with: expected)
                replayed = try replay(history, on: &state, upTo: next)
                unread.removeAll {
                    $0.name.isCommitted && $0.name.last > full.name.last
                        && $0.name.first <= state.appliedIndex.rawValue
                }
            } catch {
                guard error.kind != .unavailable else { throw error }
                // Retention may delete all but the newest files.
                if error.kind != .notFound || next == nil { record(error) }
            }
        }
        for file in unread where !result.problems.contains(where: { $0.contains(file.path) }) {
            // Without a full backup, the changes of an archived history restore nothing.
            if loaded == 0, !unverified.isEmpty { break }
            if case .failure(let error) = try location.incremental(file), error.kind != .notFound {
                record(error)
            }
        }
        if loaded == 0, result.problems.isEmpty, unverified.isEmpty { recordMissing("it has no full backup") }
        guard result.store.state == .current, result.problems.isEmpty else { return }
        // Backups are not valid if a restore would refuse them.
        do throws(BackupReadError) { _ = try StoreSelection(history, at: .latest, in: location) } catch {
            guard error.kind != .unavailable else { throw error }
            if error.kind != .notFound { record(error) }
        }
    }

    private mutating func compare(
        _ state: Keyspace, in file: StoredFile, of history: BackupHistory, with digest: UInt64?
    )
        throws(BackupReadError)
    {
        guard state.appliedIndex.rawValue == file.name.last, state.backupHistory ?? history.id == history.id
        else {
            throw BackupReadError(.foreign, "the contents of \(file.path) do not match its name")
        }
        guard let digest else { return }
        guard digest == state.digest else {
            return record("\(file.path) differs from the state that the files before it give")
        }
        result.comparisons += 1
    }

    /// Returns the digest at the next full backup, if the files reach it.
    private mutating func replay(_ history: BackupHistory, on state: inout Keyspace, upTo next: UInt64?)
        throws(BackupReadError) -> UInt64?
    {
        var replay: LogReplay = LogReplay(history, in: location)
        replay.period.indexes = 0...(next ?? .max)
        replay.comparesCopies = true
        defer { for error in replay.skipped where error.kind != .notFound { record(error) } }
        if try replay.run(on: &state) { return state.digest }
        let applied: UInt64 = state.appliedIndex.rawValue
        let claimed: UInt64 = history.claims.map(\.index.rawValue).reduce(history.lastIndex, max)
        // The newest full backup may be complete before the incremental files have reached it.
        let isPending: Bool =
            next == history.lastIndex && replay.pending.isEmpty
            && history.claims.allSatisfy { $0.index.rawValue <= applied }
        if claimed > applied, !isPending {
            recordMissing("the incremental file with log entry \(applied + 1) is missing")
        }
        if next == nil { try replay.applyTail(to: &state) }
        result.keys = state.count
        return nil
    }

    private mutating func record(_ error: BackupReadError) {
        if result.store.state != .current, [.encrypted, .unreadable].contains(error.kind) || error.isConflict
        {
            unverified.append(error)
        } else {
            record(error.message)
        }
    }

    private mutating func record(_ problem: String) {
        if !result.problems.contains(problem) { result.problems.append(problem) }
    }

    private mutating func recordMissing(_ problem: String) {
        if result.store.state == .current { record(problem) } else { result.warnings.append(problem) }
    }
}
