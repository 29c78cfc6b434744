// The thread that writes checkpoints, serves them to peers and loads the leader's, so that none of this
// blocks the node loop. It works in small steps and checks its mailbox between them.
import NodeCore
import Platform
import Primitives
import WAL

/// The checkpoint thread and its state.
struct CheckpointLoop<D: Disk & Sendable>: ~Copyable {
    private var keeper: CheckpointKeeper<D>
    private let inbox: Mailbox<CheckpointCommand>
    private let reports: Mailbox<NodeInput>
    private var batch: [CheckpointCommand] = []
    private var news: [CheckpointReport] = []

    init(
        store: CheckpointStore<D>, cluster: ClusterID, inbox: Mailbox<CheckpointCommand>,
        reports: Mailbox<NodeInput>, memory: MemoryBudget = MemoryBudget(limit: .max)
    ) {
        keeper = CheckpointKeeper(store: store, cluster: cluster) { Memory.used() < memory.full }
        self.inbox = inbox
        self.reports = reports
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        while turn() {}
    }

    private mutating func turn() -> Bool {
        inbox.wait(until: keeper.wake, into: &batch)
        let goesOn = keeper.take(batch, at: Clock.now(), into: &news)
        let parts = batch.count { if case .receive = $0 { true } else { false } }
        batch.removeAll(keepingCapacity: true)
        if parts > 0 { reports.deliver(.partsTaken(parts)) }
        if goesOn { keeper.write(at: Clock.now(), into: &news) }
        for report in news { reports.deliver(.checkpoint(report)) }
        news.removeAll(keepingCapacity: true)
        return goesOn
    }
}
