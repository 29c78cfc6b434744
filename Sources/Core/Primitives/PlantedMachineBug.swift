// Bugs in how a process deals with its machine: names, sockets, descriptors, memory and clocks. A test build
// brings them back on demand, and `Tests/EndToEnd/planted-machines.sh` says which test must fail with each.

/// A bug that a test build can bring back in real processes.
public enum PlantedMachineBug: String, Sendable {
    // MARK: Lost disks

    /// A cluster is founded as soon as one other member has said that it is empty.
    case foundsWithoutAll
    /// A log whose segment was cut short passes for whole.
    case cutLogVotes
    /// A node that is empty or behind is shown as well.
    case behindPassesForWell

    // MARK: Names and lines

    /// libcurl looks the peers' names up.
    case transportLooksUp
    /// A peer stays at the address at which it was found first.
    case keepsFirstAddress
    /// A connection stays open after the answer 421.
    case keepsMisdirected
    /// What a peer advertises is told to nobody.
    case ignoresAdvertised
    /// A batch that takes long is given up, though it moves.
    case endsMovingBatch
    /// Batches are as large on a thin line as on any.
    case batchesIgnoreLine
    /// A hand-over counts however late it comes.
    case heedsLateHandOver

    // MARK: Clients that vanish

    /// What a silent client holds is renewed.
    case renewsForVanished
    /// A silent client is given what it waited for.
    case grantsToVanished

    // MARK: One machine's trouble

    /// Clients can take all places for connections.
    case peersHaveNoPlaces
    /// The limit of descriptors is taken for raised, and is not.
    case keepsFewDescriptors
    /// Who writes a log line waits until it is read.
    case logLinesBlock
    /// Long lists are made on the node's thread.
    case listsInOneTurn
    /// Very many changes go into history in one turn.
    case historyInOneTurn

    // MARK: Memory

    /// The container's limit is not looked at.
    case ignoresContainer
    /// What was freed is not given back to the kernel.
    case keepsFreedMemory
    /// The leader's snapshot is loaded beside the state, whatever the budget.
    case snapshotIgnoresBudget
    /// Its parts are fetched as fast as they come, however slow the disk is.
    case fetchOutrunsDisk

    // MARK: Clocks

    /// The log's time follows a clock that no majority has confirmed.
    case followsUnconfirmedClock
    /// What is due at a time of day is late by the length of an outage.
    case outageDelaysDates
    /// The time in which the machine is suspended does not count.
    case sleepDoesNotCount
    /// The copy on disk passes for fresh after a start.
    case oldCopyIsFresh

    // MARK: Stopping

    /// A node that stops lets clients connect until its process ends.
    case stopResetsClients
    /// A client repeats a put without an idempotency key.
    case repeatsPutUnkeyed
}

#if PARLEY_PLANTED
    private let planted: PlantedMachineBug? = plantedName.flatMap(PlantedMachineBug.init)

    /// Whether this process has that bug.
    public func isPlanted(_ bug: PlantedMachineBug) -> Bool { planted == bug }
#else
    /// False: a product has no planted bugs.
    @inlinable @inline(__always)
    public func isPlanted(_ bug: PlantedMachineBug) -> Bool { false }
#endif
