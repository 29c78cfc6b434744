// Value types that describe injected faults of nodes and links.

public import Primitives

/// An injected fault with an expiry time.
public struct Fault: Sendable, Equatable {
    /// The effect of a fault on messages or processes.
    public enum Kind: Sendable, Equatable {
        /// Affects the messages from one node to another. Nil matches every node.
        case link(from: NodeID?, to: NodeID?, LinkEffect)
        /// A network partition.
        case partition(Partition)
        /// Pauses a node's process. The node pauses itself; this fault does not filter any messages.
        case pause(NodeID)
        /// Delays each of a node's log writes by the given time. The affected node applies the fault itself.
        case slowDisk(NodeID, Instant.TimeAmount)
    }

    /// The identifier, which is the same on every node.
    public let id: String
    package let kind: Kind
    /// When the fault expires.
    public let expires: Instant

    /// Creates a fault.
    public init(id: String, kind: Kind, expires: Instant) {
        self.id = id
        self.kind = kind
        self.expires = expires
    }
}

/// The effect of a link fault on messages.
public struct LinkEffect: Sendable, Equatable {
    /// The probability that a message is dropped, from 0 to 1.
    public var drop = 0.0
    /// The delay added to each message.
    public var delay: FaultDelay?
    /// The probability that a message is duplicated, from 0 to 1.
    public var duplicate = 0.0
    /// The probability that a message is held back so that later ones can overtake it, from 0 to 1.
    public var reorder = 0.0
    /// Whether all messages are dropped.
    public var blocks = false
    /// The random seed. With the same seed, the n-th message on a given link is always treated the same way.
    public var seed: UInt64 = 0

    /// Creates an effect that leaves messages unchanged.
    public init() {}

    /// Whether any message can be affected.
    public var hasEffect: Bool { blocks || drop > 0 || duplicate > 0 || reorder > 0 || delay != nil }

    /// Whether all probabilities are between 0 and 1, and the delay is valid.
    public var isValid: Bool {
        [drop, duplicate, reorder].allSatisfy { (0...1).contains($0) } && delay?.isValid != false
    }
}

/// The range and distribution of an injected message delay.
public struct FaultDelay: Sendable, Equatable {
    /// The distribution of delays between the minimum and the maximum.
    public enum Distribution: String, Sendable, CaseIterable {
        /// All delays are equally likely.
        case uniform
        /// A normal distribution around the midpoint, with the maximum at three standard deviations.
        case normal
        /// A long-tailed distribution (Pareto II with shape 2). The median is at 5 % of the range, and one
        /// message in a hundred gets the maximum.
        case pareto
    }

    /// The longest allowed delay.
    public static let limit = Instant.TimeAmount.seconds(10)

    /// The minimum delay.
    public let minimum: Instant.TimeAmount
    /// The maximum delay.
    public let maximum: Instant.TimeAmount
    /// The distribution of delays.
    public let distribution: Distribution

    /// Creates a delay.
    public init(
        minimum: Instant.TimeAmount, maximum: Instant.TimeAmount, distribution: Distribution = .uniform
    ) {
        self.minimum = minimum
        self.maximum = maximum
        self.distribution = distribution
    }

    /// Whether 0 <= minimum <= maximum <= ``limit``.
    public var isValid: Bool { .zero <= minimum && minimum <= maximum && maximum <= Self.limit }

    /// Returns a random delay.
    func sample(_ random: inout SeededRandom) -> Instant.TimeAmount {
        let width = Double(maximum.nanoseconds - minimum.nanoseconds)
        let fraction: Double
        switch distribution {
        case .uniform: fraction = random.nextUnitDouble()
        case .normal:
            // Approximate a standard normal value as the sum of twelve uniform values minus 6 (Irwin-Hall).
            // The result is always between -6 and 6.
            let deviation = (0..<12).reduce(-6.0) { sum, _ in sum + random.nextUnitDouble() }
            fraction = 0.5 + deviation / 6
        case .pareto: fraction = (1 / (1 - random.nextUnitDouble()).squareRoot() - 1) / 9
        }
        return minimum + Instant.TimeAmount(nanoseconds: Int64(width * min(max(fraction, 0), 1)))
    }
}

extension SeededRandom {
    /// Returns a uniform random number in `0..<1`.
    mutating func nextUnitDouble() -> Double { Double(next() >> 11) * 0x1p-53 }

    /// Returns true with the given probability.
    mutating func nextBool(_ probability: Double) -> Bool { nextUnitDouble() < probability }
}

/// A network partition.
public enum Partition: Sendable, Equatable {
    /// Nodes can reach each other only within a group. Bridge nodes belong to all groups.
    case groups([[NodeID]], bridge: [NodeID])
    /// Blocks messages from the `from` nodes to the `to` nodes, but not the opposite direction.
    case oneWay(from: [NodeID], to: [NodeID])

    /// The maximum number of nodes in a partition.
    public static let maxNodes = 1_024

    /// Whether the partition lists at most ``maxNodes`` nodes.
    public var isValid: Bool {
        switch self {
        case .groups(let groups, let bridge): groups.reduce(bridge.count) { $0 + $1.count } <= Self.maxNodes
        case .oneWay(let from, let to): from.count + to.count <= Self.maxNodes
        }
    }

    /// The links that the partition blocks.
    public var blocked: Set<DirectedLink> {
        var links: Set<DirectedLink> = []
        func block(_ sources: [NodeID], _ targets: [NodeID]) {
            for source in sources { for target in targets { links.insert(DirectedLink(source, target)) } }
        }
        switch self {
        case .oneWay(let sources, let targets): block(sources, targets)
        case .groups(let groups, _):
            for (index, group) in groups.enumerated() {
                for (other, targets) in groups.enumerated() where other != index { block(group, targets) }
            }
        }
        return links
    }
}

/// One direction of the link between two nodes.
public struct DirectedLink: Hashable, Sendable {
    /// The sender.
    public let from: NodeID
    /// The receiver.
    public let to: NodeID

    /// Creates a directed link.
    public init(_ from: NodeID, _ to: NodeID) {
        self.from = from
        self.to = to
    }
}

/// Counts of the messages affected by faults.
public struct FaultHits: Sendable, Equatable {
    /// Messages that matched a fault.
    public internal(set) var seen: UInt64 = 0
    /// Messages dropped at random.
    public internal(set) var dropped: UInt64 = 0
    /// Messages dropped because the link was blocked.
    public internal(set) var blocked: UInt64 = 0
    /// Messages that were delayed.
    public internal(set) var delayed: UInt64 = 0
    /// Messages that were duplicated.
    public internal(set) var duplicated: UInt64 = 0
    /// Messages that were held back so that others could overtake them.
    public internal(set) var reordered: UInt64 = 0
    /// Delayed messages that were dropped because the delay queue was full.
    public internal(set) var overflowed: UInt64 = 0

    /// Creates zeroed counters.
    public init() {}

    /// Each counter with its name. The names do not change between releases.
    public var byKind: [(kind: String, count: UInt64)] {
        [
            ("dropped", dropped), ("blocked", blocked), ("delayed", delayed), ("duplicated", duplicated),
            ("reordered", reordered), ("overflowed", overflowed),
        ]
    }
}
