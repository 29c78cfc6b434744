import API
import NodeServices
import NodeSettings
package import Platform
import Primitives
import Replication
package import Storage
package import WAL

/// The queues between the event loop and one replica's workers.
package struct ReplicaQueues {
    package static let capacity: Int = 65_536

    /// The workers' reports to the event loop.
    package let mailbox: Mailbox<ReplicaInput>
    let disk: WorkQueue<LogCommand> = WorkQueue(capacity: ReplicaQueues.capacity)
    let checkpoints: WorkQueue<CheckpointCommand> = WorkQueue(capacity: 4_096)
    let backups: WorkQueue<BackupCommand> = WorkQueue(capacity: 256)

    package init() throws(SystemError) { mailbox = try Mailbox(capacity: ReplicaQueues.capacity) }
}

/// The workers that do one replica's disk I/O.
package final class ReplicaWorkers {
    private let queues: ReplicaQueues
    private let handles: [WorkerHandle]
    private var isStopping: Bool = false

    /// Starts the workers on the node's pools. `awaitsRestoredData` slows down the first snapshot.
    package init(
        log: consuming WriteAheadLog<PosixDisk>, on logPool: WorkerPool, store: CheckpointStore<PosixDisk>,
        services: RequestServices, awaitsRestoredData: Bool = false
    ) {
        let environment: NodeEnvironment = services.environment
        let diskDelay: InjectedDiskDelay? = services.shared.diskDelay
        let queues: ReplicaQueues = services.queues
        let pools: NodeWorkers = services.shared.workers
        let reports: Mailbox<ReplicaInput> = queues.mailbox
        self.queues = queues
        handles = [
            logPool.start(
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
                    store: store, inbox: queues.backups, reports: reports, uploads: services.uploads,
                    pacer: pools.bulkPacer),
                reading: queues.backups),
        ]
    }

    /// Discards the reports since ``requestStop()``, and returns whether ``stop()`` would return at once.
    package func haveEnded() -> Bool {
        invariant(isStopping, "the reports of a running replica would be lost")
        var reports: [ReplicaInput] = []
        queues.mailbox.drain(into: &reports)
        return handles.allSatisfy(\.isFinished)
    }

    /// Asks the workers to stop. One that is loading or verifying a snapshot takes a while.
    package func requestStop() {
        guard !isStopping else { return }
        isStopping = true
        queues.checkpoints.deliver(.stop)
        queues.disk.deliver(.stop)
        queues.backups.deliver(.stop)
    }

    /// Stops the workers and waits for them.
    package func stop() {
        requestStop()
        for handle in handles { handle.join() }
    }
}
