import API
import Admission
import Backups
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Serves the requests that start a restore job or send its data.
final class RestoreHandler: EnvironmentAccess {
    private typealias SearchResult = Result<SeedLoader.Plan?, RestoreJob.Failure>

    private static let pollInterval: Instant.TimeAmount = .milliseconds(5)
    private static let maxPending: Int = 16
    /// For how long a request waits for the backup location, or for its turn.
    private static let timeout: Instant.TimeAmount = .seconds(120)
    /// A recovery does not wait longer for the backup location, which may be lost too.
    private static let comparisonTimeout: Instant.TimeAmount = .seconds(10)
    /// A deleted namespace keeps its memory until its final backups are written, and the nodes report that.
    private static let releaseTimeout: Instant.TimeAmount = .seconds(15)
    private static let releaseInterval: Instant.TimeAmount = .milliseconds(250)

    private final class Pending {
        let plan: RestorePlan
        let handle: RequestHandle
        let arrivedAt: Instant
        /// Whether this node has applied everything that the root group had committed at that time.
        var isCurrent: Bool = false
        var failure: ProblemCode?
        var backups: RecentBackups?
        var planned: [PlannedBackup] = []
        /// Other requests take their turns while this one waits for recent files.
        var nextSearch: Instant = .zero
        /// A job that may fit once a deleted namespace has released its memory.
        var oversized: (job: RestoreJob, nextCheck: Instant)?
        /// A recovery that is being compared with the backups.
        var comparison: (job: RestoreJob, task: BackgroundTask<RestoreJob>, until: Instant)?

        init(_ plan: RestorePlan, on handle: RequestHandle, at now: Instant) {
            self.plan = plan
            self.handle = handle
            arrivedAt = now
        }
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let transport: any ClientTransport
    private let permissions: PermissionChecker
    private let responder: Responder
    private let workers: NodeWorkers
    private let survey: ReplicaSurvey
    private let relay: RelayService
    private let builder: SeedBuilder
    private let uploads: UploadReceiver
    private var pending: [Pending] = []
    /// The search of the backup location. It continues after its client has gone.
    private var search: (request: Pending, task: BackgroundTask<SearchResult>)?
    private(set) var deadline: Instant = .never

    /// The components that obtain the data.
    struct Seeds {
        let builder: SeedBuilder
        let uploads: UploadReceiver
    }

    init(
        root: RootReplica, permissions: PermissionChecker, responder: Responder, workers: NodeWorkers,
        survey: ReplicaSurvey, relay: RelayService, seeds: Seeds
    ) {
        transport = responder.transport
        self.permissions = permissions
        self.responder = responder
        self.workers = workers
        environment = root.environment
        self.root = root
        self.survey = survey
        self.relay = relay
        builder = seeds.builder
        uploads = seeds.uploads
    }

    func serve(_ plan: RestorePlan, on handle: RequestHandle) {
        let request: Pending = Pending(plan, on: handle, at: now)
        guard pending.count < Self.maxPending else {
            return reject(request, Problem(.overloaded, "too many requests for restores are in progress"))
        }
        pending.append(request)
        root.catchUp { [weak self] failure in
            request.isCurrent = failure == nil
            request.failure = failure
            self?.deadline = .zero
        }
    }

    func advance() {
        guard deadline <= now else { return }
        pending = pending.filter { request in
            guard transport.isWaiting(request.handle) else { return false }
            do throws(Problem) { return try !finish(request) } catch {
                reject(request, error)
                return false
            }
        }
        deadline = pending.isEmpty ? .never : now + Self.pollInterval
    }

    /// Responds to a request or passes it on, and returns true. Returns false if it must wait.
    private func finish(_ request: Pending) throws(Problem) -> Bool {
        if let failure = environment.isStopping ? .shuttingDown : request.failure { throw Problem(failure) }
        guard request.isCurrent else { return false }
        guard now - request.arrivedAt < Self.timeout else {
            throw Problem(
                .backupUnavailable, "the backups were not read within \(Int(Self.timeout.seconds)) s")
        }
        try authorize(request.plan.namespace, request)
        if case .fromLocation(let source, _, _) = request.plan.step {
            try authorize(Namespace.split(source).namespace, request)
        }
        if let (job, nextCheck) = request.oversized {
            return nextCheck <= now ? try begin(job, request) : false
        }
        let job: RestoreJob?
        switch request.plan.step {
        case .uploadPart(let part): return try receive(part, request)
        case .fromUpload(let declared):
            // The client may read the nodes' location, and sends a dry run first.
            if request.plan.write == nil, let source = declared.shards.first?.sourceName {
                survey.flushBackups(of: Namespace.split(source).namespace)
            }
            job = declared
        case .recover: job = try recovery(for: request)
        case .fromLocation(let source, let time, let history):
            job = try searchLocation(for: source, at: time, in: history, request)
        }
        guard let job else { return false }
        return try begin(job, request)
    }

    /// The action checks this again. A client without the permission must not even learn what a backup has.
    private func authorize(_ namespace: String, _ request: Pending) throws(Problem) {
        if let denial = permissions.denial(ofAdministering: namespace, on: request.handle) {
            throw HTTPAPI.problem(denial)
        }
    }

    /// Returns false if the request must wait.
    private func begin(_ job: RestoreJob, _ request: Pending) throws(Problem) -> Bool {
        var action: BeginRestore = BeginRestore()
        action.job = job
        action.isConfirmed = request.plan.isConfirmed || request.plan.write == nil
        action.unreachable = root.replica.health.doubtful
        var copy: Keyspace = root.core.keyspace
        let trial: Result<RestoreJob, Rejection> = Result { () throws(Rejection) in
            try action.apply(in: &copy, for: RequestID(high: 0, low: 0))
        }
        if case .failure(.coordination(.namespace(.noCapacity(_, _, .memory?)))) = trial,
            now - request.arrivedAt < Self.releaseTimeout, let source = job.shards.first?.sourceName,
            root.core.keyspace.shards(of: Namespace.split(source).namespace).isEmpty
        {
            request.oversized = (job, now + Self.releaseInterval)
            return false
        }
        if var write = request.plan.write {
            write.change = .operation(.act(action))
            root.write(write, on: request.handle)
            return true
        }
        let planned: RestoreJob = try trial.mapError(HTTPAPI.problem(ofRestore:)).get()
        responder.send(
            request.handle,
            responder.api.render(
                planned: planned, backups: request.planned, traits: request.plan.traits,
                context: root.core.responseContext()))
        return true
    }

    private func searchLocation(
        for source: String, at time: WallTime?, in history: HistoryID?, _ request: Pending
    ) throws(Problem)
        -> RestoreJob?
    {
        guard let (owner, task) = search else {
            guard request.nextSearch <= now else { return nil }
            var backups: RecentBackups =
                request.backups
                ?? RecentBackups(
                    namespace: source, at: time.map { .time($0) } ?? .latest,
                    isDeleted: source != Namespace.defaultName
                        && root.core.keyspace.shards(of: source).isEmpty)
            backups.isFlushing = true
            backups.history = history
            survey.flushBackups(of: source)
            request.backups = backups
            let shardCount: Int = root.core.keyspace.shards(of: request.plan.namespace).count
            search = (
                request,
                BackgroundTask(on: workers.restores) {
                    [loader = builder.loader, target = request.plan.target, backups] _ in
                    Result { () throws(RestoreJob.Failure) in
                        try loader.plan(restoring: target, among: shardCount, from: backups)
                    }
                }
            )
            return nil
        }
        guard let result = task.result, owner === request || !pending.contains(where: { $0 === owner }) else {
            return nil
        }
        search = nil
        owner.nextSearch = now + RecentBackups.retryInterval
        guard owner === request, let found = try result.mapError(\.problem).get() else { return nil }
        request.planned = found.backups
        return found.job
    }

    private func recovery(for request: Pending) throws(Problem) -> RestoreJob? {
        if case (var job, let task, let until)? = request.comparison {
            guard task.result == nil, now >= until else { return task.result }
            job.warnings.append("the backups may be newer, but could not be listed in time")
            return job
        }
        let target: String = request.plan.target
        let named: [Namespace] = root.core.keyspace.shards(of: target)
        guard !named.isEmpty else { throw HTTPAPI.problem(NamespaceRejection.notFound(target)) }
        // A carrier's shards share its fate, and moves tie its fate to that of other groups.
        let isShared: Bool = named.contains { $0.isCarried || $0.residence.destination != nil }
        let scope: String = isShared ? request.plan.namespace : target
        let shards: [Namespace] = root.core.keyspace.shards(of: scope)
        let carriers: [Namespace] = isShared ? root.core.keyspace.carriers(of: scope) : []
        let previous: RestoreJob? = root.core.keyspace.restoreJob(of: request.plan.namespace)
        let groups: [GroupID] = shards.map(\.group) + shards.compactMap(\.residence.destination)
        guard !groups.contains(where: { previous?.suspends($0) == true }) else {
            throw Problem(.restoreConflict, "'\(target)' is already being recovered").with(
                "reason", .text("running"))
        }
        let replicas: [ReplicaAssignment] = (shards + carriers).flatMap {
            $0.replicas + RecoveryPlanner.earlierSurvivors(of: $0, in: previous).map(\.replica)
        }
        let nodes: [NodeID: NodeObservation] = survey.observe(
            Set(replicas.map(\.node)), since: request.arrivedAt, restoring: scope)
        guard !nodes.values.contains(.silent) else { return nil }
        let job: RestoreJob = RecoveryPlanner(nodes: nodes, carriers: carriers).job(
            recovering: shards, after: previous)
        guard job.shards.isEmpty else { return compareWithBackups(job, nodes, request) }
        guard job.warnings.isEmpty else {
            throw Problem(.restoreConflict, job.warnings.joined(separator: "; "))
        }
        throw Problem(.restoreConflict, "'\(target)' has a quorum of running replicas, and needs no recovery")
            .with("reason", .text("has_quorum"))
    }

    private func compareWithBackups(
        _ recovery: RestoreJob, _ nodes: [NodeID: NodeObservation], _ request: Pending
    ) -> RestoreJob? {
        guard configuration.scheduledBackups != nil else { return recovery }
        var logs: [String: SurvivorLog] = [:]
        for shard in recovery.shards {
            guard let survivor = shard.survivor, let report = nodes[survivor.replica.node]?.report,
                let details = report.details.first(where: { $0.group == survivor.group })
            else { continue }
            if let carried = details.shards.first(where: { $0.record.id == shard.lostShard }) {
                logs[shard.sourceName] = carried.history.map {
                    SurvivorLog(
                        of: shard.lostShard, history: $0, term: carried.lastTerm, index: carried.lastIndex)
                }
            } else if let own = report.positions.first(where: { $0.group == survivor.group }) {
                logs[shard.sourceName] = details.history.map {
                    SurvivorLog(of: survivor.group, history: $0, term: own.lastTerm, index: own.lastIndex)
                }
            }
        }
        // A location that hangs must not take the threads that load the seeds.
        let task: BackgroundTask<RestoreJob> = BackgroundTask(on: workers.uploads) {
            [loader = builder.loader, logs] _ in
            loader.preferringNewerBackups(recovery, survivors: logs)
        }
        request.comparison = (recovery, task, now + Self.comparisonTimeout)
        return nil
    }

    private func receive(_ part: RestorePlan.UploadPart, _ request: Pending) throws(Problem) -> Bool {
        let name: String = request.plan.namespace
        guard let job = root.core.keyspace.restoreJob(of: name), job.source == .upload,
            let shard = job.shards.first(where: { $0.index == part.shard })
        else {
            throw Problem(.restoreNotFound, "no restore of '\(name)' expects a backup of shard \(part.shard)")
        }
        guard part.job.map({ $0 == "\(job.id.rawValue)" }) ?? true else {
            throw Problem(.restoreConflict, "another restore of '\(name)' has taken the place of this one")
        }
        if let failure = job.failure { throw failure.problem }
        if shard.isLoaded, part.isFinal, part.job != nil {
            respond(request, .success(part.offset + part.request.body.count))
            return true
        }
        guard job.state == .loading, !shard.isLoaded else {
            throw Problem(.restoreConflict, "the restore of '\(name)' expects no more data for this shard")
        }
        guard shard.seed.node == memberList.localID else {
            // The node that loads the part counts and audits the request.
            responder.inFlight.last(on: request.handle)?.conclude(isDenied: false, count: {}, audit: {})
            relay.forward(part.request, to: shard.entry, on: request.handle)
            return true
        }
        guard !uploads.isBusy else { return false }
        uploads.receive(part, of: shard) { [self] in respond(request, $0) }
        return true
    }

    private func respond(_ request: Pending, _ result: Result<Int, Problem>) {
        guard transport.isWaiting(request.handle) else { return }
        switch result {
        case .failure(let problem): reject(request, problem)
        case .success(let count):
            responder.send(
                request.handle,
                responder.api.render(
                    uploadedBytes: count, traits: request.plan.traits, context: root.core.responseContext()))
        }
    }

    private func reject(_ request: Pending, _ problem: Problem) {
        responder.send(
            request.handle,
            responder.api.problem(
                problem, traits: request.plan.traits, context: root.core.responseContext()))
    }
}
