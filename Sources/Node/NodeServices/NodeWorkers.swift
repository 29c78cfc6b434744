import NodeSettings
package import Platform
import Primitives
import Store

/// The threads that a node's replicas share. Work that may block for different reasons has different pools.
package final class NodeWorkers {
    private enum Threads {
        static let total: Int = 40
        /// The threads with one job each, such as the event loop and the root replica's log.
        static let dedicated: Int = 12
        static let checkpoints: Int = 3
        static let reads: Int = 2
        static let downloads: Int = 2
        static let maintenance: Int = 1
        static let uploads: Int = 4
        /// These wait for the network, so the total counts only as many as a directory gets.
        static let bucketUploads: Int = 12
        /// A search of the backups, a seed and an upload. They are rare, so the total does not count them.
        static let restores: Int = 3
    }

    package static let loaderThreads: Int = 2
    package static let finalBackupThreads: Int = 4
    /// No budget counts a response before it has been rendered.
    private static let memoryPerReadThread: Int = 512 << 20

    /// Every namespace depends on the root group, so its log never waits for theirs.
    package let rootLog: WorkerPool
    package let namespaceLogs: WorkerPool
    package let checkpoints: WorkerPool
    /// Runs the slow reads of all APIs.
    package let reads: ThreadExecutor
    package let passwords: ThreadExecutor
    /// Reads backups for clients.
    package let downloads: WorkerPool
    /// Computes digests, and deletes directories.
    package let maintenance: WorkerPool
    /// Writes scheduled backups, whose destination may hang.
    package let uploads: WorkerPool
    /// Loads the data of restores and recoveries.
    package var restores: WorkerPool {
        restorePool =
            restorePool ?? (try? WorkerPool(named: "restore", maxThreads: Threads.restores, priority: .low))
        return restorePool ?? uploads
    }
    private var restorePool: WorkerPool?
    /// Creates and reads the directories of namespaces' replicas.
    package private(set) lazy var loaders: WorkerPool =
        (try? WorkerPool(named: "ns loader", maxThreads: Self.loaderThreads, priority: .reduced))
        ?? namespaceLogs
    package let bulkPacer: BulkPacer = BulkPacer()

    init(_ configuration: NodeConfiguration) throws(SystemError) {
        let hasBackups: Bool = configuration.scheduledBackups != nil
        let backupThreads: Int = hasBackups ? Threads.uploads + Self.finalBackupThreads : 1
        let otherThreads: Int =
            Threads.checkpoints + Threads.reads + Threads.downloads + Threads.maintenance + Self.loaderThreads
        // Clients wait for the logs' syncs, so those get all remaining threads.
        let logThreads: Int = Threads.total - Threads.dedicated - backupThreads - otherThreads
        rootLog = try WorkerPool(named: "disk", maxThreads: 1)
        namespaceLogs = try WorkerPool(named: "ns disk", maxThreads: logThreads)
        checkpoints = try WorkerPool(named: "checkpoint", maxThreads: Threads.checkpoints, priority: .low)
        let readThreads: Int = min(
            Threads.reads, max(1, configuration.memory.limit / Self.memoryPerReadThread))
        reads = try ThreadExecutor(named: "long reads", threads: readThreads)
        let hashes: Int =
            PasswordHash.maxMemory(within: configuration.memory.limit) / PasswordHash.standard.memoryBytes
        passwords = try ThreadExecutor(named: "passwords", threads: min(Processors.spare(), hashes))
        downloads = try WorkerPool(named: "backup reads", maxThreads: Threads.downloads, priority: .low)
        maintenance = try WorkerPool(named: "maintenance", maxThreads: Threads.maintenance)
        let uploadThreads: Int =
            configuration.scheduledBackups?.isInBucket == false ? Threads.uploads : Threads.bucketUploads
        uploads = try WorkerPool(named: "backup copy", maxThreads: uploadThreads, priority: .low)
    }
}

extension Mailbox {
    /// Posts an element, blocking while the mailbox is full. Use it for reports that must not be lost, and
    /// only if the receiver always drains its mailbox.
    package func deliver(_ element: Element) {
        var backoff = Instant.TimeAmount.microseconds(50)
        while !post(element) {
            CurrentThread.sleep(for: backoff)
            backoff = min(backoff * 2, .milliseconds(10))
        }
    }
}
