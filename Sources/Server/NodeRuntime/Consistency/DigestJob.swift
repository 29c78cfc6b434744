import Platform
import Primitives
import Replication
import Store
import Synchronization

/// Hashes a point-in-time copy of the replicated state on a dedicated thread, which ends with the job.
final class DigestJob: Sendable {
    private let isCancelled = Atomic(false)

    /// Starts the thread. It reports ``NodeInput/hashed(_:_:)`` unless it is cancelled.
    init(
        _ keyspace: consuming Keyspace, round: DigestRound, budget: MemoryBudget, reports: Mailbox<NodeInput>
    ) throws(SystemError) {
        // Limit memory growth while hashing. The keyspace copy is copy-on-write, so it retains every value
        // that is overwritten or deleted meanwhile.
        let ceiling = max(budget.warning, Memory.used() + budget.limit / 64)
        _ = try startThread(named: "digest", owning: KeyspaceHasher(keyspace)) { [self] hasher in
            let digest = run(hasher) { Memory.used() <= ceiling }
            if !isCancelled.load(ordering: .relaxed) { reports.deliver(.hashed(round, digest)) }
        }
    }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// Hashes the keyspace, sleeping between steps so as to use about 25% of one core. Returns nil if the job
    /// was cancelled or memory ran low.
    private func run(_ hasher: consuming KeyspaceHasher, hasMemory: () -> Bool) -> UInt64? {
        while !isCancelled.load(ordering: .relaxed), hasMemory() {
            let start = Clock.now()
            if let digest = hasher.step() { return digest }
            // The 30 ms cap avoids a long sleep after a step that was slow only because the thread was
            // preempted.
            CurrentThread.sleep(for: min((Clock.now() - start) * 3, .milliseconds(30)))
        }
        return nil
    }
}
