import Consensus
import NodeCore
import Primitives
import Replication
import Wire

/// An event on one node, identified by its 0-based index, or in the whole cluster.
///
/// A turn emits its inputs first, in order, then changes to the log, term and state, then its outputs, and
/// finally ``turnEnded(_:)``.
enum Fact {
    // Process lifecycle.
    /// The node recovered from its disk. `now` is the new process's state and `before` is the old one's.
    case started(Int)
    /// The node cannot start from its disk.
    case refusedToStart(Int, reason: String)
    /// The process exited.
    case died(Int, Death)
    /// The node was notified of its removal from the cluster.
    case removed(Int)
    /// The process was paused or resumed.
    case stalled(Int, isPaused: Bool)

    // Inputs of a turn. The node's `now` is still the state before the turn.
    /// A batch arrived from a peer. Its messages follow as separate events, unless the node dropped it as a
    /// duplicate.
    case heard(Int, Envelope, isAnswer: Bool, isRepeated: Bool)
    /// The node received a Raft message.
    case received(Int, Message)
    /// The node received another kind of peer message.
    case told(Int, PeerMessage)
    /// Any other input, such as a client request, a timeout or a disk report.
    case event(Int, NodeEvent)

    // State changes. The node's `now` is the state after the turn, and `before` is the state before it.
    /// The in-memory log changed.
    case logged(Int, LogChange)
    /// The node became leader of the term in `now`.
    case elected(Int)
    /// The node is the first to commit these entries.
    case grown(Int, from: LogIndex, upTo: LogIndex)
    /// The commit index advanced.
    case committed(Int)
    /// The node applied entries or installed a snapshot.
    case applied(Int)

    // Outputs of a turn.
    /// The node sent a Raft message.
    case sent(Int, Message)
    /// The node sent another kind of peer message.
    case tells(Int, PeerMessage, to: NodeID)
    /// An effect for clients or operators.
    case client(Int, ReplicaEffect)
    /// Any other effect except a persist.
    case asks(Int, NodeEffect)
    /// The turn ended.
    case turned(Int)

    // Background threads.
    /// The disk thread ran.
    case disk(Int, LogTurn)
    /// More persists became durable.
    case durable(Int)
    /// The checkpoint thread ran.
    case checkpoints(Int, CheckpointTurn)

    // Clients, network, faults.
    /// A client started an operation.
    indirect case invoked(OperationRecord)
    /// A client received its response or gave up.
    indirect case returned(OperationRecord)
    /// A message between two nodes was lost, duplicated, timed out or cut off.
    case transit(Transit, TransitFate)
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
enum TransitFate: Sendable {
    case lost, duplicated, timedOut, broken
}

/// The effect of a persist on the log.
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
    var configurations: [PlacedConfiguration] = []
    /// Whether configurations were removed from the log.
    var removesMembers = false
    /// Describes an appended entry that has different content or a different predecessor on another node.
    var conflict: String?
}

/// The kinds of event that a listener can subscribe to. Messages are split by type so that heartbeats, the
/// most frequent, cost little.
struct FactKinds: OptionSet, Sendable {
    let rawValue: UInt64

    static let started = FactKinds(rawValue: 1 << 0)
    static let refusedToStart = FactKinds(rawValue: 1 << 1)
    static let died = FactKinds(rawValue: 1 << 2)
    static let stalled = FactKinds(rawValue: 1 << 3)
    static let heard = FactKinds(rawValue: 1 << 4)
    static let receivedVote = FactKinds(rawValue: 1 << 5)
    static let receivedLog = FactKinds(rawValue: 1 << 6)
    static let receivedHeartbeat = FactKinds(rawValue: 1 << 7)
    static let receivedRead = FactKinds(rawValue: 1 << 8)
    static let told = FactKinds(rawValue: 1 << 9)
    static let event = FactKinds(rawValue: 1 << 10)
    static let logged = FactKinds(rawValue: 1 << 11)
    static let elected = FactKinds(rawValue: 1 << 12)
    static let grown = FactKinds(rawValue: 1 << 13)
    static let committed = FactKinds(rawValue: 1 << 14)
    static let applied = FactKinds(rawValue: 1 << 15)
    static let sentVote = FactKinds(rawValue: 1 << 16)
    static let sentLog = FactKinds(rawValue: 1 << 17)
    static let sentHeartbeat = FactKinds(rawValue: 1 << 18)
    static let sentRead = FactKinds(rawValue: 1 << 19)
    static let tells = FactKinds(rawValue: 1 << 20)
    static let client = FactKinds(rawValue: 1 << 21)
    static let asks = FactKinds(rawValue: 1 << 22)
    static let turned = FactKinds(rawValue: 1 << 23)
    static let disk = FactKinds(rawValue: 1 << 24)
    static let durable = FactKinds(rawValue: 1 << 25)
    static let checkpoints = FactKinds(rawValue: 1 << 26)
    static let invoked = FactKinds(rawValue: 1 << 27)
    static let returned = FactKinds(rawValue: 1 << 28)
    static let transit = FactKinds(rawValue: 1 << 29)
    static let fault = FactKinds(rawValue: 1 << 30)
    static let phase = FactKinds(rawValue: 1 << 31)
    static let tick = FactKinds(rawValue: 1 << 32)
    static let ended = FactKinds(rawValue: 1 << 33)
    static let removed = FactKinds(rawValue: 1 << 34)

    /// The number of kinds.
    static let count = 35

    /// All received Raft messages.
    static let received: FactKinds = [.receivedVote, .receivedLog, .receivedHeartbeat, .receivedRead]
    /// All sent Raft messages.
    static let sent: FactKinds = [.sentVote, .sentLog, .sentHeartbeat, .sentRead]

    /// Returns the event kind for a received message.
    static func received(_ body: Message.Body) -> FactKinds {
        switch body {
        case .heartbeat, .heartbeatResponse: .receivedHeartbeat
        case .append, .appendResponse, .installSnapshot: .receivedLog
        case .voteRequest, .voteResponse, .timeoutNow: .receivedVote
        case .readIndexRequest, .readIndexResponse: .receivedRead
        }
    }

    /// Returns the event kind for a sent message.
    static func sent(_ body: Message.Body) -> FactKinds {
        switch body {
        case .heartbeat, .heartbeatResponse: .sentHeartbeat
        case .append, .appendResponse, .installSnapshot: .sentLog
        case .voteRequest, .voteResponse, .timeoutNow: .sentVote
        case .readIndexRequest, .readIndexResponse: .sentRead
        }
    }
}
