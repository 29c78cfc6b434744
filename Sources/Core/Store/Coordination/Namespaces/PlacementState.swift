// What the root group stores for automatic placement, besides the catalogue of namespaces.

package import Primitives

/// Why a replica or a shard is being moved.
package enum MoveReason: UInt8, StringEnumValue {
    /// An operator changed the namespace or the cluster's members.
    case request = 1
    /// The replica's node has been unreachable for too long.
    case repair
    case drain
    /// The move spreads the replicas over more zones, or reaches the leader zone.
    case zone
    /// The replica's node is low on memory.
    case memory
    /// The replica's node hosts more replicas than others.
    case balance
    /// The new node has a port for the namespace that the old one lacks.
    case port
    /// The replica's node is out of disk space or file descriptors.
    case capacity
    /// The shard's namespace has more groups than replica sets.
    case pack
    /// The shard is hot, and shares its group with other hot ones.
    case load
}

/// The operator's settings for automatic placement.
package struct PlacementSettings: ActionResult, FieldCodable {
    package static let code = ActionCode(126)
    package static let repairDelays: ClosedRange<Int64> = 1_000...(365 * 86_400_000)
    private static let defaultRemovalDelay: Int64 = 3_600_000

    /// For how many milliseconds a node must be unreachable before its replicas are rebuilt elsewhere.
    package var repairAfter: Int64 = 300_000
    /// Whether all automatic moves are suspended. Drains continue.
    package var isPaused = false
    /// For how many milliseconds a host must be dead before it is removed; 0 to keep it.
    package var removeAfter: Int64 = Self.defaultRemovalDelay
    /// The leader zone of `default`; empty for none.
    package var leaderZone: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&repairAfter)
        try f.hidden(
            &isPaused, extendedBy: &removeAfter, unless: Self.defaultRemovalDelay, and: &leaderZone,
            unless: "")
    }
}

/// A port that serves a namespace only if its node has a replica. The native API relays requests instead.
package struct NamespacePort: FieldCodable, Hashable, Comparable {
    package enum API: UInt8, StringEnumValue {
        case etcd = 1
        case consul, dns

        package var title: String {
            switch self {
            case .etcd: "etcd"
            case .consul: "Consul"
            case .dns: "DNS"
            }
        }
    }

    package private(set) var api = API.etcd, namespace = ""
    package init() {}
    package init(_ api: API, _ namespace: String) { (self.api, self.namespace) = (api, namespace) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&api)
        try f.hidden(&namespace)
    }

    package static func < (a: Self, b: Self) -> Bool {
        (a.namespace, a.api.rawValue) < (b.namespace, b.api.rawValue)
    }
}

/// What a node reports about itself for placement.
package struct NodeReport: FieldCodable, Equatable {
    package static let zoneRule =
        "must consist of 1 to 4 names of letters, digits, '-', '_' and '.', separated by '/'"

    /// The memory that one of the node's replicas uses.
    package struct ReplicaSize: FieldCodable, Equatable {
        package var group = GroupID.first, bytes = 0
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&group)
            try f.hidden(&bytes)
        }
    }

    /// The node's failure domains from the largest to the smallest, such as `eu-1a/m7`; empty if unknown.
    package var zone = ""
    /// The limit is 0 until the node has reported its memory.
    package var memoryUsed = 0, memoryLimit = 0
    /// The node's replicas at the time of the report, in group order.
    package var replicas: [ReplicaSize] = []
    package var ports: [NamespacePort] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&zone)
        try f.hidden(&memoryUsed)
        try f.hidden(&memoryLimit)
        try f.hidden(&replicas)
        try f.hidden(&ports)
    }

    /// Whether `zone` is `parent` or a part of it.
    package static func isZone(_ zone: String, within parent: String) -> Bool {
        zone == parent || zone.hasPrefix(parent + "/")
    }

    package static func isValidZone(_ zone: String) -> Bool {
        let parts = zone.split(separator: "/", omittingEmptySubsequences: false)
        return parts.count <= 4 && parts.allSatisfy { ClusterMember.isValidName(String($0)) }
    }
}

/// The placement state of one member.
package struct NodePlacement: ActionResult, FieldCodable {
    package static let code = ActionCode(125)
    package var report = NodeReport()
    /// Whether the node is to host no replicas.
    package var isDraining = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&report)
        try f.hidden(&isDraining)
    }
}

extension Keyspace {
    package var placementSettings: PlacementSettings {
        coordination.value(RowKey(.placementSettings)) ?? PlacementSettings()
    }

    package func placement(of node: NodeID) -> NodePlacement {
        coordination.value(Self.placementKey(of: node)) ?? NodePlacement()
    }

    /// Whether a node is in a leader zone. Without one, every node is.
    package func isNode(_ node: NodeID, inLeaderZone zone: String) -> Bool {
        zone.isEmpty || NodeReport.isZone(placement(of: node).report.zone, within: zone)
    }

    func checkLeaderZone(_ zone: String?, among members: [ClusterMember]) throws(Rejection) {
        guard let zone, !members.contains(where: { isNode($0.id, inLeaderZone: zone) }) else { return }
        let known: Set<String> = Set(members.map { placement(of: $0.id).report.zone }).subtracting([""])
        throw .namespace(.unknownZone(zone, known: known.sorted()))
    }

    /// Stores a member's placement state. The default state needs no row.
    mutating func setPlacement(_ placement: NodePlacement, of node: NodeID) {
        if placement == NodePlacement() {
            coordination.remove(Self.placementKey(of: node))
        } else {
            coordination.set(Self.placementKey(of: node), placement)
        }
    }

    private static func placementKey(of node: NodeID) -> RowKey { RowKey(.nodePlacement, "\(node.rawValue)") }
}
