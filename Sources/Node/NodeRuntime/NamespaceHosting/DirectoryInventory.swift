import Backups
import NodeSettings
import Platform
import Primitives

/// Keeps the list of a node's replica directories in memory, and has a worker change them.
final class DirectoryInventory {
    private struct Change {
        let directory: ReplicaDirectory
        let task: BackgroundTask<(failure: String?, status: DirectoryStatus?)>
        let completion: (_ failure: String?) -> Void
    }

    private let configuration: NodeConfiguration
    /// It has one thread, so the changes happen in the order of their requests.
    let pool: WorkerPool
    /// The directories that exist. Each one's status is from the start, or from its last load or change.
    var statuses: [ReplicaDirectory: DirectoryStatus] = [:]
    private var changes: [Change] = []
    /// The directories that must not be opened, read or changed again until their change has ended.
    private(set) var changing: Set<ReplicaDirectory> = []

    /// Waits for the disk, which is allowed only before the event loop's first turn.
    init(_ configuration: NodeConfiguration, pool: WorkerPool) {
        self.configuration = configuration
        self.pool = pool
        for directory in ReplicaDirectory.all(in: configuration.dataDirectory) {
            statuses[directory] = DirectoryStatus(of: directory, on: configuration)
        }
    }

    var hasFinishedChange: Bool { changes.first?.task.result != nil }

    func isInitialized(_ directory: ReplicaDirectory) -> Bool { statuses[directory]?.isInitialized == true }

    /// Runs `job` on the worker. A later ``finishChanges()`` calls `completion`.
    func change(
        _ directory: ReplicaDirectory, _ job: @escaping @Sendable (WorkerPool) throws -> Void,
        completion: @escaping (_ failure: String?) -> Void
    ) {
        let isNew: Bool = changing.insert(directory).inserted
        invariant(isNew, "two changes of a directory would overlap")
        let task: BackgroundTask<(failure: String?, status: DirectoryStatus?)> = BackgroundTask(on: pool) {
            [configuration, pool] _ in
            var failure: String?
            do { try job(pool) } catch { failure = "\(error)" }
            return (failure, DirectoryStatus(of: directory, on: configuration))
        }
        changes.append(Change(directory: directory, task: task, completion: completion))
    }

    func finishChanges() {
        while let result = changes.first?.task.result {
            let change: Change = changes.removeFirst()
            changing.remove(change.directory)
            statuses[change.directory] = result.status
            change.completion(result.failure)
        }
    }
}
