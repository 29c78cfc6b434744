// The guarantees, errors, options and counters of broadcast.

public import Primitives

/// The delivery guarantee of a broadcast (Cachin, Guerraoui and Rodrigues, chapter 3). Total order broadcast
/// uses the Raft log and is not implemented in this module.
public enum BroadcastKind: UInt8, Sendable, CaseIterable {
    /// If the sender does not crash, all live nodes deliver the message (Algorithm 3.1).
    case bestEffort = 1
    /// If any live node delivers the message, all live nodes do. Each node relays it once (Algorithm 3.3).
    case reliable = 2
    /// If any node delivers the message, even one that then crashes, all live nodes do. No node delivers it
    /// before a majority has it (Algorithm 3.5).
    case uniform = 3
    /// Like ``reliable``, and no node delivers a message before those that its sender had delivered
    /// (Algorithm 3.13).
    case causal = 4
}

/// Identifies a broadcast message.
public struct BroadcastID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The kind of broadcast, which determines the delivery guarantee. Each kind has its own sequence
    /// numbers.
    public var kind: BroadcastKind
    /// The sending node, and its process number, which increases with every restart.
    public var origin: NodeID, process: UInt64
    /// The sequence number, starting at 1. It is counted separately for each sending process and kind of
    /// broadcast.
    public var number: UInt64

    /// Kind, origin, process in hexadecimal and number: `uniform-3-18f2a-7`.
    public var description: String { "\(kind)-\(origin)-\(String(process, radix: 16))-\(number)" }

    /// Orders by kind, origin, process and number.
    public static func < (a: BroadcastID, b: BroadcastID) -> Bool {
        (a.kind.rawValue, a.origin, a.process, a.number) < (b.kind.rawValue, b.origin, b.process, b.number)
    }
}

/// A delivered broadcast message.
public struct BroadcastMessage: Equatable, Sendable {
    package var id: BroadcastID
    /// The payload.
    public var bytes: [UInt8]
}

/// The reason why a message can't be broadcast.
public enum BroadcastRejection: Error, Equatable, Sendable {
    /// The message exceeds ``Link/maxMessageBytes``, including its header and any causal vector.
    case tooLong
    /// Too many messages are waiting for a majority.
    case full
}

/// The settings of ``Broadcast``.
public struct BroadcastOptions: Sendable, Equatable {
    /// The maximum number of uniform messages kept until all nodes have them. Delivered ones are evicted
    /// first.
    public var maxPending = 1_024
    /// The maximum number of causal messages waiting for their predecessors.
    public var maxHeld = 1_024
    /// How long a causal message waits before its missing predecessors are skipped.
    public var causalTimeout = Instant.TimeAmount.seconds(5)
    /// How long a uniform message waits for a majority.
    public var uniformTimeout: Instant.TimeAmount = .seconds(3_600)
    /// The maximum number of separate runs of sequence numbers that are remembered per sender.
    public var maxTrackedNumbers = 1_024

    /// Creates the default options.
    public init() {}
}

/// Broadcast counters since the node started.
public struct BroadcastCounters: Sendable, Equatable {
    /// Messages that this node broadcast, relayed, and delivered (including its own).
    public var broadcast: UInt64 = 0, relayed: UInt64 = 0, delivered: UInt64 = 0
    /// Duplicate messages, which are expected when every node relays.
    public var duplicates: UInt64 = 0
    /// Messages that are malformed or come from a non-member.
    public var malformed: UInt64 = 0
    /// Messages that were ignored because they arrived too late: they come from an old run of a sender that
    /// has since restarted, or this node had given up waiting for them.
    public var late: UInt64 = 0
    /// Delivered uniform messages that were evicted before all nodes had them.
    public var evicted: UInt64 = 0
    /// Uniform messages dropped because too many were waiting for a majority, or they reached none. This node
    /// will not deliver them.
    public var overflows: UInt64 = 0
    /// Causal messages that this node will never deliver, because their successors timed out waiting for
    /// them.
    public var skipped: UInt64 = 0

    /// Creates zeroed counters.
    public init() {}
}
