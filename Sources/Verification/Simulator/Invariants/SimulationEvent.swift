import Consensus
import Primitives
import Replication

/// An event on one node, identified by its 0-based index, or in the whole cluster.
///
/// Each iteration of a node's event loop (a "turn") emits events in this order: its inputs, changes to the
/// log, term and state, its outputs, and finally ``turnEnded(_:)``.
enum SimulationEvent {
    // Process lifecycle.
    /// The node recovered from its disk. `now` is the new process's state and `before` is the old one's.
    case started(Int)
    /// The node cannot start from its disk.
    case refusedToStart(Int, reason: String)
    /// The process exited.
    case died(Int, ExitCause)
    /// The node was notified of its removal from the cluster.
    case removed(Int)
    /// The process was paused or resumed.
    case stalled(Int, isPaused: Bool)

    // Inputs to one event loop iteration. The node's `now` property still holds the state before the
    // iteration.
    /// A batch of messages arrived from a peer. The messages follow as separate events, unless the node
    /// dropped the batch as a duplicate.
    case receivedBatch(Int, Envelope, isResponse: Bool, isDuplicate: Bool)
    /// The node received a Raft message.
    case received(Int, Message)
    /// The node received a peer message that is not a Raft message.
    case receivedPeerMessage(Int, PeerMessage)
    /// Any other input, such as a client request, a timeout or a disk report.
    case event(Int, NodeEvent)

    // State changes. The node's `now` property holds the state after the event loop iteration, and `before`
    // holds the state before it.
    /// The in-memory log changed.
    case logged(Int, LogChange)
    /// The node became leader of its current term.
    case elected(Int)
    /// The node is the first to commit these entries.
    case firstCommitted(Int, from: LogIndex, upTo: LogIndex)
    /// The commit index advanced.
    case committed(Int)
    /// The node applied entries or installed a snapshot.
    case applied(Int)

    // Outputs of one event loop iteration.
    /// The node sent a Raft message.
    case sent(Int, Message)
    /// The node sent a peer message that is not a Raft message.
    case sentPeerMessage(Int, PeerMessage, to: NodeID)
    /// The node produced an output for clients or operators, such as a response.
    case client(Int, ReplicaEffect)
    /// The node produced an effect that is not a message, a client effect or a disk write.
    case effect(Int, NodeEffect)
    /// The node finished one event loop iteration.
    case turnEnded(Int)

    // Background threads.
    /// The disk thread ran.
    case disk(Int, LogTurn)
    /// More of the node's disk writes became durable.
    case durable(Int)
    /// The checkpoint thread ran.
    case checkpoints(Int, CheckpointTurn)

    // Clients, network, faults.
    /// A client started an operation.
    indirect case invoked(OperationRecord)
    /// A client received its response or gave up.
    indirect case returned(OperationRecord)
    /// A message between two nodes was lost, duplicated, timed out or cut off.
    case transit(Transmission, TransitFailure)
    /// A planned fault begins or ends.
    case fault(FaultAction, begins: Bool)
    /// A phase of the run begins.
    case phase(Phase)
    /// Emitted every 64 steps, for checks that are too expensive to run on each step.
    case tick
    /// The run is over.
    case ended
}

/// The ways in which a message in transit can go wrong.
enum TransitFailure: Sendable {
    case lost, duplicated, timedOut, broken
}

/// The changes that one disk write makes to the log.
struct LogChange: Sendable {
    /// The first truncated index, and the last position before the truncation.
    var truncated: (from: LogIndex, last: LogPosition)?
    /// The first truncated entry.
    var truncatedMark: LogGhost.Mark?
    /// The snapshot position to which the log was reset.
    var resetTo: LogPosition?
    /// The index of the first appended entry, or zero if there is none.
    var first = LogIndex.zero
    /// The number of appended entries.
    var count = 0
    /// Whether the appended entries leave no gap.
    var isContiguous = true
    /// Whether terms never decrease along the added entries.
    var isAscending = true
    /// The configurations among the added entries.
    var configurations: [IndexedConfiguration] = []
    /// Whether configurations were removed from the log.
    var removesMembers = false
    /// Describes an appended entry that has different content or a different predecessor on another node.
    var conflict: String?
}

/// The kinds of event that a listener can subscribe to. Messages are split by type so that heartbeats, the
/// most frequent, cost little.
struct SimulationEventKinds: OptionSet, Sendable {
    let rawValue: UInt64

    static let started = SimulationEventKinds(rawValue: 1 << 0)
    static let refusedToStart = SimulationEventKinds(rawValue: 1 << 1)
    static let died = SimulationEventKinds(rawValue: 1 << 2)
    static let stalled = SimulationEventKinds(rawValue: 1 << 3)
    static let receivedBatch = SimulationEventKinds(rawValue: 1 << 4)
    static let receivedVote = SimulationEventKinds(rawValue: 1 << 5)
    static let receivedLog = SimulationEventKinds(rawValue: 1 << 6)
    static let receivedHeartbeat = SimulationEventKinds(rawValue: 1 << 7)
    static let receivedRead = SimulationEventKinds(rawValue: 1 << 8)
    static let receivedPeerMessage = SimulationEventKinds(rawValue: 1 << 9)
    static let event = SimulationEventKinds(rawValue: 1 << 10)
    static let logged = SimulationEventKinds(rawValue: 1 << 11)
    static let elected = SimulationEventKinds(rawValue: 1 << 12)
    static let firstCommitted = SimulationEventKinds(rawValue: 1 << 13)
    static let committed = SimulationEventKinds(rawValue: 1 << 14)
    static let applied = SimulationEventKinds(rawValue: 1 << 15)
    static let sentVote = SimulationEventKinds(rawValue: 1 << 16)
    static let sentLog = SimulationEventKinds(rawValue: 1 << 17)
    static let sentHeartbeat = SimulationEventKinds(rawValue: 1 << 18)
    static let sentRead = SimulationEventKinds(rawValue: 1 << 19)
    static let sentPeerMessage = SimulationEventKinds(rawValue: 1 << 20)
    static let client = SimulationEventKinds(rawValue: 1 << 21)
    static let effect = SimulationEventKinds(rawValue: 1 << 22)
    static let turnEnded = SimulationEventKinds(rawValue: 1 << 23)
    static let disk = SimulationEventKinds(rawValue: 1 << 24)
    static let durable = SimulationEventKinds(rawValue: 1 << 25)
    static let checkpoints = SimulationEventKinds(rawValue: 1 << 26)
    static let invoked = SimulationEventKinds(rawValue: 1 << 27)
    static let returned = SimulationEventKinds(rawValue: 1 << 28)
    static let transit = SimulationEventKinds(rawValue: 1 << 29)
    static let fault = SimulationEventKinds(rawValue: 1 << 30)
    static let phase = SimulationEventKinds(rawValue: 1 << 31)
    static let tick = SimulationEventKinds(rawValue: 1 << 32)
    static let ended = SimulationEventKinds(rawValue: 1 << 33)
    static let removed = SimulationEventKinds(rawValue: 1 << 34)

    /// The number of kinds.
    static let count = 35

    /// All received Raft messages.
    static let received: SimulationEventKinds = [
        .receivedVote, .receivedLog, .receivedHeartbeat, .receivedRead,
    ]
    /// All sent Raft messages.
    static let sent: SimulationEventKinds = [.sentVote, .sentLog, .sentHeartbeat, .sentRead]

    /// Returns the event kind for a received message.
    static func received(_ body: Message.Body) -> SimulationEventKinds {
        switch body {
        case .heartbeat, .heartbeatResponse: .receivedHeartbeat
        case .append, .appendResponse, .installSnapshot: .receivedLog
        case .voteRequest, .voteResponse, .timeoutNow: .receivedVote
        case .readIndexRequest, .readIndexResponse: .receivedRead
        }
    }

    /// Returns the event kind for a sent message.
    static func sent(_ body: Message.Body) -> SimulationEventKinds {
        switch body {
        case .heartbeat, .heartbeatResponse: .sentHeartbeat
        case .append, .appendResponse, .installSnapshot: .sentLog
        case .voteRequest, .voteResponse, .timeoutNow: .sentVote
        case .readIndexRequest, .readIndexResponse: .sentRead
        }
    }
}
