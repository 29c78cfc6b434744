import Backups
import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Runs the final backups of a node's closed replicas, and says when their directories may be deleted.
final class FinalBackupQueue: EnvironmentAccess {
    private final class Job {
        let backup: FinalBackup
        var retry: FinalBackupRetry
        var failure: String?
        /// The replica's backup lag when it closed; nil if this process has not run it.
        let initialLag: Instant.TimeAmount?
        let queuedAt: Instant

        init(_ backup: FinalBackup, lag: Instant.TimeAmount?, at now: Instant) {
            self.backup = backup
            initialLag = lag
            queuedAt = now
            retry = FinalBackupRetry(at: now)
        }

        var reason: String { failure ?? "the copy has not finished" }
    }

    private struct Attempt {
        let job: Job
        /// Receives the cause of a failure, or nil after a success.
        let result: Mailbox<String?>
    }

    private static let pollInterval: Instant.TimeAmount = .milliseconds(20)
    /// A backup that takes longer is reported as failed.
    private static let overdueAfter: Instant.TimeAmount = .seconds(60)
    private static let shutdownTimeout: Instant.TimeAmount = .seconds(8)

    let environment: NodeEnvironment
    /// The unfinished backups by directory.
    private var jobs: [String: Job] = [:]
    private var attempts: [Attempt] = []
    /// The directories whose backups are complete, or were given up.
    private var released: Set<String> = []

    /// When the backup of each waiting seed is next checked.
    private var nextSeedChecks: [String: Instant] = [:]

    init(environment: NodeEnvironment) { self.environment = environment }

    /// Queues the backup of a replica whose workers have ended.
    func replicaClosed(in directory: ReplicaDirectory, _ source: BackupSource) {
        guard let name = source.namespace else { return }
        add(
            source, configuration.forReplica(of: name, in: directory),
            cluster: Namespace.clusterID(of: directory.group, in: memberList.cluster))
    }

    /// Queues the backup of a directory that is not in use, unless that has been done.
    func request(_ directory: ReplicaDirectory, _ status: DirectoryStatus, of namespace: Namespace?) {
        guard isHolding(directory), jobs[directory.path] == nil else { return }
        // No namespace's name begins with an underscore.
        let name: String = namespace?.name ?? "_\(directory.group)"
        replicaClosed(in: directory, status.backupSource ?? BackupSource(namespace: name))
    }

    /// Backs up a seed that waits for hosts, and replaces that backup if it has vanished.
    func requestSeed(_ directory: ReplicaDirectory, of namespace: Namespace) {
        guard let plan = configuration.scheduledBackups, jobs[directory.path] == nil,
            nextSeedChecks[directory.path] ?? .zero <= now
        else { return }
        nextSeedChecks[directory.path] = now + plan.interval
        // With a namespace, the backup would load the state, for which this node has no memory.
        add(
            BackupSource(completeUntil: wall), configuration.forReplica(of: namespace.name, in: directory),
            cluster: Namespace.clusterID(of: directory.group, in: memberList.cluster))
    }

    /// Returns whether the directory must be kept, because it may have writes that the backups lack.
    func isHolding(_ directory: ReplicaDirectory) -> Bool {
        configuration.scheduledBackups != nil && !released.contains(directory.path)
    }

    /// Returns an upper bound of the age of the oldest write that the backups lack of a closed replica.
    func lag(of directory: ReplicaDirectory, _ status: DirectoryStatus, of namespace: Namespace?)
        -> Instant.TimeAmount
    {
        guard isHolding(directory) else { return .zero }
        if let job = jobs[directory.path], let lag = job.initialLag {
            return lag == .zero ? .zero : lag + (now - job.queuedAt)
        }
        guard status.isInitialized else { return .zero }
        let since: WallTime? = status.backedUpUntil ?? namespace?.createdAt
        return .milliseconds(Int(max(0, wall.milliseconds - (since?.milliseconds ?? 0))))
    }

    func forget(_ directory: ReplicaDirectory) {
        jobs[directory.path] = nil
        released.remove(directory.path)
        nextSeedChecks[directory.path] = nil
    }

    var deadline: Instant {
        guard !jobs.isEmpty else { return .never }
        return attempts.isEmpty
            ? jobs.values.map(\.retry.nextAttempt).reduce(.never, min) : now + Self.pollInterval
    }

    /// Collects results and starts the attempts that are due. Returns whether a directory was released.
    func advance(isDiskFull: Bool) -> Bool {
        let count: Int = jobs.count
        collectResults()
        for job in jobs.values where job.retry.hasExpired(at: now, isDiskFull: isDiskFull) {
            warn(job, "giving up, because the disk is full")
            release(job)
        }
        startAttempts(Array(jobs.values))
        return jobs.count < count
    }

    /// Adds the root replica after the event loop has ended, and waits a limited time for all backups.
    func finish(root: BackupSource, isInterrupted: () -> Bool) {
        if isPlanted(.skipsFinalBackup) { return }
        environment.now = Clock.now()
        let end: Instant = now + Self.shutdownTimeout
        for job in jobs.values { job.retry = FinalBackupRetry(at: now) }
        add(root, configuration, cluster: memberList.cluster)
        while now < end, !jobs.isEmpty, !isInterrupted() {
            startAttempts(Array(jobs.values))
            CurrentThread.sleep(for: Self.pollInterval)
            environment.now = Clock.now()
            collectResults()
        }
        if !jobs.isEmpty, environment.isSuperseded { environment.restart = .superseded(nil) }
        let remedy: String =
            environment.isSuperseded ? "save them with parley recover" : "start the node again to copy them"
        for job in jobs.values { warn(job, "keep the directory, and \(remedy)") }
    }

    /// The doctor's checks of the backups that have failed or are overdue.
    var failures: [any DiagnosticCheck] {
        jobs.values.filter { $0.failure != nil || now - $0.retry.since > Self.overdueAfter }.map {
            FinalBackupStats(
                directory: $0.backup.directory, destination: $0.backup.plan.destination, failure: $0.reason,
                age: now - $0.retry.since)
        }
    }

    private func add(_ source: BackupSource, _ settings: NodeConfiguration, cluster: ClusterID) {
        guard let plan = settings.scheduledBackups else { return }
        var backup: FinalBackup = FinalBackup(
            directory: settings.dataDirectory, cluster: cluster, node: settings.name,
            logLimits: settings.logLimits, plan: plan, source: source)
        if source.namespace != nil, let location = configuration.scheduledBackups {
            backup.carrier = CarrierSettings(
                location: location, rootCluster: memberList.cluster,
                journalBytes: ShardRecords.journalBytes(within: environment.memoryBudget, divisor: 1))
        }
        jobs[backup.directory] = Job(backup, lag: source.lag, at: now)
    }

    private func startAttempts(_ candidates: [Job]) {
        // Among equals the root replica's directory sorts first. No restore works without its catalogue.
        let due: [Job] = candidates.filter { $0.retry.nextAttempt <= now }.sorted {
            ($0.retry.nextAttempt, $0.backup.directory) < ($1.retry.nextAttempt, $1.backup.directory)
        }
        for job in due
        where attempts.count < NodeWorkers.finalBackupThreads && !attempts.contains(where: { $0.job === job })
        {
            do throws(SystemError) {
                let result: Mailbox<String?> = try Mailbox(capacity: 1)
                let servesClients: Bool = !environment.isStopping
                _ = try startThread(named: "final backup", owning: job.backup) { backup in
                    if servesClients { try? CurrentThread.lowerPriority() }
                    do {
                        try backup.run()
                        result.deliver(nil)
                    } catch { result.deliver("\(error)") }
                }
                attempts.append(Attempt(job: job, result: result))
            } catch { fail(job, "\(error)") }
        }
    }

    private func collectResults() {
        for attempt in attempts {
            var results: [String?] = []
            attempt.result.drain(into: &results)
            guard let failure = results.first else { continue }
            attempts.removeAll { $0.job === attempt.job }
            guard jobs[attempt.job.backup.directory] === attempt.job else { continue }
            if let failure { fail(attempt.job, failure) } else { release(attempt.job) }
        }
    }

    private func fail(_ job: Job, _ reason: String) {
        let isFirst: Bool = job.failure == nil
        job.failure = reason
        job.retry.recordFailure(at: now)
        if isFirst, !environment.isStopping { warn(job, "keeping the directory, and retrying") }
    }

    private func release(_ job: Job) {
        jobs[job.backup.directory] = nil
        released.insert(job.backup.directory)
    }

    private func warn(_ job: Job, _ action: String) {
        report(
            .warning(
                "the backups in \(job.backup.plan.destination) may lack the last writes in "
                    + "\(job.backup.directory): \(job.reason); \(action)"))
    }
}
