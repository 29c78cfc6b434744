import Platform
import Primitives
import Replication
import Store
import Synchronization

/// Hashes one frozen state on a dedicated thread, which ends with the job.
final class DigestJob: Sendable {
    private let isCancelled = Atomic(false)

    /// Starts the thread. It reports ``NodeInput/hashed(_:_:)`` unless it is cancelled.
    init(
        _ keyspace: consuming Keyspace, round: DigestRound, budget: MemoryBudget, reports: Mailbox<NodeInput>
    ) throws(SystemError) {
        // The keyspace copy shares its storage at first, but it keeps every value alive that is overwritten
        // or deleted during hashing.
        let ceiling = max(budget.warning, Memory.used() + budget.limit / 64)
        _ = try startThread(named: "digest", owning: KeyspaceHasher(keyspace)) { [self] hasher in
            let digest = run(hasher) { Memory.used() <= ceiling }
            if !isCancelled.load(ordering: .relaxed) { reports.deliver(.hashed(round, digest)) }
        }
    }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// Runs at a 25% duty cycle. Returns nil if the job was cancelled or memory ran low.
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
