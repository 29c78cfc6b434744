// Bugs in a process's use of DNS, sockets, descriptors, memory and clocks. A test build can enable them on
// demand, and `Tests/EndToEnd/planted-machines.sh` lists the test that must fail with each.

/// A bug that a test build can enable in real processes.
public enum PlantedMachineBug: String, Sendable {
    // MARK: Lost disks

    /// A cluster is bootstrapped as soon as one other member reports that it is empty.
    case foundsWithoutAll
    /// A log with a truncated segment is treated as complete.
    case cutLogVotes
    /// A node that is empty or lagging is reported as healthy.
    case behindPassesForWell

    // MARK: DNS and links

    /// libcurl resolves the peers' host names.
    case transportLooksUp
    /// A peer's first resolved address is never updated.
    case keepsFirstAddress
    /// A connection stays open after a 421 response.
    case keepsMisdirected
    /// A peer's advertised address is not propagated.
    case ignoresAdvertised
    /// A slow batch is aborted although it is making progress.
    case endsMovingBatch
    /// The batch size does not adapt to a low-bandwidth link.
    case batchesIgnoreLine
    /// A leadership transfer message is accepted however late it arrives.
    case heedsLateHandOver

    // MARK: Vanished clients

    /// The leases of an unresponsive client are renewed.
    case renewsForVanished
    /// An unresponsive client is granted what it was waiting for.
    case grantsToVanished

    // MARK: Resource exhaustion

    /// Clients can use up all connection slots.
    case peersHaveNoPlaces
    /// The descriptor limit is assumed to be raised, but is not.
    case keepsFewDescriptors
    /// Writing a log line blocks until it is read.
    case logLinesBlock
    /// Long listings are built on the node's thread.
    case listsInOneTurn
    /// Very many changes enter the history in one loop iteration.
    case historyInOneTurn

    // MARK: Memory

    /// The container's memory limit is ignored.
    case ignoresContainer
    /// Freed memory is not returned to the kernel.
    case keepsFreedMemory
    /// The leader's snapshot is loaded alongside the state, regardless of the memory budget.
    case snapshotIgnoresBudget
    /// A snapshot is fetched without backpressure from the disk.
    case fetchOutrunsDisk

    // MARK: Clocks

    /// The log's time follows a clock that no majority has confirmed.
    case followsUnconfirmedClock
    /// Timers for a wall-clock time are delayed by the length of an outage.
    case outageDelaysDates
    /// Time during which the machine is suspended is not counted.
    case sleepDoesNotCount
    /// The state on disk is treated as fresh after a start.
    case oldCopyIsFresh

    // MARK: Stopping

    /// A stopping node accepts connections until its process exits.
    case stopResetsClients
    /// A client retries a put without an idempotency key.
    case repeatsPutUnkeyed
}

#if PARLEY_PLANTED
    private let planted: PlantedMachineBug? = plantedName.flatMap(PlantedMachineBug.init)

    /// Whether `bug` is enabled in this process.
    public func isPlanted(_ bug: PlantedMachineBug) -> Bool { planted == bug }
#else
    /// Always false: a production build has no planted bugs.
    @inlinable @inline(__always)
    public func isPlanted(_ bug: PlantedMachineBug) -> Bool { false }
#endif
