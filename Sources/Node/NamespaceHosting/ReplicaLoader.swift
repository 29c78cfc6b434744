import NamespaceRuntime
import NodeServices
import NodeSettings
import NodeStorage
import Primitives
import ReplicaRuntime
import Store
import Workers

/// Creates and reads the directories of replicas on other threads.
final class ReplicaLoader: EnvironmentAccess {
    typealias Outcome = Result<LoadedReplica, any Error>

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

    func start(_ directory: ReplicaDirectory, _ settings: ReplicaSettings) {
        let isSeeded: Bool = settings.namespace.isSeeded(on: directory.replica)
        let hasData: Bool = isSeeded || directory.exists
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
        { [configuration, cluster = memberList.cluster] in
            let namespace: Namespace = settings.namespace
            if namespace.isSeeded(on: directory.replica), !directory.exists {
                try? ReplicaSeed(for: directory).install()
            }
            guard directory.exists || namespace.voters.map(\.id) != [directory.replica] else {
                return .failure(
                    StartError.failure("its data directory is missing, and no other replica has the data"))
            }
            return Result {
                try LoadedReplica(
                    namespace, in: directory, node: configuration, rootCluster: cluster,
                    divisor: settings.divisor)
            }
        }
    }
}
