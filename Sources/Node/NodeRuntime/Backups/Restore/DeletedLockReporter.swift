import Backups
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Reports the locks of this node's deleted and replaced replicas to the root group.
final class DeletedLockReporter: EnvironmentAccess {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let workers: NodeWorkers
    private let host: NamespaceHost
    /// The locks of the closed replicas, until the root group has them.
    private var locks: [GroupID: ReplicaLocks] = [:]
    private var retryTimes: [GroupID: Instant] = [:]
    /// Reads a replica that was not open at its deletion. Each needs its memory, so they take turns.
    private var load: (record: DeletedLocks, task: BackgroundTask<Result<ReplicaLocks, any Error>>)?
    private(set) var deadline: Instant = .zero

    init(root: RootReplica, workers: NodeWorkers, host: NamespaceHost) {
        self.workers = workers
        environment = root.environment
        self.root = root
        self.host = host
        host.onGroupEnded = { [unowned self] in add($1, of: $0.group) }
    }

    func catalogueChanged() { deadline = min(deadline, now + Self.pollInterval) }

    func advance() {
        guard deadline <= now else { return }
        finishLoad()
        let records: [DeletedLocks] = root.core.keyspace.deletedLocks(awaiting: memberList.localID).filter {
            // ``ShardFencer`` reports for a carrier that goes on, even if this node's replica has closed.
            root.core.keyspace.carrier($0.group) == nil
        }
        let groups: Set<GroupID> = Set(records.map(\.group))
        if !locks.keys.allSatisfy(groups.contains) { host.locksWereReported() }
        locks = locks.filter { groups.contains($0.key) }
        retryTimes = retryTimes.filter { now < $0.value }
        deadline = records.isEmpty && load == nil ? .never : now + Self.pollInterval
        let open: Set<GroupID> = Set((host.loops.all + host.loops.closing).map(\.id.group))
        let due: [DeletedLocks] = records.filter { !open.contains($0.group) && retryTimes[$0.group] == nil }
        for record in due {
            guard let found = locks[record.group] else {
                if load == nil, !host.isRunning(record.group) { startLoad(of: record) }
                continue
            }
            retryTimes[record.group] = now + Self.retryInterval
            root.submit(
                ReportDeletedLocks(
                    found[record], hasData: found.hasData, for: record, from: memberList.localID)
            )
        }
    }

    private func add(_ found: ReplicaLocks, of group: GroupID) {
        locks[group, default: ReplicaLocks()].add(found)
        retryTimes[group] = nil
        catalogueChanged()
    }

    private func startLoad(of record: DeletedLocks) {
        guard let directory = host.directories(of: record.group).max(by: { $0.replica < $1.replica }) else {
            return add(ReplicaLocks(), of: record.group)
        }
        let settings: NodeConfiguration = configuration.forReplica(of: record.name, in: directory)
        let task: BackgroundTask<Result<ReplicaLocks, any Error>> = BackgroundTask(on: workers.restores) {
            _ in
            Result { try ReplicaLocks(directory: settings.dataDirectory, limits: settings.logLimits) }
        }
        load = (record, task)
    }

    private func finishLoad() {
        guard let (record, task) = load, let result = task.result else { return }
        load = nil
        if case .failure(let error) = result {
            report(
                .warning(
                    "namespace \(record.name): can't read the locks of this node's deleted replica: \(error)")
            )
        }
        add((try? result.get()) ?? ReplicaLocks(), of: record.group)
    }
}
