import Platform

/// A node's memory limit, and the thresholds at which it stops accepting writes.
///
/// About an eighth is reserved for memory outside the store: requests in flight, peer messages, kernel
/// buffers, and a snapshot being loaded.
package struct MemoryBudget: Sendable, Equatable {
    /// The memory of a replica without data.
    package static let replicaUse: Int = 1 << 20

    /// The process's memory limit, in bytes.
    package let limit: Int

    package init(limit: Int) {
        self.limit = limit
    }

    /// The usage at which warnings are logged and the revision history is compacted. It is below ``full``
    /// even for small limits.
    package var warning: Int { min(limit / 5 * 4, full / 10 * 9) }
    /// The usage at which writes that add data are rejected.
    package var full: Int { limit - min(max(limit / 8, 40 << 20), limit / 4, 2 << 30) }
    /// The usage at which all writes that grow the state are rejected, even those that finish work in
    /// progress, such as completing a task.
    package var critical: Int { limit - (limit - full) / 3 }

    /// The budget within which a follower loads a snapshot while keeping its old state in memory. It is well
    /// below the limit, because the old state is freed only afterwards, and log entries keep arriving at full
    /// speed meanwhile.
    package var forSecondState: MemoryBudget { MemoryBudget(limit: limit / 3 * 2) }

    /// The size of a snapshot that fits in the reserve, however full the node is.
    package var smallSnapshot: Int { limit / 32 }

    /// Returns the usage at which a restore that begins at `used` is abandoned. It stays below ``full``, so
    /// that other namespaces still accept writes. It leaves some memory even above ``warning``, where a
    /// follower can remain indefinitely.
    package func restoreLimit(using used: Int) -> Int { max(warning, min(full, (used + full) / 2)) }

    /// Returns how many bytes of writes to allow until the next memory check. It is a quarter of the free
    /// memory, because a write is held as received, for the log, for the peers and in the store.
    package func writeAllowance(using used: Int) -> Int { max(0, full - used) / 4 }

    /// Returns how many bytes to allow until the next memory check for writes that finish work in progress,
    /// such as completing a task. They may use memory up to ``critical``.
    package func reserve(using used: Int) -> Int { max(0, critical - used) / 4 }

    /// Returns the limit on buffered response bytes: half of the memory that would be free if no responses
    /// were buffered.
    package func responseLimit(using used: Int) -> Int { max(limit / 16, (full - used) / 2) }

    /// Returns the limit on the bodies of clients' requests, and likewise on the pages of merged lists.
    package func requestLimit(using used: Int) -> Int { max(limit / 16, 4 << 20, (full - used) / 5) }

    /// Returns the limit on the memory of connections, given that of the replicas' state.
    package func connectionLimit(using used: Int) -> Int { max(limit / 8, (full - used) / 2) }

    /// Returns the size that a connection's receive buffer in the kernel has until the node reads from it.
    package func receiveBuffer(connections: Int) -> Int { max(8 << 10, limit / 4 / connections) }

    /// Returns the size of the largest import or merged list, of which up to three copies exist.
    package func largestRequest(using used: Int) -> Int { (critical - used) / 3 }

    /// The limit on the Raft messages that are arriving, whatever else is in use.
    package var peerRequestLimit: Int { 4 * share(of: 256 << 20) }

    /// The number of gRPC streams that a port serves at a time.
    package var maxStreams: Int { min(100_000, limit / (16 << 10)) }

    /// Returns a group's part of a buffer that each replica has, given the group's divisor.
    package func share(of usual: Int, divisor: Int) -> Int {
        min(share(of: usual), max(limit / 16 / divisor, 128 << 10))
    }

    /// Scales a buffer's usual size limit down to fit this budget.
    package func share(of usual: Int) -> Int { min(usual, max(limit / 16, 1 << 20)) }
}

extension NodeConfiguration {
    /// The configured budget, or else that of the container or machine.
    package var memory: MemoryBudget { MemoryBudget(limit: memoryLimit ?? Memory.available()) }
}
