import Platform

/// How much memory a node may have, and from where on it takes no more.
///
/// Besides the store there are requests under way, messages to peers, buffers of the kernel, and a snapshot
/// that is loaded: for these an eighth is kept back.
struct MemoryBudget: Sendable, Equatable {
    /// All that the process may have, in bytes.
    let limit: Int

    /// From here on people are warned, and history gives way: where memory is little, too, before writes are
    /// refused.
    var warning: Int { min(limit / 5 * 4, full / 10 * 9) }
    /// From here on writes that need room are refused.
    var full: Int { limit - min(max(limit / 8, 40 << 20), limit / 4, 2 << 30) }
    /// From here on writes that finish work are refused too, if they add to the state.
    var critical: Int { limit - (limit - full) / 3 }

    /// The budget within which a follower loads a snapshot beside its state. It is well below the limit,
    /// because the old state is freed only afterwards, and the log catches up at full speed meanwhile.
    var forSecondState: MemoryBudget { MemoryBudget(limit: limit / 3 * 2) }

    /// The bytes of writes that may come before the next look. Each is there several times until it is on all
    /// nodes: as it came, for the log, for the peers, and in the store.
    func room(using used: Int) -> Int { max(0, full - used) / 4 }

    /// The same for writes that finish work.
    func reserve(using used: Int) -> Int { max(0, critical - used) / 4 }

    /// How many bytes of responses may wait for their clients: half of the memory that is free without them.
    func responseLimit(using used: Int) -> Int { max(limit / 16, (full - used) / 2) }

    /// What may wait at a time of something that usually may take so many bytes.
    func share(of usual: Int) -> Int { min(usual, max(limit / 16, 1 << 20)) }
}

extension NodeConfiguration {
    /// The budget that the operator has set, or that of the container or machine.
    var memory: MemoryBudget { MemoryBudget(limit: memoryLimit ?? Memory.available()) }
}
