import API
import Backups
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// On the root group's leader, installs the seeds of restore jobs, and keeps dead nodes from blocking a job.
final class RestoreSupervisor: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(1)
    private static let reportInterval: Instant.TimeAmount = .milliseconds(50)
    /// For how long a job waits for the node of a seed, and for that of a further replica.
    private static let seedTimeout: Instant.TimeAmount = .seconds(30)
    private static let replicaTimeout: Instant.TimeAmount = .seconds(10)
    /// For how long restored groups wait for the locks of their predecessors.
    private static let reportTimeout: Instant.TimeAmount = .seconds(30)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    /// Those waits by the namespace's newest group, and when each may be ended again.
    private var lockWaits: [GroupID: (since: Instant, retryAt: Instant)] = [:]
    private var unreachableSince: [NodeID: Instant] = [:]
    private var knownStates: [GroupID: RestoreJob.State] = [:]
    private(set) var deadline: Instant = .never

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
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
        // These outlive a job that another has replaced.
        let heirs: [Namespace] =
            host.catalogue.values.filter(\.restored.awaitsLocks)
            + host.groups.values.filter(\.restored.awaitsLocks)
        let waiting: [String: GroupID] = Dictionary(
            heirs.map { ($0.baseName, $0.group) }, uniquingKeysWith: max)
        let isIdle: Bool = jobs.isEmpty && waiting.isEmpty
        deadline = isIdle ? .never : now + Self.interval
        guard !isIdle, root.core.isReady, !environment.isStopping else {
            unreachableSince = [:]
            lockWaits = [:]
            return
        }
        let unreachable: Set<NodeID> = root.replica.health.failed
        unreachableSince = Dictionary(
            uniqueKeysWithValues: unreachable.map { ($0, unreachableSince[$0] ?? now) })
        lockWaits = lockWaits.filter { waiting.values.contains($0.key) }
        for (name, group) in waiting.sorted(by: <) { awaitLocks(of: name, for: group) }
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
        let detail: String =
            "\(lost.nodeName), which loads the data, can't be reached or its disk hangs: "
            + "run the command again"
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
            return action
        } catch {
            let problem: Problem = HTTPAPI.problem(ofRestore: error)
            return AdvanceRestore(job, failure: RestoreJob.Failure(problem.code, problem.detail))
        }
    }

    /// Lets restored groups start once a majority of each predecessor has reported, and all reachable nodes.
    private func awaitLocks(of name: String, for group: GroupID) {
        let wait: (since: Instant, retryAt: Instant) = lockWaits[group] ?? (now, now)
        lockWaits[group] = wait
        guard wait.retryAt <= now else { return }
        // A recovery declares the unreachable replicas to be lost.
        let isRecovery: Bool = root.core.keyspace.restoreJob(of: name)?.source == .replica
        let isComplete: Bool = root.core.keyspace.deletedLocks(of: name).allSatisfy { record in
            record.awaitedNodes.allSatisfy {
                record.isComplete || record.isInherited || isRecovery
                    ? isUnreachable($0, for: .zero) : root.core.keyspace.memberList.hasRemoved($0)
            }
        }
        guard isComplete || now - wait.since > Self.reportTimeout else {
            deadline = now + Self.reportInterval
            return
        }
        lockWaits[group]?.retryAt = now + Self.interval
        root.submit(InheritLocks(namespace: name, group: group))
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
