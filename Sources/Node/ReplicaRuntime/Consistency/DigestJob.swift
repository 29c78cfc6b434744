import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store
import Synchronization
import Workers

/// Hashes a point-in-time copy of the replicated state in the background.
final class DigestJob: Sendable {
    fileprivate let isCancelled: Atomic<Bool> = Atomic(false)

    /// Starts the job. It reports ``ReplicaInput/hashed(_:_:)`` unless it is cancelled.
    init(
        _ keyspace: consuming Keyspace, round: DigestRound, budget: MemoryBudget,
        reports: Mailbox<ReplicaInput>,
        on pool: WorkerPool
    ) {
        // Limit memory growth while hashing. The keyspace copy is copy-on-write, so it retains every value
        // that is overwritten or deleted meanwhile.
        let ceiling = max(budget.warning, Memory.used() + budget.limit / 64)
        pool.start(
            DigestWorker(
                job: self, hasher: KeyspaceHasher(keyspace), round: round, maxMemory: ceiling,
                reports: reports))
    }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }
}

/// Pauses between steps so as to use about 25% of one core, and gives up if memory runs low.
private struct DigestWorker: PoolWorker {
    /// Avoids a long pause after a step that was slow only because the thread was preempted.
    private static let maxPause: Instant.TimeAmount = .milliseconds(30)

    let job: DigestJob
    var hasher: KeyspaceHasher
    let round: DigestRound
    let maxMemory: Int
    let reports: Mailbox<ReplicaInput>

    private var isCancelled: Bool { job.isCancelled.load(ordering: .relaxed) }

    mutating func step() -> Instant? {
        var digest: UInt64?
        if !isCancelled, Memory.used() <= maxMemory {
            let start: Instant = Clock.now()
            digest = hasher.step()
            let end: Instant = Clock.now()
            if digest == nil { return end + min((end - start) * 3, Self.maxPause) }
        }
        if !isCancelled { reports.deliver(.hashed(round, digest)) }
        return nil
    }
}
