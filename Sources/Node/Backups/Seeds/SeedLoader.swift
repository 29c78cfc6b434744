package import API
package import NodeSettings
package import Platform
package import Primitives
import Storage
package import Store

/// Reads the sources of restore jobs, and writes their seeds. Every method blocks.
package struct SeedLoader: Sendable {
    package typealias Failure = RestoreJob.Failure
    /// A job, and the files to read for each of its shards.
    package typealias Plan = (job: RestoreJob, backups: [PlannedBackup])

    /// Writing a byte costs this much less than downloading it.
    private static let writeCostDivisor: Int = 8

    private let node: NodeConfiguration
    private let cluster: ClusterID
    private let level: FormatLevel
    private let lineage: ClusterLineage?
    private let maxMemory: Int

    package init(node: NodeConfiguration, cluster: ClusterID, root: Keyspace, memory: MemoryBudget) {
        self.node = node
        self.cluster = cluster
        level = root.agreedLevel
        lineage = ClusterLineage(of: root)
        maxMemory = memory.restoreLimit(using: Memory.used())
    }

    private func seed(of shard: RestoreJob.Shard) -> ReplicaSeed {
        ReplicaSeed(
            for: ReplicaDirectory(group: shard.entry.group, replica: shard.seed.id, in: node.dataDirectory))
    }

    /// Finds a namespace in the node's backup location.
    /// Returns nil if the search is to be repeated, because more files are expected.
    package func plan(restoring target: String, among shardCount: Int, from source: RecentBackups)
        throws(Failure) -> Plan?
    {
        let repository: BackupRepository = try repository()
        repository.choice.required = source.history.map { [$0] } ?? []
        let found: NamespacePlan?
        do throws(BackupReadError) { found = try source.tryPlan(in: repository) } catch {
            guard error.kind == .cancelled else { throw Failure(error) }
            throw Failure(
                .memoryFull,
                "\(node.name) has too little memory to search backups without a manifest: add --from with "
                    + "their location, so that the command searches them")
        }
        guard let plan = found else { return nil }
        guard plan.stores.count == 1 || Namespace.split(target).shard == nil else {
            throw Failure(.backupInvalid, "'\(source.name)' has several shards, so it can't replace one")
        }
        if Namespace.split(target).shard != nil, let count = plan.settings?.sharding.count, count < shardCount
        {
            throw Failure(
                .backupInvalid,
                "the backup of '\(source.name)' is from before a division into \(shardCount) shards: "
                    + "restore the whole namespace, or this shard under another name")
        }
        for store in plan.stores where source.history != nil {
            let isFound: Bool
            do throws(BackupReadError) {
                isFound = try repository.isFoundByGroup(store, at: source.time)
            } catch {
                throw Failure(error)
            }
            guard isFound else {
                throw Failure(
                    .backupInvalid,
                    "the nodes can't tell this history from another: add --from with the location")
            }
        }
        var job: RestoreJob = RestoreJob(
            restoring: target, from: plan.stores.map { ($0.name, $0.cluster, $0.stateBytes) },
            settings: plan.settings)
        if case .time(let time) = source.time { job.time = time }
        return (job, plan.stores.map { PlannedBackup(bytes: $0.bytes, completeUntil: $0.completeUntil) })
    }

    /// Makes a recovery take each shard from the backups if they reach beyond its survivor's log.
    /// `survivors` has the shards' names as keys.
    package func preferringNewerBackups(_ recovery: RestoreJob, survivors: [String: SurvivorLog])
        -> RestoreJob
    {
        var job: RestoreJob = recovery
        guard let backups = node.scheduledBackups else { return job }
        let files: BackupFiles = BackupFiles(backups.target, identities: [])
        let areNewer: [Bool]
        do throws(BackupReadError) {
            areNewer = try job.shards.concurrentMap(limit: files.concurrency) { shard in
                survivors[shard.sourceName]?.isBehind(try files.listing(of: "ns-\(shard.sourceName)"))
                    ?? false
            }
        } catch {
            job.warnings.append("the backups may be newer, but \(error)")
            return job
        }
        for index in job.shards.indices where areNewer[index] {
            let shard: RestoreJob.Shard = job.shards[index]
            guard let log = survivors[shard.sourceName] else { continue }
            var action: String = "so the recovery takes their data"
            if backups.recipients.isEmpty {
                job.shards[index].sourceCluster = Namespace.clusterID(of: log.shard, in: cluster)
            } else {
                action =
                    "but encrypted; to keep their writes, use parley ns restore \(shard.sourceName) --from "
                    + "\(backups.destination) --identity FILE --history "
                    + "\(log.history)"
            }
            job.warnings.append("the backups of \(shard.sourceName) are newer than its replicas, \(action)")
        }
        return job
    }

    /// Builds a seed from the backup location or from an old replica, unless it exists. `sealed` is the
    /// shard's last state in a survivor that keeps running.
    package func build(
        _ shard: RestoreJob.Shard, of job: RestoreJob, sealed: Keyspace? = nil, pacer: BulkPacer,
        isCancelled: () -> Bool
    ) throws(Failure) -> RestoreJob.Contents {
        if let existing = ReplicaSeed.loadCheckpoint(in: seed(of: shard).path) {
            return RestoreJob.Contents(of: existing.keyspace)
        }
        var warnings: [String] = []
        guard let survivor = shard.survivor else { return try load(shard, of: job, pacer, isCancelled) }
        if shard.sourceCluster != .zero {
            do throws(Failure) { return try load(shard, of: job, pacer, isCancelled) } catch {
                warnings.append(
                    "the newer backups could not be loaded, so the replica was used: \(error.detail)")
            }
        }
        var contents: RestoreJob.Contents =
            if let sealed { try write(sealed, as: shard) } else {
                try extract(shard, of: job, from: survivor, isCancelled)
            }
        contents.warnings += warnings
        return contents
    }

    /// Reading a carrier takes long, so this also writes the other seeds that come from it.
    private func extract(
        _ shard: RestoreJob.Shard, of job: RestoreJob, from survivor: RestoreJob.Survivor,
        _ isCancelled: () -> Bool
    ) throws(Failure) -> RestoreJob.Contents {
        guard shard.lostShard != .zero else { return try write(try read(survivor), as: shard) }
        let group: Keyspace = try read(survivor)
        guard let state = group.state(recovering: shard) else {
            throw Failure(.backupInvalid, "the replica on \(node.name) does not have '\(shard.sourceName)'")
        }
        let contents: RestoreJob.Contents = try write(state, as: shard)
        let written: Set<GroupID> = ReplicaSeed.groups(in: node.dataDirectory)
        for other in job.shards
        where other.survivor?.group == survivor.group && other.survivor?.replica == survivor.replica
            && other.sourceCluster == .zero && !written.contains(other.entry.group) && !isCancelled()
        {
            // That shard's own attempt reports a failure.
            if let state = group.state(recovering: other) { _ = try? write(state, as: other) }
        }
        return contents
    }

    private func load(
        _ shard: RestoreJob.Shard, of job: RestoreJob, _ pacer: BulkPacer, _ isCancelled: () -> Bool
    )
        throws(Failure) -> RestoreJob.Contents
    {
        let repository: BackupRepository = try repository()
        let backup: LoadedBackup
        var loadedBytes: Int = 0
        do throws(BackupReadError) {
            backup = try repository.load(
                StorePlan(name: shard.sourceName, cluster: shard.sourceCluster, bytes: shard.contents.bytes),
                at: job.time.map { .time($0) } ?? .latest,
                // Even without their last file, the backups that a recovery reads are newer than its replica.
                assumesIdle: shard.survivor != nil
            ) { total in
                // The total starts again after a damaged file.
                let bytes: Int = max(0, total - exchange(&loadedBytes, with: total))
                pacer.wait(after: bytes, isCancelled: isCancelled)
                return !isCancelled() && Memory.used() < maxMemory
            }
        } catch { throw error.kind == .cancelled ? memoryFailure : Failure(error) }
        let warnings: [String] = backup.summary.warnings
        var writtenBytes: Int = 0
        var contents: RestoreJob.Contents = try write((consume backup).keyspace, as: shard) { total in
            let bytes: Int = total - exchange(&writtenBytes, with: total)
            pacer.wait(after: bytes / Self.writeCostDivisor, isCancelled: isCancelled)
        }
        contents.warnings += warnings
        return contents
    }

    func write(_ keyspace: consuming Keyspace, as shard: RestoreJob.Shard, written: (Int) -> Void = { _ in })
        throws(Failure) -> RestoreJob.Contents
    {
        if shard.survivor == nil, let mismatch = keyspace.mismatch(with: shard) {
            throw Failure(.backupInvalid, "the backup is not that of this namespace: \(mismatch)")
        }
        guard keyspace.agreedLevel <= level else {
            throw Failure(.upgradeUnfinished, "the backup has a later format level than the cluster")
        }
        keyspace.becomeRestoredNamespace()
        do {
            try seed(of: shard).write(
                keyspace, of: shard.entry.name, node: node, cluster: cluster, written: written)
        } catch {
            throw Failure(.backupUnavailable, "\(node.name) can't write the restored data: \(error)")
        }
        let delays: String? = keyspace.lockDelays.text
        var contents: RestoreJob.Contents = RestoreJob.Contents(of: keyspace)
        if let delays { contents.warnings.append(delays) }
        return contents
    }

    func checkMemory(adding bytes: Int) throws(Failure) {
        guard Memory.used() + bytes < maxMemory else { throw memoryFailure }
    }

    private var memoryFailure: Failure {
        Failure(
            .memoryFull,
            "\(node.name) has too little memory to load the backup beside its other data: raise its "
                + "--memory-limit, or free memory by deleting data or with parley compact --keep 1000")
    }

    /// The replica was in memory a moment ago, so no check of the memory is needed.
    private func read(_ survivor: RestoreJob.Survivor) throws(Failure) -> Keyspace {
        let directory: ReplicaDirectory = ReplicaDirectory(
            group: survivor.group, replica: survivor.replica.id, in: node.dataDirectory)
        do throws(StartError) { return try RecoveredDirectory(directory.path).keyspace } catch {
            throw Failure(.backupInvalid, "\(node.name) can't read its replica: \(error.message)")
        }
    }

    private func repository() throws(Failure) -> BackupRepository {
        guard let backups = node.scheduledBackups else {
            throw Failure(
                .featureDisabled,
                "\(node.name) has no --backup-to: upload a backup instead, as parley ns restore --from does")
        }
        let repository: BackupRepository = BackupRepository(backups.target)
        repository.choice.preferred = lineage.map { [$0.id] + $0.ancestors } ?? []
        repository.maxMemory = maxMemory
        return repository
    }
}

extension Keyspace {
    /// Returns a shard of a survivor's state. The own store goes on after its seal, so the copy comes first.
    fileprivate func state(recovering shard: RestoreJob.Shard) -> Keyspace? {
        if let carried = shards[shard.lostShard] { return carried.record.hasEntries ? carried.keyspace : nil }
        return shards.ownPhase.isOwned && mismatch(with: shard) == nil ? ownStore : nil
    }
}

extension RestoreJob.Failure {
    package init(_ code: ProblemCode, _ detail: String) { self.init(code: code.name, detail: detail) }

    fileprivate init(_ error: BackupReadError) {
        switch error.kind {
        case .notFound, .outsideSpan: self.init(.backupNotFound, error.message)
        case .damaged, .foreign: self.init(.backupInvalid, error.message)
        case .unavailable, .unreadable, .cancelled: self.init(.backupUnavailable, error.message)
        case .encrypted:
            self.init(
                .backupInvalid,
                "the backups are encrypted, and nodes have no private key: use parley ns restore with --from "
                    + "LOCATION and --identity FILE")
        }
    }

    package var problem: Problem { Problem(ProblemCode(name: code) ?? .restoreConflict, detail) }
}
