// The worker that writes checkpoints, serves them to peers and loads the leader's, so that none of this
// blocks the node loop. It works in small steps and checks its queue between them.
import NodeCore
import NodeServices
import NodeSettings
import Platform
import Primitives
import WAL
import Workers

/// Executes one replica's checkpoint commands.
struct CheckpointWorker<D: Disk & Sendable>: ~Copyable, PoolWorker {
    private var manager: CheckpointManager<D>
    private let inbox: WorkQueue<CheckpointCommand>
    private let reports: Mailbox<ReplicaInput>
    private var batch: [CheckpointCommand] = []
    private var pendingReports: [CheckpointReport] = []

    init(
        store: CheckpointStore<D>, cluster: ClusterID, inbox: WorkQueue<CheckpointCommand>,
        reports: Mailbox<ReplicaInput>, memory: MemoryBudget = MemoryBudget(limit: .max)
    ) {
        manager = CheckpointManager(store: store, cluster: cluster) { Memory.used() < memory.full }
        self.inbox = inbox
        self.reports = reports
    }

    mutating func step() -> Instant? {
        inbox.drain(into: &batch)
        let shouldContinue = manager.handle(batch, at: Clock.now(), into: &pendingReports)
        let parts = batch.count { if case .receive = $0 { true } else { false } }
        batch.removeAll(keepingCapacity: true)
        if parts > 0 { reports.deliver(.chunksProcessed(parts)) }
        if shouldContinue { manager.write(at: Clock.now(), into: &pendingReports) }
        for report in pendingReports { reports.deliver(.checkpoint(report)) }
        pendingReports.removeAll(keepingCapacity: true)
        return shouldContinue ? manager.deadline : nil
    }
}
