// The thread that writes checkpoints, serves them to peers and loads the leader's, so that none of this
// blocks the node loop. It works in small steps and checks its mailbox between them.
import NodeCore
import Platform
import Primitives
import WAL

/// The checkpoint thread and its state.
struct CheckpointLoop<D: Disk & Sendable>: ~Copyable {
    private var manager: CheckpointManager<D>
    private let inbox: Mailbox<CheckpointCommand>
    private let reports: Mailbox<NodeInput>
    private var batch: [CheckpointCommand] = []
    private var pendingReports: [CheckpointReport] = []

    init(
        store: CheckpointStore<D>, cluster: ClusterID, inbox: Mailbox<CheckpointCommand>,
        reports: Mailbox<NodeInput>, memory: MemoryBudget = MemoryBudget(limit: .max)
    ) {
        manager = CheckpointManager(store: store, cluster: cluster) { Memory.used() < memory.full }
        self.inbox = inbox
        self.reports = reports
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        while turn() {}
    }

    private mutating func turn() -> Bool {
        inbox.wait(until: manager.deadline, into: &batch)
        let shouldContinue = manager.handle(batch, at: Clock.now(), into: &pendingReports)
        let parts = batch.count { if case .receive = $0 { true } else { false } }
        batch.removeAll(keepingCapacity: true)
        if parts > 0 { reports.deliver(.chunksProcessed(parts)) }
        if shouldContinue { manager.write(at: Clock.now(), into: &pendingReports) }
        for report in pendingReports { reports.deliver(.checkpoint(report)) }
        pendingReports.removeAll(keepingCapacity: true)
        return shouldContinue
    }
}
