import API
import NodeServices
import NodeSettings
package import Platform
import Primitives
import Replication
import Storage
import WAL

/// The queues between the event loop and one replica's workers.
package struct ReplicaQueues {
    package static let capacity: Int = 65_536

    /// The workers' reports to the event loop.
    package let mailbox: Mailbox<ReplicaInput>
    let disk: WorkQueue<LogCommand> = WorkQueue(capacity: ReplicaQueues.capacity)
    let checkpoints: WorkQueue<CheckpointCommand> = WorkQueue(capacity: 4_096)
    let backups: WorkQueue<BackupCommand> = WorkQueue(capacity: 1_024)
    let backupLimits: BackupLimits = BackupLimits()

    package init() throws(SystemError) { mailbox = try Mailbox(capacity: ReplicaQueues.capacity) }
}

/// The workers that do one replica's disk I/O.
final class ReplicaWorkers {
    private let queues: ReplicaQueues
    private let handles: [WorkerHandle]
    private var isStopping: Bool = false

    /// Starts the workers on the node's pools. `awaitsRestoredData` slows down the first snapshot.
    init(
        log: consuming WriteAheadLog<PosixDisk>, store: CheckpointStore<PosixDisk>,
        environment: NodeEnvironment,
        queues: ReplicaQueues, pools: NodeWorkers, diskDelay: InjectedDiskDelay?, awaitsRestoredData: Bool
    ) {
        let reports: Mailbox<ReplicaInput> = queues.mailbox
        self.queues = queues
        handles = [
            pools.logs(for: environment).start(
                LogWorker(log: log, inbox: queues.disk, reports: reports, injectedDelay: diskDelay),
                reading: queues.disk),
            pools.checkpoints.start(
                CheckpointWorker(
                    store: store, cluster: environment.memberList.cluster, inbox: queues.checkpoints,
                    reports: reports, memory: environment.memoryBudget.forSecondState,
                    pacer: awaitsRestoredData ? pools.bulkPacer : nil),
                reading: queues.checkpoints),
            pools.downloads.start(
                BackupWorker(
                    store: store, inbox: queues.backups, reports: reports,
                    uploads: pools.uploads(for: environment),
                    pacer: pools.bulkPacer),
                reading: queues.backups),
        ]
    }

    /// Discards the reports since ``requestStop()``, and returns whether ``stop()`` would return at once.
    func haveEnded() -> Bool {
        invariant(isStopping, "the reports of a running replica would be lost")
        var reports: [ReplicaInput] = []
        queues.mailbox.drain(into: &reports)
        return handles.allSatisfy(\.isFinished)
    }

    /// Asks the workers to stop. One that is loading or verifying a snapshot takes a while.
    func requestStop() {
        guard !isStopping else { return }
        isStopping = true
        queues.checkpoints.deliver(.stop)
        queues.disk.deliver(.stop)
        queues.backups.deliver(.stop)
    }

    /// Stops the workers and waits for them.
    func stop() {
        requestStop()
        for handle in handles { handle.join() }
    }
}

extension NodeWorkers {
    /// The threads that write a replica's log, and its small durable files.
    func logs(for replica: NodeEnvironment) -> WorkerPool {
        replica.policy.isMovable ? namespaceLogs : rootLog
    }

    /// The threads for a replica's scheduled backups, of which one namespace never gets all.
    func uploads(for replica: NodeEnvironment) -> WorkerPool {
        WorkerPool(sharing: uploads, tenant: replica.account.namespace)
    }
}
