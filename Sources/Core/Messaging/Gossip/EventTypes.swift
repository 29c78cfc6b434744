public import Primitives

/// Identifies an event by the node that published it, the run of that node (`process`), and a sequence
/// number.
public struct EventID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The node that published the event.
    public var origin: NodeID
    /// The number that identifies the run of the origin node. It increases with every restart.
    public var process: UInt64
    /// The event's sequence number within one run of the origin node, starting at 1.
    public var counter: UInt64

    /// Creates an identifier.
    public init(origin: NodeID, process: UInt64, counter: UInt64) {
        self.origin = origin
        self.process = process
        self.counter = counter
    }

    /// Parses the format of ``description``. Returns nil for any other text.
    public init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3, let origin = UInt64(parts[0]), let process = UInt64(parts[1], radix: 16),
            let counter = UInt64(parts[2])
        else { return nil }
        self.init(origin: NodeID(origin), process: process, counter: counter)
        guard description == text else { return nil }
    }

    /// Origin, process in hexadecimal, and counter: `3-18f2a-7`.
    public var description: String { "\(origin)-\(String(process, radix: 16))-\(counter)" }

    /// Orders by origin, process and counter.
    public static func < (a: EventID, b: EventID) -> Bool {
        (a.origin, a.process, a.counter) < (b.origin, b.process, b.counter)
    }

    var stream: EventStream { EventStream(origin: origin, process: process) }
}

/// A published event, as stored on one node.
public struct Event: Equatable, Sendable {
    package var id: EventID
    /// The topic.
    public var topic: String
    /// The payload.
    public var body: [UInt8]
    /// How long after publication the event expires.
    public var ttl: Instant.TimeAmount
    /// The number of hops that the event took to reach this node. Zero on the node that published it.
    public var hops: Int
    /// The event's age on arrival: the time it spent on other nodes, excluding network transit.
    public var age: Instant.TimeAmount
    /// When the event arrived on this node.
    public var received: Instant
    /// The event's position in the order in which this node's readers get events, starting at 1. Zero while
    /// earlier events of its process are awaited.
    public var position: UInt64

    /// When the event expires on this node.
    public var expires: Instant { received + (ttl - age) }
}

/// The reason why an event can't be published.
public enum EventRejection: Error, Equatable, Sendable {
    /// The topic is empty or longer than ``EventOptions/maxTopicBytes``.
    case badTopic
    /// The body is longer than ``EventOptions/maxBodyBytes``.
    case bodyTooLong
    /// The TTL is not positive, or exceeds ``EventOptions/maxTTL``.
    case badTTL
}

/// The settings of ``EventGossip``. This module's documentation explains the defaults.
public struct EventOptions: Sendable, Equatable {
    /// The interval between gossip rounds.
    public var round = Instant.TimeAmount.milliseconds(200)
    /// The number of peers that a new event is pushed to in each round.
    public var fanout = 3
    /// The number of rounds in which a new event is pushed.
    public var pushes = 4
    /// The number of rounds between anti-entropy exchanges with a random peer.
    public var compareEvery = 5
    /// The maximum number of stored events, and the maximum total size of their topics and bodies.
    public var maxEvents = 1_024, maxBytes = 1 << 20

    /// Creates the default options.
    public init() {}

    /// The maximum sizes of an event's topic and body, in bytes. A body holds up to 4 KiB of payload, plus
    /// the timestamps of its publication: 18 bytes, and at least 640 for the vector.
    public static let maxTopicBytes = 128, maxBodyBytes = 4_096 + 18 + 640
    /// The maximum time to live of an event.
    public static let maxTTL = Instant.TimeAmount.seconds(86_400)
    /// The number of body bytes per datagram.
    static let fragmentSize = 960
    /// The maximum number of event datagrams sent per round, and in response to one digest.
    static let maxDatagramsPerRound = 48, maxDatagramsPerRepair = 32
    /// The maximum number of partially received events.
    static let maxPartialEvents = 32
    /// The number of processes per origin that are tracked after their events have been dropped.
    static let maxProcesses: Int = 8
    /// The maximum number of tracked processes of all origins.
    static let maxStreams: Int = 16_384
    /// How long readers wait for a missing event, and how long while other processes' events are repaired.
    static let repairTimeout: Instant.TimeAmount = .seconds(5),
        maxRepairWait: Instant.TimeAmount = .seconds(30)
    /// The maximum number of peers.
    public static let maxPeers = 1_024
}

/// The nodes that have received an event, as far as its origin knows.
public struct EventCoverage: Sendable {
    /// A node that has received the event.
    public struct Entry: Equatable, Sendable {
        package var node: NodeID
        /// The number of hops that the event took to reach the node.
        public var hops: Int
        /// The event's age on arrival; see ``Event/age``.
        public var age: Instant.TimeAmount
    }

    /// The nodes that have the event, ordered by ID.
    public var reached: [Entry]
}

/// Event gossip counters since the node started.
public struct EventCounters: Equatable, Sendable {
    /// Events published here, events received from peers, and duplicates.
    public var published: UInt64 = 0, delivered: UInt64 = 0, duplicates: UInt64 = 0
    /// Events dropped because they expired, and because the store was full.
    public var expired: UInt64 = 0, evicted: UInt64 = 0
    /// Missing events that this node stopped waiting for, because the sequence numbers from their origin had
    /// too many gaps.
    public var skipped: UInt64 = 0
    /// Anti-entropy exchanges started, and events resent to peers that lacked them.
    public var comparisons: UInt64 = 0, repairs: UInt64 = 0
    /// Datagrams sent, and payload bytes sent and received.
    public var sent: UInt64 = 0, bytesSent: UInt64 = 0, bytesReceived: UInt64 = 0
    /// Malformed datagrams, datagrams from unknown nodes, and events of more processes than can be tracked.
    public var malformed: UInt64 = 0, unknownSenders: UInt64 = 0, unknownOrigins: UInt64 = 0
    /// Events that were ignored because eight later processes of their origin have published events.
    public var stale: UInt64 = 0
}
