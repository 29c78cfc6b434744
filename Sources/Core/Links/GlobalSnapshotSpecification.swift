// The states, transitions and messages of global snapshots.

public import Primitives

/// The state of a global snapshot on a node.
public enum GlobalSnapshotState: String, SpecifiedState {
    /// The node has not learned of the snapshot.
    case unknown
    /// The node has recorded its state, but messages sent before the snapshot may still arrive.
    case recording
    /// The node has reported its state and all in-flight messages.
    case recorded
    /// The snapshot has ended.
    case over

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .unknown: "the node has not learned of the snapshot"
        case .recording:
            """
            the node has recorded its state, and reports to the initiator any arriving messages that \
            were sent before the snapshot
            """
        case .recorded: "the node has reported its state and all in-flight messages"
        case .over: "the snapshot has ended"
        }
    }

    /// A snapshot is initially unknown.
    public static var initial: GlobalSnapshotState { .unknown }
}

/// The causes of a change in ``GlobalSnapshotState``.
public enum GlobalSnapshotCause: String, SpecifiedCause {
    case asked
    case marked
    case overtaken
    case closed
    case declined
    case ended
    case patience

    /// The condition under which the transition happens.
    public var condition: String {
        switch self {
        case .asked: "a client requests a snapshot from this node"
        case .marked: "a marker arrives from a peer that has recorded its state"
        case .overtaken:
            """
            a peer's application message, sent after that peer recorded its state, arrives before the peer's \
            snapshot marker
            """
        case .closed:
            "snapshot markers have arrived from all peers that are still running, and this node has "
                + "reached the log position in each marker"
        case .declined: "the maximum number of snapshots is already in progress"
        case .ended:
            """
            the node that initiated the snapshot has collected all parts, has timed out, or has started \
            another snapshot
            """
        case .patience: "the snapshot timed out after 65 s"
        }
    }

    /// The state transitions that this cause triggers.
    public var steps: [SpecifiedStep<GlobalSnapshotState>] {
        switch self {
        case .asked, .marked, .overtaken: [.init(.unknown, .recording)]
        case .closed: [.init(.recording, .recorded)]
        case .declined: [.init(.unknown, .over)]
        case .ended: [.init(.recording, .over), .init(.recorded, .over)]
        case .patience: [.init(.recording, .over), .init(.recorded, .over)]
        }
    }
}

/// The messages of the snapshot protocol. The raw values are used on the wire.
enum GlobalSnapshotMessageKind: UInt8, SpecifiedMessage {
    case marker = 1
    case piece = 2
    case recorded = 3
    case closed = 4
    case declined = 5
    case restarted = 6
    case ended = 7
    case met = 8

    var name: String { "\(self)" }

    var meaning: String {
        switch self {
        case .marker:
            "tells all nodes that the sender has recorded its state at the given log position; the "
                + "sender's earlier link messages have either arrived or never will"
        case .piece:
            "sends the initiator a part of the sender's state, or a message that was in flight to the sender"
        case .recorded: "tells the initiator that the sender has sent all of its state"
        case .closed: "tells the initiator that the sender has received the given peer's snapshot marker"
        case .declined: "tells the initiator that the sender can't take part in the snapshot"
        case .restarted:
            "tells the initiator that the given peer restarted before its snapshot marker arrived"
        case .ended: "tells all nodes that the snapshot has ended"
        case .met:
            """
            tells the initiator the process number of a peer that the sender first heard from after \
            recording its state
            """
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of global snapshots.
    public static let snapshot = AlgorithmSpecification(
        "snapshot", title: "Consistent global snapshots of node states and in-flight messages",
        purpose: .foundation, subject: "each global snapshot on this node (not recorded as transitions)",
        source:
            "Chandy and Lamport, Distributed Snapshots, 1985; Lai and Yang, On Distributed Snapshots, 1987",
        causes: GlobalSnapshotCause.self, messages: GlobalSnapshotMessageKind.self)
}
