import Backups
import Consensus
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Storage
import Store

/// Opens and closes the namespace replicas that the catalogue assigns to this node.
final class NamespaceHost: EnvironmentAccess {
    /// The replicas that are assigned to this node, and have failed or could not be opened.
    struct Failures {
        var reasons: [ReplicaDirectory: String] = [:]
        fileprivate var retryTimes: [ReplicaDirectory: Instant] = [:]
        /// The replicas that have closed, or are closing, only to load the leader's snapshot.
        fileprivate var reloading: Set<ReplicaDirectory> = []
    }

    /// Free memory is returned to the system after a replica has closed, or a new one has become quiescent.
    private struct MemoryTrim {
        var isDue: Bool = false
        var awaitedGroups: Set<GroupID> = []
    }

    /// The interval at which replicas adopt changed URLs, and failed ones are opened again.
    private static let reconcileInterval = Instant.TimeAmount.seconds(1)
    /// The interval at which the loader and the changes of directories are polled.
    private static let loadInterval: Instant.TimeAmount = .milliseconds(5)
    /// The interval at which a replica that waits for the root replica checks again.
    private static let waitInterval = Instant.TimeAmount.milliseconds(100)
    private static let reopenDelay = Instant.TimeAmount.seconds(5)
    /// The delay before a replica that failed while joining copies its data again.
    private static let rejoinDelay: Instant.TimeAmount = .seconds(30)

    let environment: NodeEnvironment
    let finalBackups: FinalBackupQueue
    private let root: RootReplica
    private let memory: SharedMemoryGauge
    let loops: ReplicaLoops
    let gateway: RootGateway
    private let capacity: HostingCapacity
    private let directories: DirectoryInventory
    private let ownership: ReplicaOwnership
    /// The history of the root group when the catalogue was last read.
    private var lineage: ClusterLineage?
    private var shares: BudgetShares = BudgetShares()
    /// The replicas that are being rebuilt, and whose damaged files are still kept.
    private var rebuilding: Set<ReplicaDirectory> = []
    private var nextPressureTurn: Instant = .zero
    /// The namespaces by name, as of the root replica's last turn.
    private(set) var catalogue: [String: Namespace] = [:]
    /// One entry for each Raft group.
    private(set) var groups: [GroupID: Namespace] = [:]
    private(set) var shardNames: [ShardID: String] = [:]
    private(set) var preferredLeaders: PreferredLeaders = PreferredLeaders()
    private(set) var restoreJobs: [RestoreJob] = []
    private let loader: ReplicaLoader
    /// Whether the event loop has yet to take its first turn.
    private var isPreparing: Bool = true
    /// The entries of the catalogue that have a replica on this node.
    private var assigned: [ReplicaDirectory: Namespace] = [:]
    private var descriptions: BackupDescriptions = BackupDescriptions()
    /// Whether a directory has become unused since the last reconciliation.
    private var hasClosed: Bool = false
    private(set) var failures: Failures = Failures()
    private var nextReconcile = Instant.zero
    private var isCatalogueStale = true
    private var isDraining: Bool = false
    private var trim: MemoryTrim = MemoryTrim()
    /// Called when the catalogue has been read again.
    var onCatalogueChanged: () -> Void = {}
    /// Called with the locks of a closed replica whose group is no longer in the catalogue.
    var onGroupEnded: (Namespace, ReplicaLocks) -> Void = { _, _ in }

    init(
        root: RootReplica, workers: NodeWorkers, memory: SharedMemoryGauge, loops: ReplicaLoops,
        capacity: HostingCapacity
    ) {
        self.memory = memory
        environment = root.environment
        self.root = root
        self.loops = loops
        gateway = RootGateway(root: root, loops: loops)
        finalBackups = FinalBackupQueue(environment: root.environment)
        loader = ReplicaLoader(environment: root.environment, workers: workers)
        directories = DirectoryInventory(root.configuration, pool: workers.maintenance)
        ownership = ReplicaOwnership(core: root.core, directories: directories)
        self.capacity = capacity
    }

    /// Runs `body` on the event loop of each serving replica whose statistics match.
    func forEachReplica(
        where matches: (ReplicaStatistics) -> Bool, _ body: @escaping @Sendable (NamespaceReplica) -> Void
    ) {
        for replica in loops.all where replica.status.servesRequests && matches(replica.statistics) {
            loops.run(on: replica, body)
        }
    }

    /// Returns the directory of this node's replica of a namespace; nil if the node has none.
    func directory(of namespace: Namespace) -> ReplicaDirectory? {
        namespace.replica(on: memberList.localID).map {
            ReplicaDirectory(group: namespace.group, replica: $0.id, in: configuration.dataDirectory)
        }
    }

    /// Returns the future catalogue entry of a group that a restore job is loading.
    func pendingSeed(of group: GroupID) -> Namespace? {
        restoreJobs.filter { $0.state == .loading }.flatMap(\.shards).first { $0.entry.group == group }?.entry
    }

    func isRunning(_ group: GroupID) -> Bool {
        loops[group] != nil || loader.isLoading(group) || loops.closing.contains { $0.id.group == group }
            || directories.changing.contains { $0.group == group }
    }

    func directories(of group: GroupID) -> [ReplicaDirectory] {
        directories.statuses.filter { $0.key.group == group && $0.value.isInitialized }.map(\.key)
    }

    func locksWereReported() {
        hasClosed = true
        nextReconcile = .zero
    }

    func catalogueChanged() { isCatalogueStale = true }

    // MARK: Event loop

    /// Opens the replicas that have data, before the first turn. They do not wait for the root group.
    func prepare(on poller: borrowing Poller) {
        ReplicaDirectory.removeLeftovers(in: configuration.dataDirectory, on: directories.pool)
        reconcile(on: poller)
        isPreparing = false
        loops.flush()
    }

    var deadline: Instant {
        let isPolling: Bool = loader.count > 0 || !directories.changing.isEmpty
        return root.needsTurn
            ? .zero : min(nextReconcile, loops.deadline, isPolling ? now + Self.loadInterval : .never)
    }

    /// Follows the catalogue. Called after the root replica's turn.
    func followRoot(on poller: borrowing Poller) {
        root.needsTurn = false
        if lineage == nil, root.core.keyspace.historyID != nil { isCatalogueStale = true }
        if isCatalogueStale || nextReconcile <= now || loader.hasFinishedJob || directories.hasFinishedChange
        {
            reconcile(on: poller)
        }
        guard !loops.all.isEmpty else { return }
        if environment.isStopping, !exchange(&isDraining, with: true) { loops.broadcast(.drainAll) }
        if now >= nextPressureTurn, account.ledger.hasConditions {
            // Quiescent replicas must free space too, and notice when a shortage ends.
            nextPressureTurn = now + ResourceMonitor.idleCheckInterval
            loops.broadcast(.wakeAll)
        }
    }

    func recordStatus(_ status: ReplicaSummary, of group: GroupID) {
        // Opening a replica leaves freed buffers behind.
        if status.isQuiescent, trim.awaitedGroups.remove(group) != nil { trim.isDue = true }
        // While the node shuts down, a drained replica stays open, because its peers need its vote.
        if status.isDrained, !environment.isStopping { nextReconcile = .zero }
    }

    func recordFailure(_ reason: String, of directory: ReplicaDirectory) {
        if reason != NodeEnvironment.reloadReason { return failures.reasons[directory] = reason }
        failures.reloading.insert(directory)
    }

    var isDrained: Bool { loops.all.allSatisfy(\.status.isDrained) }

    func close() {
        loops.closeAll()
        backUpUnusedDirectories()
    }

    func recordClose(of closed: ClosedReplica) {
        guard let replica = loops.remove(closed.id) else { return }
        let directory: ReplicaDirectory = replica.directory
        if groups[directory.group] == nil { onGroupEnded(replica.namespace, closed.locks) }
        hasClosed = true
        trim.isDue = true
        nextReconcile = .zero
        if let source = closed.backupSource { finalBackups.replicaClosed(in: directory, source) }
        // A restore of the namespace needs the catalogue up to the same time.
        root.replica.backups.flush()
        guard closed.hasFailed, !environment.isStopping, !failures.reloading.contains(directory) else {
            return
        }
        failures.retryTimes[directory] = now + (closed.isJoining ? Self.rejoinDelay : Self.reopenDelay)
        // An incomplete copy only takes space from the other replicas.
        guard closed.isJoining else { return }
        finalBackups.forget(directory)
        delete(directory) { _ in }
    }

    /// The age of the oldest write in any replica's directory that the scheduled backups lack.
    var backupLag: Instant.TimeAmount {
        guard configuration.scheduledBackups != nil else { return .zero }
        let open: [OpenReplica] = loops.all + loops.closing
        let excluded: Set<ReplicaDirectory> = directories.changing.union(open.map(\.directory))
        let lags: [Instant.TimeAmount] =
            open.map(\.statistics).map { $0.backupLag > .zero ? $0.backupLag + (now - $0.sampledAt) : .zero }
            + directories.statuses.filter { !excluded.contains($0.key) }.map {
                finalBackups.lag(of: $0.key, $0.value, of: groups[$0.key.group])
            }
        return lags.max() ?? .zero
    }

    private func backUpUnusedDirectories() {
        for (directory, status) in directories.statuses where !isInUse(directory) {
            finalBackups.request(directory, status, of: groups[directory.group])
        }
    }

    // MARK: Reconciliation

    private func readCatalogue() {
        configuration.backups.follow(root.core.keyspace)
        let namespaces = root.core.keyspace.namespaces()
        let previous = catalogue
        catalogue = Dictionary(uniqueKeysWithValues: namespaces.map { ($0.name, $0) })
        shardNames = Dictionary(namespaces.map { ($0.shardID, $0.name) }) { first, _ in first }
        let allGroups: [Namespace] = root.core.keyspace.groups()
        let previousGroups: [GroupID: Namespace] = exchange(
            &groups, with: Dictionary(allGroups.map { ($0.group, $0) }) { first, _ in first })
        preferredLeaders = PreferredLeaders(allGroups, isInZone: root.core.keyspace.isNode)
        let previousJobs: [RestoreJob] = exchange(&restoreJobs, with: root.core.keyspace.restoreJobs)
        if catalogue != previous || groups != previousGroups || restoreJobs != previousJobs {
            root.persistCommitIndex()
        }
        // A new group can be restored only if the backups of the catalogue have it too.
        if namespaces.contains(where: { previous[$0.name]?.shardID != $0.shardID }) {
            root.replica.backups.flush()
        }
        lineage = ClusterLineage(of: root.core.keyspace)
        root.replica.backups.description = lineage.map {
            StoreDescription(nil, among: namespaces.filter(\.isReady), in: $0)
        }
        descriptions.update(namespaces, in: configuration.scheduledBackups == nil ? nil : lineage)
        assigned = [:]
        shares = BudgetShares()
        for namespace in allGroups {
            shares.addGroup(of: namespace.baseName, on: namespace.replicas.map(\.node))
            guard !restoreJobs.contains(where: { $0.suspends(namespace.group) }) else { continue }
            if let directory = directory(of: namespace) { assigned[directory] = namespace }
        }
        account.divisor = shares.rootDivisor
        isCatalogueStale = false
        onCatalogueChanged()
    }

    private func reconcile(on poller: borrowing Poller) {
        let hasChanged = isCatalogueStale
        if hasChanged { readCatalogue() }
        directories.finishChanges()
        nextReconcile = .never
        guard !environment.isStopping else { return }
        // The catalogue of a node that is out of service may be wrong, or belong to another cluster.
        let isTrusted = root.core.outOfService == nil && !root.core.isRemoved
        let isIdle =
            loops.all.count == assigned.count && !trim.isDue && !hasChanged
            && loops.isQuiescent
        if !assigned.isEmpty { nextReconcile = now + Self.reconcileInterval * (isIdle ? 10 : 1) }
        let assigned = isTrusted ? assigned : [:]
        root.invalidateSnapshot()
        gateway.publish()
        if isTrusted { ownership.resolve(catalogue: groups.values) }
        if isTrusted, ownership.hasDoubts { nextReconcile = min(nextReconcile, now + Self.waitInterval) }
        updateReplicas(assigned, hasChanged: hasChanged)
        while let (directory, outcome) = loader.takeFinished() {
            if let namespace = assigned[directory] {
                start(directory, namespace, outcome, on: poller)
            } else {
                directories.statuses[directory] = outcome.status
                hasClosed = true
            }
        }
        failures.reasons = failures.reasons.filter { assigned[$0.key] != nil }
        failures.reloading = failures.reloading.filter { self.assigned[$0] != nil }
        failures.retryTimes = failures.retryTimes.filter { now < $0.value }
        if !isTrusted { backUpUnusedDirectories() }
        for (directory, namespace) in assigned where namespace.awaitsHosts && !isInUse(directory) {
            finalBackups.requestSeed(directory, of: namespace)
        }
        let hasBackedUp: Bool = finalBackups.advance(isDiskFull: account.ledger.diskLevel == .critical)
        if isTrusted, exchange(&hasClosed, with: false) || hasChanged || hasBackedUp {
            deleteObsoleteDirectories()
        }
        nextReconcile = min(nextReconcile, finalBackups.deadline)
        // The closed replicas have been released by now.
        if trim.isDue { trim.isDue = !memory.trim() }
        if trim.isDue { nextReconcile = min(nextReconcile, now + Self.waitInterval) }
        openMissing(assigned, on: poller)
        // A new snapshot costs a visit to every replica.
        if exchange(&environment.replicaCount, with: 1 + loops.all.count) != 1 + loops.all.count {
            root.invalidateSnapshot()
        }
        capacity.limitClients(beside: replicaCount)
    }

    private var replicaCount: Int { loops.all.count + loops.closing.count + loader.count }

    /// Passes the catalogue to the open replicas, and closes those that are not needed.
    private func updateReplicas(_ assigned: [ReplicaDirectory: Namespace], hasChanged: Bool) {
        for replica in loops.all {
            if let namespace = assigned[replica.directory] {
                if hasChanged { replica.settings = settings(of: namespace) }
                if rebuilding.contains(replica.directory), replica.status.acceptsClients,
                    !replica.statistics.abstains
                {
                    rebuilding.remove(replica.directory)
                    directories.pool.run { [directory = replica.directory, pool = directories.pool] in
                        directory.deleteDamagedCopy(on: pool)
                    }
                    report(.notice("namespace \(replica.name): this node's replica has been rebuilt"))
                }
            } else {
                // A restored group, or a new replica of this one, can open only after this one has closed.
                let entry: Namespace? = groups[replica.id.group]
                let isReplaced: Bool = entry.flatMap(directory(of:)).map { assigned[$0] != nil } == true
                replica.loop.send(.drain(replica.id, awaitsDownloads: entry != nil && !isReplaced))
            }
            guard replica.status.isDrained else { continue }
            trim.awaitedGroups.remove(replica.id.group)
            rebuilding.remove(replica.directory)
            memory.postponeTrim()
            loops.close(replica)
        }
    }

    private func settings(of namespace: Namespace) -> ReplicaSettings {
        ReplicaSettings(
            namespace: namespace, preferredLeader: preferredLeaders[namespace.group],
            divisor: shares.divisor(of: namespace.baseName, on: namespace.replicas.map(\.node)),
            backupDescription: descriptions[namespace],
            shards: ShardCatalogue(of: namespace, in: root.core.keyspace))
    }

    /// A deferred seed is loaded only to be passed on to its hosts, as far as the memory allows.
    private func mayLoadSeed(of namespace: Namespace) -> Bool {
        guard namespace.isDeferred else { return !namespace.restored.awaitsLocks }
        let isPassingOn: Bool = (loops.all + loops.closing).contains {
            $0.namespace.isDeferred && $0.namespace.isSeeded(on: $0.directory.replica)
        }
        return !namespace.awaitsHosts
            && (!isPassingOn
                || Memory.used() + 2 * namespace.restored.deferredBytes < environment.memoryBudget.warning)
    }

    /// Whether the directory must be left alone: it is open or changing, or may be another history's.
    private func isInUse(_ directory: ReplicaDirectory) -> Bool {
        ownership.isDoubtful(directory) || loops[directory.group]?.directory == directory
            || loader.isLoading(directory.group) || loops.closing.contains { $0.directory == directory }
            || directories.changing.contains(directory)
    }

    private func isReplacedByUnfinishedRestore(_ group: GroupID) -> Bool {
        groups[group] == nil && restoreJobs.contains { $0.keepsFiles(of: group) }
    }

    private func deleteObsoleteDirectories() {
        let lastGroup = root.core.keyspace.lastGroupID
        let unreported: [DeletedLocks] = root.core.keyspace.deletedLocks(awaiting: memberList.localID)
        let needed: Set<GroupID> = account.ledger.diskLevel == .critical ? [] : Set(unreported.map(\.group))
        for (directory, status) in directories.statuses where assigned[directory] == nil {
            let namespace: Namespace? = groups[directory.group]
            guard directory.isObsolete(in: namespace.map { [$0] } ?? [], lastGroup: lastGroup),
                !isInUse(directory), !isReplacedByUnfinishedRestore(directory.group)
            else { continue }
            finalBackups.request(directory, status, of: namespace)
            guard !finalBackups.isHolding(directory), !needed.contains(directory.group) else { continue }
            delete(directory) { [unowned self] failure in
                if let failure {
                    report(.warning("can't delete \(directory.path), which is no longer used: \(failure)"))
                } else {
                    finalBackups.forget(directory)
                    report(.notice("deleted \(directory.path): its namespace was deleted or has moved"))
                }
            }
        }
    }

    private func delete(_ directory: ReplicaDirectory, completion: @escaping (_ failure: String?) -> Void) {
        directories.change(
            directory, { [cluster = memberList.cluster] in try directory.delete(of: cluster, on: $0) },
            completion: completion)
    }

    private func openMissing(_ assigned: [ReplicaDirectory: Namespace], on poller: borrowing Poller) {
        let missing: [(key: ReplicaDirectory, value: Namespace)] = assigned.filter {
            loops[$0.key.group] == nil
        }
        for (directory, namespace) in missing.sorted(by: { $0.key.group < $1.key.group }) {
            guard loader.hasRoom || isPreparing else { return }
            // The memory of a replica's old state must be free before it loads the new one.
            guard failures.retryTimes[directory] == nil, !isInUse(directory),
                !trim.isDue || !failures.reloading.contains(directory)
            else { continue }
            // A sole replica has no peer that could reveal that the node's data is an old copy. The root
            // replica abstains until its own peers have ruled that out. It would also run its checks and
            // backups at once, although the namespace may have been deleted.
            let isInDoubt: Bool =
                root.core.raft.abstains || !root.freshness.isUsable
                || root.freshness.obsoleteGroups.contains(directory.group)
            if namespace.replicas.count == 1, isInDoubt {
                nextReconcile = min(nextReconcile, now + Self.waitInterval)
                continue
            }
            let isSeeded: Bool = namespace.isSeeded(on: directory.replica)
            guard !isSeeded || mayLoadSeed(of: namespace) else { continue }
            // An old catalogue could say that a group without a directory has yet to bootstrap.
            guard root.core.isServing,
                isSeeded
                    ? loader.hasRoom && hasReleasedPredecessors(of: namespace)
                    : directories.isInitialized(directory) || root.core.currentAsOf != nil
            else {
                nextReconcile = min(nextReconcile, now + Self.waitInterval)
                continue
            }
            open(directory, namespace, on: poller)
        }
    }

    /// The replicas that a restore replaces must free their memory first.
    private func hasReleasedPredecessors(of namespace: Namespace) -> Bool {
        !trim.isDue
            && restoreJobs.first { $0.name == namespace.baseName }?.replaced.contains(where: isRunning)
                != true
    }

    private func open(_ directory: ReplicaDirectory, _ namespace: Namespace, on poller: borrowing Poller) {
        invariant(!isInUse(directory), "two replicas would write to one directory")
        failures.reloading.remove(directory)
        if let obstacle = capacity.obstacle(toOpeningBeside: replicaCount) {
            fail(directory, namespace, obstacle)
        } else if isPreparing, !namespace.isSeeded(on: directory.replica) {
            start(directory, namespace, loader.loadNow(directory, settings(of: namespace)), on: poller)
        } else {
            loader.start(
                directory, settings(of: namespace), isInitialized: directories.isInitialized(directory))
        }
    }

    private func start(
        _ directory: ReplicaDirectory, _ namespace: Namespace, _ outcome: ReplicaLoader.Outcome,
        on poller: borrowing Poller
    ) {
        directories.statuses[directory] = outcome.status
        do {
            try loops.start(try outcome.replica.get(), settings(of: namespace), on: poller)
            ownership.replicaOpened(in: directory)
            finalBackups.forget(directory)
            trim.awaitedGroups.insert(directory.group)
            failures.reasons[directory] = nil
            if outcome.status?.hasDamagedCopy == true { rebuilding.insert(directory) }
            report(.notice("namespace \(namespace.name): this node has a replica in \(directory.path)"))
        } catch {
            fail(directory, namespace, (error as? StartError)?.message ?? "\(error)")
            if (error as? RestoreError)?.isDamage == true { rebuild(directory, namespace) }
        }
    }

    /// Lets a damaged replica start empty, as after a lost disk, if the other voters are a majority.
    private func rebuild(_ directory: ReplicaDirectory, _ namespace: Namespace) {
        let others: Int = namespace.voters.count { $0.id != directory.replica }
        guard namespace.isReady, others * 2 > namespace.voters.count else { return }
        let isRepeated: Bool = directories.statuses[directory]?.hasDamagedCopy == true
        directories.change(directory, directory.setAside(on:)) { [unowned self] failure in
            if let failure {
                return report(.warning("can't move the damaged \(directory.path) aside: \(failure)"))
            }
            if !isRepeated { failures.retryTimes[directory] = nil }
            // The catalogue may have moved past the directory meanwhile.
            hasClosed = true
            report(
                .warning(
                    "namespace \(namespace.name): rebuilding this node's replica from its peers; until then "
                        + "its files are kept in \(directory.damagedPath)"))
        }
    }

    private func fail(_ directory: ReplicaDirectory, _ namespace: Namespace, _ reason: String) {
        failures.retryTimes[directory] = now + Self.reopenDelay
        guard failures.reasons.updateValue(reason, forKey: directory) != reason else { return }
        report(.warning("namespace \(namespace.name): can't open this node's replica: \(reason)"))
    }
}
