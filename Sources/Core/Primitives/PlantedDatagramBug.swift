// Bugs in the datagram protocols that a test build can enable on demand.
// `Tests/EndToEnd/planted-datagrams.sh` checks that the tests of links, gossip and clocks fail with each of
// them.
#if PARLEY_PLANTED
    internal import Glibc
#endif

/// A bug that a test build can enable in links, broadcast, membership, events or clocks.
public enum PlantedDatagramBug: String, CaseIterable, Sendable {
    /// A duplicate message on a perfect link is delivered again.
    case linkDeliversTwice
    /// A FIFO message is delivered on arrival, even if earlier ones are missing.
    case fifoDoesNotWait
    /// Lost messages are not retransmitted.
    case linkNeverRepeats
    /// The first acknowledgement counts for all messages in flight.
    case linkBelievesTooMuch
    /// The sequence numbers and messages in flight are kept when the peer restarts.
    case restartKeepsNumbers
    /// Payloads from an earlier incarnation of the peer are accepted.
    case linkHeedsTheDead
    /// A reliable message is not relayed.
    case nobodyRelays
    /// A uniform message is delivered before a majority has it.
    case uniformDoesNotWait
    /// A causal message is delivered before its dependencies.
    case causalDoesNotWait
    /// The later state of a member wins, whatever its incarnation.
    case rumoursForgetIncarnations
    /// A suspected node does not refute the suspicion.
    case nobodyObjects
    /// No indirect probes are sent when a probe fails.
    case noHelpers
    /// An event that was seen is delivered again.
    case eventsComeTwice
    /// Anti-entropy finds no missing events.
    case comparisonsRepairNothing
    /// A single clock counts as a majority.
    case oneClockIsAMajority
}

#if PARLEY_PLANTED
    /// The name of the bug enabled in this process, from `PARLEY_PLANT`.
    let plantedName: String? = unsafe getenv("PARLEY_PLANT").map { unsafe String(cString: $0) }

    private let planted: PlantedDatagramBug? = plantedName.flatMap(PlantedDatagramBug.init)

    /// Whether `bug` is enabled in this process.
    public func isPlanted(_ bug: PlantedDatagramBug) -> Bool { planted == bug }
#else
    /// Always false: a production build has no planted bugs.
    @inlinable @inline(__always)
    public func isPlanted(_ bug: PlantedDatagramBug) -> Bool { false }
#endif
