import Backups
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Creates and reads the directories of replicas on other threads.
final class ReplicaLoader: EnvironmentAccess {
    struct Outcome: Sendable {
        let replica: Result<LoadedReplica, any Error>
        /// The directory after the attempt; nil if there is none.
        let status: DirectoryStatus?
    }

    private struct Job {
        let directory: ReplicaDirectory
        let hasData: Bool
        let task: BackgroundTask<Outcome>
    }

    let environment: NodeEnvironment
    private let workers: NodeWorkers
    private var jobs: [Job] = []

    init(environment: NodeEnvironment, workers: NodeWorkers) {
        self.environment = environment
        self.workers = workers
    }

    var count: Int { jobs.count }
    /// Whether another replica fits in memory is known only after the last one's data has been read.
    var hasRoom: Bool { jobs.count < NodeWorkers.loaderThreads && !jobs.contains(where: \.hasData) }
    var hasFinishedJob: Bool { jobs.contains { $0.task.result != nil } }

    func isLoading(_ group: GroupID) -> Bool { jobs.contains { $0.directory.group == group } }

    func start(_ directory: ReplicaDirectory, _ settings: ReplicaSettings, isInitialized: Bool) {
        let isSeeded: Bool = settings.namespace.isSeeded(on: directory.replica)
        let hasData: Bool = isSeeded || isInitialized
        let load: @Sendable () -> Outcome = loader(of: directory, settings)
        let task: BackgroundTask<Outcome> = BackgroundTask(
            on: isSeeded ? workers.restores : workers.loaders
        ) { _ in load() }
        jobs.append(Job(directory: directory, hasData: hasData, task: task))
    }

    /// Waits for the disk, which is allowed only before the event loop's first turn.
    func loadNow(_ directory: ReplicaDirectory, _ settings: ReplicaSettings) -> Outcome {
        loader(of: directory, settings)()
    }

    func takeFinished() -> (directory: ReplicaDirectory, outcome: Outcome)? {
        guard let index = jobs.firstIndex(where: { $0.task.result != nil }) else { return nil }
        let job: Job = jobs.remove(at: index)
        return job.task.result.map { (job.directory, $0) }
    }

    private func loader(of directory: ReplicaDirectory, _ settings: ReplicaSettings)
        -> @Sendable () -> Outcome
    {
        { [configuration, cluster = memberList.cluster, budget = environment.memoryBudget] in
            let replica: Result<LoadedReplica, any Error> = Result {
                let namespace: Namespace = settings.namespace
                if let obstacle = HostingCapacity.obstacle(
                    toLoading: directory, of: namespace, in: configuration.dataDirectory, budget: budget)
                {
                    throw StartError.failure(obstacle)
                }
                if namespace.isSeeded(on: directory.replica), !directory.exists {
                    try? ReplicaSeed(for: directory).install()
                }
                guard directory.exists || namespace.voters.map(\.id) != [directory.replica] else {
                    throw StartError.failure(
                        "its data directory is missing, and no other replica has the data")
                }
                return try LoadedReplica(
                    namespace, in: directory, node: configuration, rootCluster: cluster,
                    divisor: settings.divisor)
            }
            return Outcome(replica: replica, status: DirectoryStatus(of: directory, on: configuration))
        }
    }
}
