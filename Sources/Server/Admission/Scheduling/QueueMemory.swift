import Synchronization

/// The memory for the waiting jobs of one kind, which the ``FairQueue``s of all event loops share.
final class QueueMemory: Sendable {
    private let maxBytes: Int
    private let usedBytes: Atomic<Int> = Atomic(0)
    private let queueCount: Atomic<Int> = Atomic(0)

    init(maxBytes: Int) { self.maxBytes = maxBytes }

    func addQueue() { queueCount.add(1, ordering: .relaxed) }
    func add(_ bytes: Int) { usedBytes.add(bytes, ordering: .relaxed) }

    /// Returns what the other queues leave to one that has `ownBytes`. It always gets an equal share, because
    /// it can't evict their jobs.
    func limit(ownBytes: Int) -> Int {
        let others: Int = usedBytes.load(ordering: .relaxed) - ownBytes
        return max(maxBytes - others, maxBytes / queueCount.load(ordering: .relaxed))
    }
}
