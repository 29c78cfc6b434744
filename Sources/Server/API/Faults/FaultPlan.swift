// Fault injection requests and status, with nodes identified by name.

public import Messaging
public import Primitives

/// A fault injection request.
public struct FaultPlan: Sendable {
    /// The operations on faults.
    public enum Action: Sendable, Equatable {
        /// List the active faults.
        case list
        /// Inject a link fault. `*` means every node. Without a seed, the node picks one.
        case link(from: String, to: String, LinkEffect, hasSeed: Bool, ttl: Instant.TimeAmount)
        /// Partition the nodes into groups. Unlisted nodes form one more group.
        case groups([[String]], bridge: [String], ttl: Instant.TimeAmount)
        /// Block traffic in one direction.
        case oneWay(from: [String], to: [String], ttl: Instant.TimeAmount)
        /// Pause a node.
        case pause(String, Instant.TimeAmount)
        /// Add latency to a node's log writes.
        case slowDisk(String, Instant.TimeAmount, ttl: Instant.TimeAmount)
        /// Remove the fault with this ID, or all faults if it is nil.
        case heal(String?)
    }

    /// The requested operation.
    public let action: Action
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// The faults that are active on a node and, after a request to change faults, which nodes applied the
/// change.
public struct FaultStatus: Sendable {
    /// An active fault.
    public struct Item: Sendable {
        /// The kinds of injected fault.
        public enum Kind: Sendable {
            /// Messages from one node to another are disturbed. `*` means every node.
            case link(from: String, to: String, LinkEffect)
            /// Nodes can only reach their own group. Bridge nodes belong to every group.
            case groups([[String]], bridge: [String])
            /// The `from` nodes cannot reach the `to` nodes.
            case oneWay(from: [String], to: [String])
            /// A node is paused.
            case pause(String)
            /// A node's log writes are delayed by this much.
            case slowDisk(String, Instant.TimeAmount)
        }

        package var id: String
        package var kind: Kind
        /// The expiry time, by this node's clock.
        public var expires: WallTime
        /// The time until the fault expires.
        public var remaining: Instant.TimeAmount
        /// How often the fault took effect on this node.
        public var hits: FaultHits

        /// Creates an item.
        public init(id: String, kind: Kind, expires: WallTime, remaining: Instant.TimeAmount, hits: FaultHits)
        {
            self.id = id
            self.kind = kind
            self.expires = expires
            self.remaining = remaining
            self.hits = hits
        }
    }

    /// The active faults, oldest first.
    public var items: [Item]
    /// How often any fault took effect on this node, including faults that were since removed.
    public var total: FaultHits
    /// The nodes that applied the requested change to the faults.
    public var appliedOn: [String] = []
    /// The nodes that did not respond to the requested change. They may still have applied the change.
    public var unreachable: [String] = []
    /// The nodes that rejected the requested change, for example because they run without `--enable-faults`.
    public var rejectedBy: [String] = []
    /// Whether the request injected a new fault instead of replacing an existing one.
    public var isNew = false
    /// The IDs of the removed faults.
    public var healed: [String] = []

    /// Creates a status with these faults.
    public init(items: [Item], total: FaultHits) {
        self.items = items
        self.total = total
    }
}
