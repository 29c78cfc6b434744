import API
import NodeCore
import NodeSettings
import NodeStorage
import Primitives
import ReplicaRuntime
import Store

/// On the root group's leader, installs the seeds of restore jobs, and keeps dead nodes from blocking a job.
final class RestoreSupervisor: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(1)
    private static let surveyInterval: Instant.TimeAmount = .milliseconds(20)
    /// For how long a job waits for the node of a seed, and for that of a further replica.
    private static let seedTimeout: Instant.TimeAmount = .seconds(30)
    private static let replicaTimeout: Instant.TimeAmount = .seconds(10)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let survey: ReplicaSurvey
    /// The job whose replaced replicas are being asked for their locks.
    private var installing: (job: GroupID, since: Instant)?
    private var unreachableSince: [NodeID: Instant] = [:]
    private var knownStates: [GroupID: RestoreJob.State] = [:]
    @exclusivity(unchecked) private(set) var deadline: Instant = .never

    init(root: RootReplica, host: NamespaceHost, survey: ReplicaSurvey) {
        environment = root.environment
        self.root = root
        self.host = host
        self.survey = survey
    }

    func catalogueChanged() {
        for job in host.restoreJobs where knownStates[job.id] != job.state {
            if job.isActive || knownStates[job.id] != nil { log(job) }
        }
        knownStates = Dictionary(uniqueKeysWithValues: host.restoreJobs.map { ($0.id, $0.state) })
        deadline = .zero
    }

    func advance() {
        guard deadline <= now else { return }
        // A job that has failed with its groups in the catalogue continues if the cause goes away.
        let jobs: [RestoreJob] = host.restoreJobs.filter { $0.isActive || !restoringEntries(of: $0).isEmpty }
        deadline = jobs.isEmpty ? .never : now + Self.interval
        guard !jobs.isEmpty, root.core.isReady, !environment.isStopping else {
            unreachableSince = [:]
            return
        }
        unreachableSince = Dictionary(
            uniqueKeysWithValues: root.services.quorum.unreachableMembers.map {
                ($0, unreachableSince[$0] ?? now)
            })
        if let since = installing?.since, now - since > ReplicaSurvey.timeout * 3 { installing = nil }
        for job in jobs {
            if let action = job.state == .loading ? step(ofLoading: job) : step(ofCopying: job) {
                root.submit(action)
            }
        }
    }

    private func restoringEntries(of job: RestoreJob) -> [Namespace] {
        job.shards.compactMap { shard in
            host.catalogue[shard.entry.name].flatMap {
                $0.group == shard.entry.group && $0.isRestoring ? $0 : nil
            }
        }
    }

    private func isUnreachable(_ node: NodeID, for duration: Instant.TimeAmount) -> Bool {
        root.core.keyspace.memberList.hasRemoved(node)
            || unreachableSince[node].map { now - $0 >= duration } == true
    }

    private func failure(of job: RestoreJob, ifLost seeds: [ReplicaAssignment]) -> AdvanceRestore? {
        guard job.isActive, let lost = seeds.first(where: { isUnreachable($0.node, for: Self.seedTimeout) })
        else {
            return nil
        }
        let detail: String = "\(lost.nodeName), which loads the data, can't be reached: run the command again"
        return AdvanceRestore(job, failure: RestoreJob.Failure(.namespaceUnavailable, detail))
    }

    private func step(ofLoading job: RestoreJob) -> AdvanceRestore? {
        guard job.shards.allSatisfy({ $0.isLoaded && !isUnreachable($0.seed.node, for: .zero) }) else {
            return failure(of: job, ifLost: job.shards.map(\.seed))
        }
        var action: AdvanceRestore = AdvanceRestore(job, .install)
        action.unreachable = unreachableSince.keys.sorted()
        do throws(Rejection) {
            _ = try root.core.keyspace.entries(installing: job, unreachable: action.unreachable)
            guard root.level >= .safeRestore else { return action }
            install(job, action)
            return nil
        } catch {
            let problem: Problem = HTTPAPI.problem(ofRestore: error)
            return AdvanceRestore(job, failure: RestoreJob.Failure(problem.code, problem.detail))
        }
    }

    /// Installs the seeds once the replicas that they replace have reported their locks.
    private func install(_ job: RestoreJob, _ base: AdvanceRestore) {
        let current: (job: GroupID, since: Instant) = installing ?? (job.id, now)
        installing = current
        guard current.job == job.id else { return }
        let replaced: [Namespace] = host.catalogue.values.filter { job.replaced.contains($0.group) }
        let peers: Set<NodeID> = Set(replaced.flatMap(\.replicas).map(\.node)).subtracting(base.unreachable)
        let nodes: [NodeID: NodeObservation] = survey.observe(
            peers, since: current.since, restoring: job.name)
        guard !nodes.values.contains(.silent) else {
            deadline = now + Self.surveyInterval
            return
        }
        installing = nil
        var delays: [GroupID: LockDelay] = [:]
        for replica in nodes.sorted(by: { $0.key < $1.key }).compactMap(\.value.report).flatMap(\.details) {
            delays[replica.group, default: LockDelay()].formUnion(replica.lockDelay)
        }
        let shards: [Namespace] = root.core.keyspace.shards(of: job.name).filter {
            job.replaced.contains($0.group)
        }
        root.submit(
            InstallRestore(
                base, delays: shards.map { delays[$0.group] ?? LockDelay() },
                hasSameLayout: shards.map(\.sharding) == job.shards.map(\.entry.sharding)))
    }

    private func step(ofCopying job: RestoreJob) -> AdvanceRestore? {
        let entries: [Namespace] = restoringEntries(of: job)
        let awaited: Set<NodeID> = Set(entries.flatMap(\.desiredReplicas).filter { !$0.isVoter }.map(\.node))
        var action: AdvanceRestore = AdvanceRestore(job, .skipUnreachable)
        action.unreachable = awaited.filter { isUnreachable($0, for: Self.replicaTimeout) }.sorted()
        return action.unreachable.isEmpty ? failure(of: job, ifLost: entries.flatMap(\.voters)) : action
    }

    private func log(_ job: RestoreJob) {
        let subject: String = "namespace \(job.name): the \(job.source == .replica ? "recovery" : "restore")"
        switch job.state {
        case .loading: report(.notice("\(subject) has begun"))
        case .copying:
            report(.notice("\(subject) has put its data in place, and is copying it to the replicas"))
        case .done: report(.notice("\(subject) is complete"))
        case .cancelled: report(.notice("\(subject) was cancelled"))
        case .failed: report(.warning("\(subject) has failed: \(job.failure?.detail ?? "")"))
        }
    }
}
