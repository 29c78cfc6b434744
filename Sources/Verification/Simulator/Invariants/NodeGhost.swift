import Consensus
import Primitives
import Replication
import Store
import WAL

/// The observer's record of one node, across restarts.
final class NodeGhost {
    let index: Int
    let id: NodeID

    // The state of the node's process.
    var isAlive = false
    var isPaused = false
    /// Whether the process was notified of its removal from the cluster.
    var isRemoved = false
    /// Whether the simulation deliberately corrupted the node's state, so that it differs from the other
    /// replicas.
    var hasDiverged = false
    /// The number of times that the node has started.
    var incarnation = 0
    /// The node's state at the end of its last event loop iteration. `before` is the state one iteration
    /// earlier.
    var now = NodeState()
    var before = NodeState()
    /// The node's clock reading in its last event loop iteration.
    var clock = Instant.zero
    /// The value of `incarnation` when `clock` was read.
    var clockIncarnation = 0
    var wall = WallTime(milliseconds: 0)
    /// The in-memory log.
    var memory = LogGhost()
    /// The configurations appended to the log since the last start.
    var configurations: [IndexedConfiguration] = []
    /// Whether the node recovered a log entry that was never written.
    var hasUnknownEntries = false

    // The state of the node's disk.
    /// The state reported as durable.
    var disk = DiskGhost()
    /// The disk's contents before the node lost them; nil once the node may vote again. Until then its
    /// earlier acknowledgements still count, because a node that does not vote cannot help elect a leader
    /// without those entries.
    var lost: DiskGhost?
    /// Whether the node has ever lost durable state.
    var hasLostState = false
    /// The disk writes that are not yet durable, oldest first.
    var pending: [PendingPersist] = []
    /// Whether the disk has had a silent fault, so that durable data may be lost.
    var hasSilentDiskFault = false

    init(index: Int) {
        self.index = index
        id = NodeID(UInt64(index) + 1)
    }

    /// Returns whether the node has durably stored the log `other` up to `index`, either on its disk or on a
    /// lost disk that still counts.
    func holds(_ index: LogIndex, of other: LogGhost) -> Bool {
        disk.holds(index, of: other) || lost?.holds(index, of: other) ?? false
    }

    /// The node's name in traces, such as `n3`.
    var name: String { "n\(index + 1)" }
}

/// The state reported to a node as durable, which may differ from the disk's actual contents.
struct DiskGhost: Sendable {
    var term = Term.zero
    var vote: NodeID?
    var commit = LogIndex.zero
    var log = LogGhost()
    /// The last two durable checkpoints, in log order.
    var checkpoints: [LogPosition] = []
    /// Every vote that ever became durable.
    var votes: [Term: NodeID] = [:]
    /// Records a durable hard state. Votes from earlier terms are kept.
    mutating func record(_ term: Term, _ vote: NodeID?, _ commit: LogIndex) {
        self.term = term
        self.vote = vote
        self.commit = commit
        if let vote { votes[term] = vote }
    }

    /// Returns whether a recovered state and log include everything that was durable.
    func isRecovered(in state: NodeState, _ found: LogGhost) -> Bool {
        let end = log.lastIndex
        return state.term >= term && (end <= found.base.index || found.chain(at: end) == log.chain(at: end))
    }

    mutating func record(checkpoint: LogPosition) {
        let index = checkpoints.firstIndex { $0.index >= checkpoint.index } ?? checkpoints.count
        if index < checkpoints.count, checkpoints[index] == checkpoint { return }
        checkpoints.insert(checkpoint, at: index)
        if checkpoints.count > 2 { checkpoints.removeFirst() }
    }
}

/// A disk write that the node has submitted and that is not yet durable.
struct PendingPersist: Sendable {
    var sequence: UInt64
    var hardState: HardState?
    var resetTo: LogPosition?
    var resetChain: UInt64 = 0
    var first = LogIndex.zero
    var marks: [LogGhost.Mark] = []

    /// Applies this write to `log` as the disk thread would, but only its first `count` entries.
    func apply(to log: inout LogGhost, upTo count: Int = .max) {
        if let resetTo { log = LogGhost(after: resetTo, chain: resetChain) }
        guard !marks.isEmpty, count > 0 else { return }
        log.truncate(from: first)
        for mark in marks.prefix(count) { log.append(mark) }
    }
}
