/// An explicit-state model checker. It explores, breadth first, every ordering of a bounded number of events
/// in a small cluster, using the real Raft core.
///
/// A global state consists of a few `Raft` values, each node's durable and pending writes, the messages in
/// flight, and ghost state (the committed log, each term's leader, and where each pending read began). A step
/// is one event on one node:
///
/// - A message arrives. Messages can wait indefinitely, which covers reordering and loss. Within the bounds,
///   a message can also arrive and stay in flight as a duplicate.
/// - A timeout, a proposal, a read, a leadership transfer, an unreachable peer, a checkpoint, or the end of a
///   checkpoint fetch.
/// - A slow disk write completes. All other writes become durable before the node's next event.
/// - A node crashes, loses its non-durable state and restarts from its disk. Downtime is equivalent to
///   receiving no messages.
///
/// The first violation found has a shortest trace.
///
/// # Time
///
/// Each node has its own clock, which advances in only two cases. A timeout moves it to the node's deadline,
/// and a late vote request moves it to when the follower no longer trusts its leader. Clocks are never
/// compared, so the search covers any drift, pause or delay. Election timeouts need no randomization, because
/// any node can time out first.
///
/// # State equivalence
///
/// Times are hashed relative to the node's clock, and only as far as they matter
/// (`Raft.feed(_:relativeTo:)`). If ``Bounds/usesSymmetryReduction`` is set, states that differ only by a
/// permutation of node ids count once. Entries have a kind but no payload. By Log Matching, index and term
/// determine the payload, and that is checked indirectly: no two leaders share a term, and no leader rewrites
/// its log.
///
/// # What is not explored
///
/// - Anything beyond the ``Bounds``, including handling several events before one flush more often than
///   ``Bounds/sharedTurns`` allows.
/// - Identical messages in flight to the same node count as one. Delivering both counts as a duplicate.
/// - Responses for a term that the receiver has durably left, or for a finished election, are dropped after
///   checking that they would have no effect.
/// - Behavior that depends on durations: a follower's read timing out, a leader choosing a transferee, and
///   resend backoff beyond the allowed heartbeats. A timeout fires exactly at its deadline. An isolated
///   leader steps down at its second heartbeat, or never if the bounds allow no more.
/// - Closed connections. To a follower they look like a timeout and a late vote request, and to a leader like
///   an unreachable peer.
/// - Checkpoints other than at the commit index with no pending writes. A checkpoint always replaces the log.
/// - Node ids decide which of two pre-candidates with equal logs yields. Symmetry reduction may omit the
///   other outcome if the two nodes differ in some other way.
/// - Membership changes, and appends that are truncated because of their size.
public enum ModelChecker {
    /// Limits on the number of events of each kind.
    public struct Bounds: Sendable, Equatable {
        /// The number of nodes, from 1 to 5.
        public var nodes = 3
        /// The highest term; up to 12.
        public var terms = 3
        /// The maximum number of entries proposed to leaders.
        public var entries = 3
        /// The maximum number of election timeouts, summed over all nodes.
        public var timeouts = 3
        /// The maximum number of heartbeat timeouts on leaders. Each one sends a heartbeat, and a leader
        /// steps down at its second heartbeat without a response.
        public var heartbeats = 1
        /// The maximum number of reads, up to 7. A read starts at a leader, or at a follower that knows the
        /// leader.
        public var reads = 1
        /// Transfers of leadership.
        public var transfers = 0
        /// The maximum number of checkpoints. Each replaces the log up to its index.
        public var checkpoints = 0
        /// Crashes, each followed by a restart.
        public var crashes = 1
        /// The maximum number of duplicated messages. A duplicated message is delivered and also stays in
        /// flight.
        public var duplicates = 2
        /// The order in which messages arrive.
        public var order = Order.any
        /// The maximum number of delayed messages. A delayed message leaves its FIFO queue and may arrive at
        /// any time, or never.
        public var delays = 0
        /// The maximum number of append messages that lose their last entry, as when a node sends fewer
        /// entries than its Raft core requested.
        public var shortened = 0
        /// The maximum number of times that a node is partitioned off. Messages that would cross the
        /// partition are lost until the node rejoins.
        public var partitions = 0
        /// The maximum number of spontaneous steps, such as timeouts, that nodes take while undelayed
        /// messages are still in flight. Nil means no limit.
        public var haste: Int?
        /// The maximum number of disk writes that do not become durable immediately.
        public var slowPersists = 1
        /// The maximum number of times that a node handles a further event before flushing its output.
        public var sharedTurns = 0
        /// The maximum number of unreachable-peer reports to a leader.
        public var unreachables = 0
        /// The maximum total number of faults: crashes, duplicates, delays, shortened appends, partitions,
        /// `haste` steps, slow disk writes, `sharedTurns` events and unreachable peers.
        public var faults = 15
        /// The maximum number of entries in one append.
        public var entriesPerAppend = 2
        /// The initial state.
        public var start = Start.fresh
        /// Whether states that differ only by a permutation of node ids count once.
        public var usesSymmetryReduction = true

        /// Creates the default bounds.
        public init() {}

        /// The reason that the bounds are invalid, or nil if they are valid.
        public var problem: String? {
            guard (1...5).contains(nodes) else { return "nodes must be from 1 to 5" }
            guard (1...12).contains(terms) else { return "terms must be from 1 to 12" }
            guard (0...7).contains(reads) else { return "reads must be from 0 to 7" }
            guard entriesPerAppend > 0 else { return "entries per append must be at least 1" }
            guard entries >= 0, entries + terms <= 16 else {
                return "terms and entries must total at most 16"
            }
            let counts = [
                entries, crashes, duplicates, timeouts, heartbeats, transfers, checkpoints, slowPersists,
                sharedTurns, unreachables, faults, delays, haste ?? 0, shortened,
                partitions,
            ]
            guard counts.allSatisfy({ (0...15).contains($0) }) else {
                return "the limits on events and faults must each be from 0 to 15"
            }
            return nil
        }
    }

    /// The order in which messages arrive, unless they are delayed.
    public enum Order: String, Sendable, CaseIterable {
        /// Any order.
        case any
        /// FIFO order on each link.
        case link
        /// One global FIFO order.
        case whole
    }

    /// The initial state of the search.
    public enum Start: String, Sendable, CaseIterable {
        /// No node has ever run.
        case fresh
        /// Node 1 leads in term 1, and all nodes know that its first entry is committed.
        case led
    }
}
