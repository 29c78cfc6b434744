// A restore of a cluster must not bring back access that later files show as taken away.
import NodeSettings
import Platform
import Primitives
import Security
import Storage
import Store

extension LoadedBackup {
    /// Applies the revocations in the later files of this state's history, and in those of its successors.
    mutating func keepRevocations(recordedIn index: BackupIndex, of id: HistoryID, for members: MemberList)
        throws(BackupReadError)
    {
        guard keyspace.access.isBootstrapped else { return }
        let history: BackupHistory? = index.roots.first { $0.id == id }
        let restored: Keyspace = keyspace
        if let history, history.files.contains(where: { $0.name.last > restored.appliedIndex.rawValue }),
            let latest = try lastState(of: history, in: index.files),
            latest.appliedIndex > restored.appliedIndex
        {
            keepRevocations(of: latest)
        }
        for successor in index.roots where successor.lineage?.ancestors.contains(id) == true {
            guard history.map(successor.replaces) ?? true, !successor.isBeingRestored(by: members),
                let latest = try lastState(of: successor, in: index.files)
            else { continue }
            let fork: WallTime? = latest.forkTime(from: id)
            if let fork, fork >= restored.lastTime {
                keepRevocations(of: latest, since: restored)
                continue
            }
            // The successor has never had what was created after the fork, so it has not revoked that.
            var base: Keyspace?
            if let fork, let history { base = try state(of: history, at: fork, in: index.files) }
            if base == nil { base = try successor.fullState(isNewest: false, in: index.files) }
            if let base { keepRevocations(of: latest, since: base) }
        }
    }

    /// The same for a single file, whose later files are in `changes`, or else beside it.
    mutating func keepRevocations(
        beside path: String, changes: String?, identities: [AgeIdentity], for members: MemberList
    ) throws {
        guard keyspace.access.isBootstrapped, path != "-" || changes != nil else { return }
        let location: BackupLocation = BackupLocation(path)
        let directory: String = changes ?? location.directory
        // A file can be restored from a directory that may not be listed.
        guard let names = try? Files.list(directory), names.contains(where: { BackupFileName($0) != nil })
        else { return }
        let index: BackupIndex = try BackupIndex(
            BackupFiles(try BackupTarget(directory) { _ in nil }, identities: identities),
            choice: HistoryChoice())
        let own: BackupHistory? = index.roots.first { history in
            keyspace.backupHistory.map { $0 == history.id }
                ?? history.files.contains { $0.name == location.name }
        }
        // The directory may have no full backup. A failure leaves the state where the usable files end.
        var latest: Keyspace = keyspace
        if own?.files.contains(where: \.name.isFull) != true {
            _ = try? AdjacentFiles(
                after: header, of: keyspace.backupHistory, named: location.name, in: directory,
                identities: identities
            ).replay(on: &latest, to: .latest, assumesIdle: true)
        }
        if let id = own?.id ?? keyspace.backupHistory {
            try keepRevocations(recordedIn: index, of: id, for: members)
        }
        if latest.appliedIndex > keyspace.appliedIndex { keepRevocations(of: latest) }
    }

    private mutating func keepRevocations(of later: Keyspace, since base: Keyspace? = nil) {
        let before: Access = keyspace.access
        let removed: [String] = keyspace.keepRevocations(of: later, since: base)
        let after: Access = keyspace.access
        warn("users that were removed later stay removed", removed)
        warn(
            "users keep the loss of roles that were withdrawn later",
            after.users.values.filter { $0.roles != before.users[$0.name]?.roles }.map(\.name))
        warn(
            "roles that were removed or narrowed later stay so",
            before.roles.values.filter { $0 != after.roles[$0.name] }.map(\.name))
        warn(
            "bindings that were removed or narrowed later stay so",
            before.identities.bindings.values.filter { $0 != after.identities.bindings[$0.name] }.map(\.name))
        guard before.hasPermanentAdministrator, !after.hasPermanentAdministrator,
            let name = after.users.values.filter(\.isAdministrator).map(\.name).min()
        else { return }
        summary.warnings.append(
            "all credentials of administrators were revoked later: start the cluster, and run "
                + "parley recover DIRECTORY --administrator \(name)")
    }

    private mutating func warn(_ text: String, _ names: [String]) {
        guard !names.isEmpty else { return }
        let rest: String = names.count > 10 ? " and \(names.count - 10) more" : ""
        summary.warnings.append("\(text): \(names.sorted().prefix(10).joined(separator: ", "))\(rest)")
    }

    /// Returns the latest state that the readable files of a history give, even if earlier ones are damaged.
    private mutating func lastState(of history: BackupHistory, in files: BackupFiles) throws(BackupReadError)
        -> Keyspace?
    {
        guard history.files.contains(where: \.name.isFull) else { return nil }
        var state: Keyspace? = try history.fullState(isNewest: true, in: files)
        if var latest = state.take() {
            var replay: LogReplay = LogReplay(
                history.files, cluster: history.cluster, history: history.id, in: files)
            do throws(BackupReadError) {
                _ = try replay.run(on: &latest)
                try replay.applyTail(to: &latest)
            } catch {
                guard error.affectsOneFile else { throw error }
            }
            state = latest
        }
        if state.map({ $0.appliedIndex.rawValue < history.lastIndex }) ?? true {
            let end: WallTime = max(state?.lastTime ?? keyspace.lastTime, keyspace.lastTime)
            summary.warnings.append(
                "the later files of the history \(history.id) can't be read, so revoke again what was "
                    + "revoked after \(end.rfc3339)")
        }
        return state
    }

    private func state(of history: BackupHistory, at time: WallTime, in files: BackupFiles)
        throws(BackupReadError) -> Keyspace?
    {
        do throws(BackupReadError) {
            return try StoreSelection(history, at: .time(time), in: files).load(progress: { _ in true })
                .keyspace
        } catch {
            guard error.affectsOneFile else { throw error }
            return nil
        }
    }
}

extension BackupHistory {
    /// Loads the newest or the oldest of the readable full backups.
    fileprivate func fullState(isNewest: Bool, in location: BackupFiles) throws(BackupReadError) -> Keyspace?
    {
        let fulls: [StoredFile] = files.filter(\.name.isFull).sorted {
            ($0.name.last, $0.path) < ($1.name.last, $1.path)
        }
        for file in isNewest ? fulls.reversed() : fulls {
            guard case .success(let backup) = try location.snapshot(file, progress: { _ in true }),
                backup.header.cluster == cluster, backup.keyspace.backupHistory ?? id == id
            else { continue }
            return backup.keyspace
        }
        return nil
    }

    /// Whether these members have begun the history, and one is still missing. It must compute the same state
    /// as the others, for which the history did not exist.
    fileprivate func isBeingRestored(by list: MemberList) -> Bool {
        let writers: Set<String> = Set(files.map(\.name.node))
        return cluster == list.cluster && !list.members.allSatisfy { writers.contains($0.name) }
    }
}
