import NodeStorage
import Store
import Workers

/// Turns seeds into replica directories, and reads them on another thread. Opening a large replica would
/// otherwise block the event loop for as long as that takes.
struct SeedInstaller {
    typealias Checkpoint = (keyspace: Keyspace, header: CheckpointHeader)

    enum Progress {
        case pending
        /// Without a checkpoint, opening the replica reads the directory itself and reports any damage.
        case ready(Checkpoint?)
    }

    private var running: (directory: ReplicaDirectory, task: BackgroundTask<Checkpoint?>)?

    /// Prepares the first replica of a restored group. Only one is read at a time.
    mutating func prepare(_ directory: ReplicaDirectory, on pool: WorkerPool) -> Progress {
        guard let (current, task) = running else {
            let seed: ReplicaSeed = ReplicaSeed(for: directory)
            running = (
                directory,
                BackgroundTask(on: pool) { _ in
                    // If that fails, the directory is reported as missing.
                    if !directory.exists { try? seed.install() }
                    return ReplicaSeed.loadCheckpoint(in: directory.path)
                }
            )
            return .pending
        }
        guard current == directory, let checkpoint = task.result else { return .pending }
        running = nil
        return .ready(checkpoint)
    }

    func isPreparing(_ directory: ReplicaDirectory) -> Bool { running?.directory == directory }

    /// Drops a result that no replica will use.
    mutating func discard(unless isNeeded: (ReplicaDirectory) -> Bool) {
        if let (directory, task) = running, !isNeeded(directory), task.result != nil { running = nil }
    }
}
