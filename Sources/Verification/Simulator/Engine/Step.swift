public import Primitives
public import Replication

/// One step of a run, as observers see it.
public struct Step: ~Copyable {
    /// The step's number, from 1.
    public let number: UInt64
    /// The simulation's global virtual time since the run began. Nodes see only their own clocks.
    public let time: Instant
    /// What happened.
    public let payload: Payload

    /// The kinds of steps, with their data.
    public enum Payload {
        /// A process has recovered its state and is running.
        case started(node: Int)
        /// A process failed to start from the contents of its disk.
        case failedToStart(node: Int, reason: String)
        /// A process has ended.
        case died(node: Int, ExitCause)
        /// A process was notified that it was removed from the cluster.
        case removed(node: Int, by: Int)
        /// A process was paused.
        case paused(node: Int)
        /// A process was resumed.
        case resumed(node: Int)
        /// One iteration of a node's event loop.
        case turn(Turn)
        /// A log thread has executed commands. The reports are delivered now or slightly later.
        case logTurn(LogTurn)
        /// A checkpoint thread has executed commands.
        case checkpointTurn(CheckpointTurn)
        /// A client operation begins; the number is its index in ``Simulation/operations``.
        case invoked(operation: Int)
        /// A client has received its response or timed out.
        case returned(operation: Int)
        /// A request or response was lost.
        case lost(Transmission)
        /// A request was duplicated.
        case duplicated(Transmission)
        /// A request timed out.
        case timedOut(Transmission)
        /// The sender detected a broken connection.
        case broke(Transmission)
        /// A planned fault begins or ends; the number is its index in the plan's faults.
        case fault(index: Int, begins: Bool)
        /// A phase begins.
        case phase(Phase)
    }
}

/// One iteration of a node's event loop.
public struct Turn {
    package let node: Int
    /// The number of times that the node's process has started.
    public let incarnation: Int
    /// The node's own monotonic clock.
    public let now: Instant
    /// The node's own wall clock.
    public let wall: WallTime
    /// The events fed to the node, in order.
    public let events: [NodeEvent]
    /// The effects that the node returned.
    public let effects: [NodeEffect]
}

/// A batch of commands that a log thread has executed.
public struct LogTurn {
    package let node: Int
    /// The number of times that the node's process has started.
    public let incarnation: Int
    /// The commands executed.
    public let commands: [LogCommand]
    /// The resulting reports.
    public let reports: [LogReport]
}

/// A batch of commands that a checkpoint thread has executed.
public struct CheckpointTurn {
    package let node: Int
    /// The number of times that the node's process has started.
    public let incarnation: Int
    /// The commands executed.
    public let commands: [CheckpointCommand]
    /// The resulting reports.
    public let reports: [CheckpointReport]
}

/// A message in flight between two nodes.
public struct Transmission: Sendable, Equatable {
    /// The kinds of messages.
    public enum Kind: String, Sendable {
        /// A batch of messages.
        case request
        /// The response to a batch of messages.
        case answer
        /// A snapshot chunk, or the request for one.
        case part
    }

    /// The sender's index.
    public let from: Int
    /// The receiver's index.
    public let to: Int
    /// The number that identifies the batch of messages or the snapshot fetch.
    public let number: UInt64
    /// The kind of message.
    public let kind: Kind
}

/// How a process ended.
public enum ExitCause: Sendable, Equatable, CustomStringConvertible {
    /// The process was killed; the kernel's page cache survives.
    case killed
    /// The power failed.
    case power
    /// The process exited on an error.
    case failed(String)

    /// A short description.
    public var description: String {
        switch self {
        case .killed: "killed"
        case .power: "power failed"
        case .failed(let reason): "stopped: \(reason)"
        }
    }
}

/// A phase of a run.
public enum Phase: String, Sendable {
    /// The fault injection phase. Any fault may occur, and only safety is required.
    case safety
    /// The faults have ended for at least a majority of nodes (the healthy set). These nodes must make
    /// progress while clients keep sending requests.
    case liveness
    /// The clients have stopped. All pending requests must complete, and the nodes must converge.
    case settling
}
