import Backups
import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Storage
import Store

/// Makes a voter's backup options the cluster's setting, checks the location's identity, and stops the node
/// when a standby site has taken over.
final class LocationMonitor: EnvironmentAccess {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)
    /// How long the namespaces get to follow a branch, since until then they can't copy their last writes.
    private static let branchDuration: Instant.TimeAmount = .seconds(5)
    private static let retryInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let workers: NodeWorkers
    private let host: NamespaceHost
    /// Uploads may queue for long, and a succession must not wait for them.
    private lazy var pool: WorkerPool =
        (try? WorkerPool(named: "location", maxThreads: 1)) ?? workers.uploads
    private(set) var deadline: Instant = .zero
    private var isDeclared: Bool
    private var nextDeclaration: Instant = .zero
    private var branch: (id: HistoryID?, settledAt: Instant)
    private var nextCheck: Instant = .zero
    private var running: (task: BackgroundTask<LocationIdentity.Check?>, version: Int)?
    /// The identity for which the last check was made; nil before level 6.
    private var checked: BackupLocationRecord??
    /// The successions that the first check has found.
    private var earlierSuccessions: [SiteRecord.Succession]?
    /// When each store was first seen without a running replica.
    private var unreportedSince: [String: Instant] = [:]

    init(root: RootReplica, workers: NodeWorkers, host: NamespaceHost) {
        self.workers = workers
        environment = root.environment
        self.root = root
        self.host = host
        branch = (root.core.keyspace.backupBranch?.id, .zero)
        isDeclared = root.configuration.backups.own == nil && !root.configuration.backups.isOff
    }

    private var state: Keyspace { root.core.keyspace }

    /// The setting or the identity may have changed.
    func catalogueChanged() { deadline = .zero }

    func advance() {
        guard deadline <= now else { return }
        deadline = .never
        guard !environment.isStopping else { return }
        declare()
        guard let plan = configuration.scheduledBackups else { return }
        configuration.backups.follow(state)
        if state.backupBranch?.id != branch.id {
            branch = (state.backupBranch?.id, now + Self.branchDuration)
        }
        guard state.replicatesBackups, let history = state.backupHistory, let identity = state.historyID
        else {
            return deadline = min(
                deadline, now + (state.historyID == nil ? Self.pollInterval : Self.retryInterval))
        }
        if let (task, version) = running, let result = task.result {
            running = nil
            if let result, version == configuration.backups.version { handle(result, of: plan, identity) }
        }
        let record: BackupLocationRecord? = state.backupLocation(at: plan.setting.destination)
        if running == nil, nextCheck <= now || checked != .some(record) {
            checked = record
            nextCheck = now + Succession.pollInterval(for: plan.incrementalInterval, hasStandby: false)
            start(plan, history, identity)
        }
        deadline = min(deadline, running == nil ? nextCheck : now + Self.pollInterval)
    }

    /// The options of the voter that has started last win, so that a rolling restart changes the setting.
    private func declare() {
        guard !isDeclared else { return }
        deadline = now + (state.historyID == nil ? Self.pollInterval : Self.retryInterval)
        guard state.replicatesBackups, root.core.currentAsOf != nil, nextDeclaration <= now,
            state.memberList.active.contains(where: { $0.id == memberList.localID && $0.role == .voter })
        else { return }
        var action: SetBackups = SetBackups()
        action.setting = configuration.backups.own?.setting
        isDeclared = state.backupSetting == action.setting
        guard !isDeclared else { return }
        nextDeclaration = now + Self.retryInterval
        if let old = state.backupSetting, old.destination != action.setting?.destination { retire(old) }
        root.submit(action)
    }

    /// Tells the standbys of a location that the cluster no longer writes there, nor sees a succession.
    private func retire(_ setting: BackupSetting) {
        guard let identity = state.historyID, let id = state.backupLocation(at: setting.destination)?.id
        else { return }
        pool.run {
            [
                sites = SiteDirectory(in: configuration.backups.target(of: setting)),
                report = environment.report
            ] in
            do {
                if try sites.list().contains(.location(id)) { try sites.write(.retired(identity)) }
            } catch {
                report(.warning("a standby of \(setting.destination) can't be told of the change: \(error)"))
            }
        }
    }

    /// The unfinished successions of a history from which this cluster was restored. One that began after
    /// this node's start does not count, since the cluster may be a rehearsal.
    private var overtakenSuccessions: [SiteRecord.Succession] {
        (earlierSuccessions ?? []).filter {
            $0.successor != memberList.cluster && $0.identity != state.historyID
                && state.ancestors.contains($0.history)
        }
    }

    private func start(_ plan: ScheduledBackups, _ history: HistoryID, _ identity: HistoryID) {
        let predecessor: HistoryID? = root.servesClients ? state.ancestors.first : nil
        let shared: UInt64? = state.backupSetting.flatMap { state.backupLocation(at: $0.destination)?.id }
        let overtaken: [SiteRecord.Succession] = overtakenSuccessions
        let task: BackgroundTask<LocationIdentity.Check?> = BackgroundTask(on: pool) {
            [isLeader = root.core.isLeader, node = configuration.name, cluster = memberList.cluster] _ in
            guard
                let check = try? plan.identity.check(for: history, isLeader: isLeader, newID: Entropy.seed())
            else { return nil }
            let sites: SiteDirectory = SiteDirectory(in: plan.target)
            if Succession.find(among: check.records, of: identity) != nil {
                try? sites.write(.stopping(identity, node: node))
            }
            // The cluster has returned, or has only changed the path.
            if check.records.contains(.retired(identity)), let shared,
                check.records.contains(.location(shared))
            {
                try? sites.remove(.retired(identity))
            }
            for old in check.records.openSuccessions {
                if old.history == predecessor, old.successor == cluster {
                    try? sites.write(.serving(old.identity))
                } else if overtaken.contains(old) {
                    try? sites.write(.abandoned(old.identity))
                }
            }
            return check
        }
        running = (task, configuration.backups.version)
    }

    private func handle(_ check: LocationIdentity.Check, of plan: ScheduledBackups, _ identity: HistoryID) {
        guard Succession.find(among: check.records, of: identity) == nil else {
            guard branch.settledAt <= now else { return nextCheck = min(nextCheck, branch.settledAt) }
            environment.restart = .superseded(identity)
            root.needsTurn = true
            return
        }
        root.replica.backups.supersededHistories = check.records.successions.map(\.history)
        if earlierSuccessions == nil {
            earlierSuccessions = check.records.openSuccessions
            if !overtakenSuccessions.isEmpty { nextCheck = now }
        }
        if !check.records.standbyNodes.isEmpty {
            let interval: Instant.TimeAmount = Succession.pollInterval(
                for: plan.incrementalInterval, hasStandby: true)
            nextCheck = min(nextCheck, now + interval)
        }
        // The command that has promoted this site is waiting for it to serve.
        if check.records.openSuccessions.contains(where: {
            $0.history == state.ancestors.first && $0.successor == memberList.cluster
        }) {
            nextCheck = now + Self.pollInterval * 2
        }
        guard let id = check.proposal else { return }
        var action: IdentifyBackupLocation = IdentifyBackupLocation()
        action.destination = plan.setting.destination
        action.id = id
        action.previous = checked??.id
        root.submit(action)
        nextCheck = min(nextCheck, now + Self.retryInterval)
    }

    // MARK: Monitoring

    /// The time for which a store has had no running replica that could report its lag.
    var unreportedLag: Instant.TimeAmount {
        let live: Set<NodeID> = root.replica.health.liveNodes
        let stores: [Namespace] = host.catalogue.values.filter { entry in
            entry.isReady && !entry.replicas.contains { live.contains($0.node) }
        }
        unreportedSince = Dictionary(
            uniqueKeysWithValues: stores.map { ($0.name, unreportedSince[$0.name] ?? now) })
        guard let plan = configuration.scheduledBackups, let since = unreportedSince.values.min() else {
            return .zero
        }
        return now - since + plan.incrementalInterval
    }

    var checks: [any DiagnosticCheck] {
        var stats: BackupSettingStats = BackupSettingStats()
        if root.core.isLeader, unreportedLag > .zero { stats.unreported = unreportedSince.keys.sorted() }
        guard let own = configuration.backups.own?.setting, state.replicatesBackups,
            isDeclared || nextDeclaration == .zero && root.servesClients
        else { return [stats] }
        guard let shared = state.backupSetting else {
            stats.difference =
                "has --backup-to, but the cluster's backups are off, because no voter has set them"
            return [stats]
        }
        let places: [UInt64?] = [own, shared].map { state.backupLocation(at: $0.destination)?.id }
        if !places.contains(nil), places[0] != places[1] {
            stats.difference =
                "writes backups to \(own.destination), but the cluster to \(shared.destination)"
        } else if own.recipients != shared.recipients {
            stats.difference = "has other backup recipients than the cluster"
        }
        return [stats]
    }
}
