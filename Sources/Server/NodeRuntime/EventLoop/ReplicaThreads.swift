import API
import NodeCore
import Platform
import Primitives
import WAL

/// The queues between the event loop and one replica's threads.
struct ReplicaQueues {
    /// The threads' reports to the event loop.
    let mailbox: Mailbox<NodeInput>
    let disk: Mailbox<LogCommand>
    let checkpoints: Mailbox<CheckpointCommand>
    let longReads: Mailbox<LongRead?>
    let backups: Mailbox<BackupCommand>

    init() throws(SystemError) {
        mailbox = try Mailbox(capacity: 65_536)
        disk = try Mailbox(capacity: 65_536)
        checkpoints = try Mailbox(capacity: 4_096)
        longReads = try Mailbox(capacity: 2)  // One read, and the signal to stop.
        backups = try Mailbox(capacity: 256)
    }
}

/// The threads that do one replica's disk I/O and render its large responses.
final class ReplicaThreads {
    private let queues: ReplicaQueues
    /// The number of threads that have not reported their end.
    private var running = 4
    private var isStopping = false
    private var disk, checkpoints, longReads, backups: OwnedThread?

    init(_ queues: ReplicaQueues) { self.queues = queues }

    /// Starts the threads. If this throws, ``stop()`` ends those that have started.
    func start(
        log: consuming WriteAheadLog<PosixDisk>, store: CheckpointStore<PosixDisk>, api: HTTPAPI,
        environment: NodeEnvironment, diskDelay: InjectedDiskDelay?
    ) throws(SystemError) {
        let reports = queues.mailbox
        @Sendable func finish() { _ = reports.post(.threadEnded) }
        disk = try startThread(
            named: "disk",
            owning: DiskLoop(log: log, inbox: queues.disk, reports: reports, injectedDelay: diskDelay)
        ) {
            $0.run()
            finish()
        }
        checkpoints = try startThread(
            named: "checkpoint",
            owning: CheckpointLoop(
                store: store, cluster: environment.memberList.cluster, inbox: queues.checkpoints,
                reports: reports, memory: environment.memoryBudget.forSecondState)
        ) {
            $0.run()
            finish()
        }
        longReads = try startThread(
            named: "long reads", owning: ReadLoop(api: api, inbox: queues.longReads, reports: reports)
        ) {
            $0.run()
            finish()
        }
        backups = try startThread(
            named: "backups", owning: BackupLoop(store: store, inbox: queues.backups, reports: reports)
        ) {
            $0.run()
            finish()
        }
    }

    /// Discards the reports since ``requestStop()``, and returns whether ``stop()`` would return at once.
    func haveEnded() -> Bool {
        var reports: [NodeInput] = []
        queues.mailbox.drain(into: &reports)
        recordEnds(in: reports)
        return running == 0
    }

    /// Counts the threads that have ended. One that fails does so before it is asked to stop.
    func recordEnds(in reports: [NodeInput]) {
        for case .threadEnded in reports { running -= 1 }
    }

    /// Asks the threads to stop. One that is loading or verifying a snapshot takes a while.
    func requestStop() {
        guard !isStopping else { return }
        isStopping = true
        queues.checkpoints.deliver(.stop)
        queues.disk.deliver(.stop)
        queues.longReads.deliver(nil)
        queues.backups.deliver(.stop)
    }

    /// Stops the threads and waits for them.
    func stop() {
        requestStop()
        checkpoints.take()?.join()
        disk.take()?.join()
        longReads.take()?.join()
        backups.take()?.join()
    }
}
