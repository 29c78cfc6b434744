package import Primitives

/// A resource that limits the replicas on a node.
public enum NodeResource: UInt8, Sendable, StringEnumValue {
    case memory = 1
    case disk, descriptors
}

/// What a node has available for replicas. The node also reports its fixed costs, so that a release can
/// change them without changing the state machine.
package struct NodeCapacity: FieldCodable, Equatable {
    /// A replica keeps this many checkpoints, each about as large as its state.
    private static let checkpointCount: Int = 2

    /// The memory use up to which the node takes replicas.
    package var maxMemory: Int = 0
    /// The free disk space, and how much of it the node does not give to replicas.
    package var diskFree: Int = 0
    package var diskReserve: Int = 0
    /// The number of replicas that its descriptor limit allows.
    package var maxReplicas: Int = 0
    /// The memory and disk space of an empty replica.
    package var replicaMemory: Int = 0
    package var replicaDisk: Int = 0
    /// For each replica with a size limit, the bytes that count towards it.
    package var usage: [NodeReport.ReplicaSize] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&maxMemory)
        try f.hidden(&diskFree)
        try f.hidden(&diskReserve)
        try f.hidden(&maxReplicas)
        try f.hidden(&replicaMemory)
        try f.hidden(&replicaDisk)
        try f.hidden(&usage)
    }

    func diskCost(ofReplica bytes: Int) -> Int { replicaDisk + Self.checkpointCount * bytes }
}

/// Stores a node's report and capacity, and gives the node the missing replicas that now fit on it.
package struct ReportCapacity: Action {
    package static let code: ActionCode = ActionCode(121, 10)
    package var base: ReportNode = ReportNode()
    package var capacity: NodeCapacity = NodeCapacity()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&base)
        try f.hidden(&capacity)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> NodePlacement {
        let placement: NodePlacement = try base.apply(in: &state, for: request)
        guard state.memberList.active.contains(where: { $0.id == base.node }) else { return placement }
        state.coordination.set(Keyspace.capacityKey(of: base.node), capacity)
        state.addMissingReplicas(on: base.node)
        return placement
    }
}

extension Keyspace {
    /// Returns nil until the node has reported its capacity.
    package func capacity(of node: NodeID) -> NodeCapacity? { coordination.value(Self.capacityKey(of: node)) }

    /// Forgets what a member that leaves has reported.
    mutating func removePlacement(of node: NodeID) {
        setPlacement(NodePlacement(), of: node)
        coordination.remove(Self.capacityKey(of: node))
    }

    fileprivate static func capacityKey(of node: NodeID) -> RowKey { RowKey(.nodeCapacity, node.rawValue) }

    /// Considers only the node that has just reported, because the others may be down.
    fileprivate mutating func addMissingReplicas(on node: NodeID) {
        let all: [Namespace] = groups()
        let incomplete: [Namespace] = all.filter { $0.isReady && $0.desiredReplicas.count < $0.replicaCount }
        guard !incomplete.isEmpty else { return }
        var placer: ReplicaPlacer = ReplicaPlacer(self, namespaces: all)
        for member in memberList.active where member.id != node { placer.exclude(member.id) }
        for old in incomplete {
            var namespace: Namespace = old
            namespace.assign(to: placer.nodes(for: old), because: .repair)
            if namespace != old { set(namespace) }
        }
    }
}
