import API
import Backups
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Builds the seeds that restore jobs assign to this node, one at a time, and reports the results.
final class SeedBuilder: EnvironmentAccess {
    typealias Outcome = Result<RestoreJob.Contents, RestoreJob.Failure>

    private static let pollInterval: Instant.TimeAmount = .milliseconds(20)
    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    /// For how long a job waits for a client that sends nothing, which may be loading other shards.
    private static let uploadTimeout: Instant.TimeAmount = .seconds(3_600)

    /// A seed that a job expects from this node.
    private struct Assignment {
        var outcome: Outcome?
        var nextReport: Instant = .zero
        /// Whether the seed was on disk before the assignment.
        let existed: Bool
        var lastProgress: Instant
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let memory: SharedMemoryGauge
    private let workers: NodeWorkers
    private let host: NamespaceHost
    private var assignments: [GroupID: Assignment] = [:]
    private var running: (group: GroupID, task: BackgroundTask<Outcome>)?
    /// Whether a running replica is being asked for the state of the next seed.
    private var isAsking: Bool = false
    /// The groups whose seeds an earlier process has left, or this one has written.
    private var seeds: Set<GroupID>
    private var needsCleanup: Bool = true
    private(set) var deadline: Instant = .zero

    init(root: RootReplica, memory: SharedMemoryGauge, workers: NodeWorkers, host: NamespaceHost) {
        self.memory = memory
        self.workers = workers
        environment = root.environment
        self.root = root
        self.host = host
        seeds = ReplicaSeed.groups(in: root.configuration.dataDirectory)
    }

    var loader: SeedLoader {
        SeedLoader(
            node: configuration, cluster: memberList.cluster, root: root.core.keyspace,
            memory: environment.memoryBudget)
    }

    func catalogueChanged() {
        needsCleanup = true
        deadline = .zero
        for group in assignments.keys { assignments[group]?.lastProgress = now }
    }

    /// Records the progress of an upload, or its end.
    func record(_ outcome: Outcome?, of group: GroupID) {
        assignments[group]?.lastProgress = now
        guard let outcome else { return }
        if case .success = outcome { seeds.insert(group) }
        assignments[group]?.outcome = outcome
        needsCleanup = true
        deadline = .zero
        // The state that was loaded has been freed.
        memory.trim()
    }

    func advance() {
        guard deadline <= now else { return }
        if let (group, task) = running, let outcome = task.result {
            running = nil
            record(outcome, of: group)
        }
        deadline = now + Self.retryInterval
        // After a restart, the jobs in this node's copy of the catalogue may have ended long ago.
        guard root.core.currentAsOf != nil, root.core.outOfService == nil, !environment.isStopping else {
            return
        }
        var expected: Set<GroupID> = []
        for job in host.restoreJobs where job.isActive {
            for shard in job.shards where shard.seed.node == memberList.localID {
                expected.insert(shard.entry.group)
                advance(shard, of: job)
            }
        }
        assignments = assignments.filter { expected.contains($0.key) }
        if let running, !expected.contains(running.group) { running.task.cancel() }
        if needsCleanup { removeUnusedSeeds(expecting: expected) }
        deadline = assignments.isEmpty && running == nil && !isAsking ? .never : now + Self.pollInterval
    }

    private func advance(_ shard: RestoreJob.Shard, of job: RestoreJob) {
        let group: GroupID = shard.entry.group
        var assignment: Assignment =
            assignments[group] ?? Assignment(existed: seeds.contains(group), lastProgress: now)
        defer { assignments[group] = assignment }
        if job.state == .copying {
            assignment.outcome = host.directory(of: shard.entry).flatMap { host.failures.reasons[$0] }.map {
                .failure(
                    RestoreJob.Failure(.namespaceUnavailable, "\(configuration.name) can't open it: \($0)"))
            }
        } else if shard.isLoaded {
            if case .success = assignment.outcome { return }
            guard !assignment.existed else { return }
            assignment.outcome = .failure(
                RestoreJob.Failure(
                    .backupUnavailable, "\(configuration.name) has lost the data that it loaded"))
        } else if assignment.outcome == nil {
            if job.source != .upload || assignment.existed {
                return assignment.outcome = start(shard, of: job).map { .failure($0) }
            }
            guard now - assignment.lastProgress > Self.uploadTimeout else { return }
            assignment.outcome = .failure(RestoreJob.Failure(.requestTimeout, "the upload was not finished"))
        }
        guard let outcome = assignment.outcome, assignment.nextReport <= now else { return }
        assignment.nextReport = now + Self.retryInterval
        switch outcome {
        case .failure(let failure): root.submit(AdvanceRestore(job, failure: failure))
        case .success(let contents):
            var action: AdvanceRestore = AdvanceRestore(job, .loaded)
            action.group = group
            action.contents = contents
            root.submit(action)
        }
    }

    /// Returns why the seed can't be built, if that is known at once.
    private func start(_ shard: RestoreJob.Shard, of job: RestoreJob) -> RestoreJob.Failure? {
        guard running == nil, !isAsking else { return nil }
        // The source of a move may have sealed the shard for a group that is lost, and serve other shards.
        guard let source = shard.survivor?.group, host.groups[source] != nil, !job.suspends(source) else {
            if !shard.survivors.contains(where: { host.isRunning($0.group) }) { build(shard, of: job) }
            return nil
        }
        let failure: RestoreJob.Failure = RestoreJob.Failure(
            .namespaceUnavailable, "\(configuration.name) can't read '\(shard.sourceName)' from its replica")
        guard let replica = host.loops[source] else { return failure }
        isAsking = true
        host.readShard(shard.lostShard, in: replica) { [self] found in
            isAsking = false
            guard let found, found.record.phase == .sealed else {
                return record(.failure(failure), of: shard.entry.group)
            }
            build(shard, of: job, sealed: found.keyspace)
        }
        return nil
    }

    private func build(_ shard: RestoreJob.Shard, of job: RestoreJob, sealed: Keyspace? = nil) {
        let pacer: BulkPacer = workers.bulkPacer
        let task: BackgroundTask<Outcome> = BackgroundTask(on: workers.restores) { [loader] isCancelled in
            Result { () throws(RestoreJob.Failure) in
                try loader.build(shard, of: job, sealed: sealed, pacer: pacer, isCancelled: isCancelled)
            }
        }
        running = (shard.entry.group, task)
    }

    private func removeUnusedSeeds(expecting expected: Set<GroupID>) {
        needsCleanup = false
        let lastGroup: GroupID = root.core.keyspace.lastGroupID
        let restoring: [GroupID] = host.catalogue.values.filter(\.isRestoring).map(\.group)
        let needed: Set<GroupID> = expected.union(restoring + (running.map { [$0.group] } ?? []))
        // A job that begins before the worker lists the seeds has higher group IDs.
        let isNeeded: @Sendable (GroupID) -> Bool = { needed.contains($0) || $0 > lastGroup }
        seeds = seeds.filter(isNeeded)
        workers.maintenance.run { [directory = configuration.dataDirectory] in
            ReplicaSeed.removeAll(in: directory, unless: isNeeded)
        }
    }
}
