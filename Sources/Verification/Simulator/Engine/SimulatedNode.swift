import Consensus
public import DiskSimulator
public import Primitives
public import Replication
import Store
import WAL

/// A machine of a simulated cluster and the process on it.
public final class SimulatedNode {
    /// The state of the process.
    public enum State: Sendable, Equatable {
        /// No process exists.
        case down
        /// The process is recovering its state from disk.
        case starting
        /// The process is running.
        case running
        /// The process is paused.
        case paused
        /// The process failed to start from the contents of its disk.
        case refused(String)
    }

    /// The node's index, from 0.
    public let index: Int
    /// The node's id, from 1.
    public let id: NodeID
    /// The node's disk.
    public let disk: SimulatedDisk
    /// An image of the disk before its first use.
    let newDisk: DiskImage
    /// The settings with which the process recovers its state.
    public internal(set) var settings: RestoreSettings
    /// The state of the process.
    public internal(set) var state = State.down
    /// The number of times that the process has started.
    public internal(set) var incarnation = 0
    /// The `RaftNode` that this machine runs. After a crash it holds the last state of the process;
    /// before the first start it is nil.
    public internal(set) var core: RaftNode?
    /// The commands queued for the log thread and not yet executed, oldest first.
    public var pendingLog: [LogCommand] { (log?.running ?? []) + (log?.inbox ?? []) }
    /// The event loop's next deadline by the node's own clock. Cached, because computing it is expensive.
    var deadline = Instant.never

    /// The number of items queued for the event loop.
    public var inboxCount: Int { inbox.count }
    /// Whether the process is running or paused.
    public var isAlive: Bool { state == .running || state == .paused }

    let machine: MachinePlan
    var clock: NodeClock
    /// This machine's random generator. It decides start times, the effects of crashes, and how far the log
    /// thread gets before a crash.
    var random: SeededRandom
    /// The term, vote and log position last acknowledged as durable. Used to detect silent data loss.
    var acknowledged = AcknowledgedState()
    /// Whether the disk was damaged without reporting an error.
    var hasDiskDamage = false
    /// Whether the node's state was deliberately corrupted, so that it differs from the other replicas.
    var hasDiverged = false
    /// Whether the disk damage may be of a kind that a starting node cannot detect by itself.
    var hasUndetectableDamage = false
    /// An older image of the disk that will be restored.
    var staleImage: DiskImage?
    /// Whether the disk was replaced by an empty one since the last start.
    var isDiskReplaced = false
    /// Whether the node is not an initial member, but joins the running cluster later.
    let joinsLater: Bool
    /// `fetching` is the backup download that a joining node needs before its first start, and `backup` is
    /// the downloaded result.
    var fetching: BackupFetch?
    var backup: FetchedBackup?
    /// `peers` lists the node's current peers, as of the first `followedChanges` membership changes.
    /// `departed` holds the former peers that this node has not yet notified of their removal.
    var peers: [NodeID] = []
    var followedChanges: UInt64 = 0
    var departed: [NodeID] = []
    /// Whether the node has started before, so that its data directory is not new.
    var hasStartedBefore = false
    /// Whether the disk has ever lost data.
    var hasLostData = false
    /// The state that the current process recovered from disk.
    var recovered = AcknowledgedState()
    /// The Raft state that was acknowledged as durable but was missing from the disk after a restart. Nil if
    /// nothing was lost or the node has caught up again.
    var lostState: AcknowledgedState?
    /// Whether the node detected the data loss by itself.
    var hasDetectedLoss = false
    /// The peer whose reply showed the node that it has lost data.
    var lossReporter: NodeID?
    /// Whether the node may be unable to vote for an extended time, so that the liveness phase must not rely
    /// on it for a quorum.
    var lacksVote = false
    /// Whether the process ended in a power failure, so that the machine does not respond either.
    var isPoweredOff = false
    /// The largest state that fits in memory, in bytes; nil for no limit.
    var memory: Int?
    /// The next time at which the simulator reports the machine's free memory to the node.
    var nextMemoryCheck = Int64.max

    // MARK: The process

    /// The startup check in which the node determines, with its peers, whether its disk has lost data and so
    /// whether it may vote.
    var voteEligibility: VoteEligibility?
    /// Whether the node is still checking with its peers that it may vote.
    var isCheckingEligibility = false
    var log: LogThread?
    var checkpoints: CheckpointThread?
    var directory: DirectoryHolder?
    var inbox: [InboxItem] = []
    /// The time until which the event loop is busy.
    var busyUntil: Int64 = 0
    /// The time of the next scheduled wake-up; `Int64.max` if there is none.
    var wakeAt = Int64.max
    /// The time until which the event loop is stalled.
    var loopStallsUntil: Int64 = 0
    var diskStallsUntil: Int64 = 0
    /// The events that came due while the process was paused.
    var deferred: [ScheduledEvent] = []
    /// The numbers of the client operations that this node has received and not yet responded to.
    var pendingOperations: [Int32] = []
    /// The earliest time at which the node, as leader, proposes a higher format level again.
    var nextLevelProposal: Int64 = 0
    /// Counts client requests, to generate request ids.
    var requestCounter: UInt64 = 0
    /// The requests that are waiting in the state machine (for a lock, for example), each with the client
    /// operations that wait for its outcome.
    var parked: [RequestID: [UInt64]] = [:]
    /// The slowdown factors of the active slow-disk faults.
    var diskSlowdowns: [Int] = []
    /// The number of consecutive event loop iterations with an empty inbox.
    var idleTurns = 0
    /// The number of consecutive failed starts.
    var startFailures = 0
    /// Whether the node is permanently down.
    var isLost = false
    /// Whether the node stays isolated after the faults end, and so need not make progress.
    var isExcluded = false
    /// How the process ends if it crashes during a disk operation. `restartAfterDiskCrash` is the delay
    /// before its restart.
    var diskCrashCause = ExitCause.killed
    var restartAfterDiskCrash: Instant.TimeAmount?
    /// The number of active faults that cut clients off from this node.
    var clientPartitions = 0

    init(index: Int, disk: SimulatedDisk, settings: RestoreSettings, machine: MachinePlan, seed: UInt64) {
        self.index = index
        id = NodeID(UInt64(index) + 1)
        self.disk = disk
        newDisk = disk.snapshot()
        self.settings = settings
        joinsLater = settings.voters.isEmpty
        self.machine = machine
        var random = SeededRandom(seed: seed)
        clock = NodeClock(
            origin: Int64(random.below(1_000_000_000_000)), driftPPM: machine.drift,
            wallOffset: machine.wallOffset)
        self.random = random
    }
}

/// An item queued for a node's event loop.
enum InboxItem {
    /// An event for the node.
    case event(NodeEvent)
    /// A client's request.
    case call(operation: Int32)
    /// A peer's request for a snapshot chunk.
    case serve(PeerRequestID, LogPosition, offset: UInt64, count: UInt64)
    /// A waiting client has disconnected.
    case clientDisconnected(operation: Int32)
    /// A peer's reply to this node's startup query about its own last known Raft state; nil if the query
    /// failed.
    case peerStateReply(PeerStateReply?, question: UInt64, from: NodeID)
    /// A joining node requests a backup.
    case backup
    /// A peer reports that this node was removed from the cluster.
    case removed(by: NodeID)
    /// The disk has failed permanently.
    case fatal(String)
}

/// The simulated thread that writes the log.
final class LogThread {
    enum State { case idle, running, done }

    var manager: LogManager<SimulatedDisk>
    var state = State.idle
    var inbox: [LogCommand] = []
    /// The commands being executed.
    var running: [LogCommand] = []
    /// The reports not yet delivered.
    var reports: [LogReport] = []
    /// Whether the thread has finished writing the current batch of commands and has moved on to the log
    /// manager's follow-up work (`finish`).
    var isFinishing = false
    /// The time at which the current batch of commands was dequeued.
    var began: Int64 = 0
    /// The log writes that are waiting for disk space.
    var unacknowledged: [Persist] = []
    /// The error that ended the thread.
    var failure: String?
    /// The time of the next background wake-up; `Int64.max` if there is none.
    var wakeAt = Int64.max

    init(_ log: consuming WriteAheadLog<SimulatedDisk>) { manager = LogManager(log: log) }
}

/// The simulated thread that writes checkpoints.
final class CheckpointThread {
    enum State { case idle, running, done }

    var manager: CheckpointManager<SimulatedDisk>
    var state = State.idle
    var inbox: [CheckpointCommand] = []
    var running: [CheckpointCommand] = []
    var reports: [CheckpointReport] = []
    var wakeAt = Int64.max

    init(_ manager: consuming CheckpointManager<SimulatedDisk>) { self.manager = manager }
}

/// Holds a data directory open, which keeps its lock file locked.
final class DirectoryHolder {
    let directory: DataDirectory<SimulatedDisk>
    init(_ directory: consuming DataDirectory<SimulatedDisk>) { self.directory = directory }
}

/// The Raft state that was reported to a node as durable.
struct AcknowledgedState: Sendable {
    var term = Term.zero
    var vote: NodeID?
    var last = LogPosition.origin

    /// Records a log write that became durable.
    mutating func add(_ persist: Persist) {
        if let state = persist.hardState { (term, vote) = (state.term, state.vote) }
        if let position = persist.resetTo { last = position }
        if let entry = persist.entries.last { last = LogPosition(index: entry.index, term: entry.term) }
    }

    /// Returns whether `recovered`, the state that a node read from disk, lacks any part of this acknowledged
    /// state.
    func isMissing(by recovered: AcknowledgedState) -> Bool {
        if recovered.term < term || (recovered.term == term && vote != nil && recovered.vote != vote) {
            return true
        }
        return !recovered.reaches(last)
    }

    /// Returns whether the log ends at or after this position.
    func reaches(_ position: LogPosition) -> Bool {
        last.term != position.term ? last.term > position.term : last.index >= position.index
    }
}
