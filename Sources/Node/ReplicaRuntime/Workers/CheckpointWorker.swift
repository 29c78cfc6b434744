// The worker that writes checkpoints, serves them to peers and loads the leader's, so that none of this
// blocks the node loop. It works in small steps and checks its queue between them.
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import WAL

/// Executes one replica's checkpoint commands.
struct CheckpointWorker<D: Disk & Sendable>: ~Copyable, PoolWorker {
    private var manager: CheckpointManager<D>
    private let inbox: WorkQueue<CheckpointCommand>
    private let reports: Mailbox<ReplicaInput>
    private var batch: [CheckpointCommand] = []
    private var pendingReports: [CheckpointReport] = []
    /// Slows down the first snapshot that is received.
    private var pacer: BulkPacer?
    /// The fetch pauses until stored chunks are reported, so a late report slows it down.
    private var unreportedChunks: Int = 0
    private var nextReport: Instant = .zero

    init(
        store: CheckpointStore<D>, cluster: ClusterID, inbox: WorkQueue<CheckpointCommand>,
        reports: Mailbox<ReplicaInput>, memory: MemoryBudget = MemoryBudget(limit: .max),
        pacer: BulkPacer? = nil
    ) {
        manager = CheckpointManager(store: store, cluster: cluster) { receivedBytes in
            receivedBytes <= memory.smallSnapshot || Memory.used() < memory.full
        }
        self.inbox = inbox
        self.reports = reports
        self.pacer = pacer
    }

    mutating func step() -> Instant? {
        inbox.drain(into: &batch)
        let shouldContinue = manager.handle(batch, at: Clock.now(), into: &pendingReports)
        reportChunks(at: Clock.now())
        batch.removeAll(keepingCapacity: true)
        if shouldContinue { manager.write(at: Clock.now(), into: &pendingReports) }
        for report in pendingReports { reports.deliver(.checkpoint(report)) }
        pendingReports.removeAll(keepingCapacity: true)
        return shouldContinue ? min(manager.deadline, unreportedChunks > 0 ? nextReport : .never) : nil
    }

    private mutating func reportChunks(at now: Instant) {
        for case .receive(_, _, let bytes, let isLast) in batch {
            if isLast { pacer = nil }
            unreportedChunks += 1
            nextReport = pacer?.reserve(bytes.count, at: now) ?? .zero
        }
        guard unreportedChunks > 0, nextReport <= now else { return }
        reports.deliver(.chunksProcessed(exchange(&unreportedChunks, with: 0)))
    }
}
