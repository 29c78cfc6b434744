import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store
import Synchronization

/// Hashes a point-in-time copy of the replicated state in the background.
final class DigestJob: Sendable {
    fileprivate let isCancelled: Atomic<Bool> = Atomic(false)

    /// Starts the job. It reports ``ReplicaInput/hashed(_:_:)`` unless it is cancelled.
    init(
        _ keyspace: consuming Keyspace, round: DigestRound, budget: MemoryBudget,
        reports: Mailbox<ReplicaInput>, on pool: WorkerPool, pacer: BulkPacer
    ) {
        // Limit memory growth while hashing. The keyspace copy is copy-on-write, so it retains every value
        // that is overwritten or deleted meanwhile.
        let ceiling = max(budget.warning, Memory.used() + budget.limit / 64)
        pool.start(
            DigestWorker(
                job: self, hasher: KeyspaceHasher(keyspace), round: round, maxMemory: ceiling,
                reports: reports, pacer: pacer))
    }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }
}

/// Pauses between steps, and gives up if memory runs low.
private struct DigestWorker: PoolWorker {
    let job: DigestJob
    var hasher: KeyspaceHasher
    let round: DigestRound
    let maxMemory: Int
    let reports: Mailbox<ReplicaInput>
    let pacer: BulkPacer

    private var isCancelled: Bool { job.isCancelled.load(ordering: .relaxed) }

    mutating func step() -> Instant? {
        var digest: UInt64?
        if !isCancelled, Memory.used() <= maxMemory {
            let start: Instant = Clock.now()
            digest = hasher.step()
            if digest == nil { return pacer.pause(afterStepFrom: start, to: Clock.now()) }
        }
        if !isCancelled { reports.deliver(.hashed(round, digest)) }
        return nil
    }
}
