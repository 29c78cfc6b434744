package import Primitives

/// The reason that a change to a namespace, or to the nodes that host it, was rejected.
public enum NamespaceRejection: Error, Sendable, Equatable {
    /// No namespace has this name.
    case notFound(String)
    /// A namespace with this name exists, and has other settings.
    case exists(String)
    /// These nodes may still serve a deleted namespace of this name.
    case deletionPending(String, nodes: [String])
    /// The namespace is still being created.
    case notReady(String)
    /// Fewer nodes can take a replica than were requested. The second value counts the nodes that are full.
    case tooFewNodes(available: Int, full: Int)
    /// No member has this name.
    case unknownNode(String)
    /// This node hosts the maximum number of replicas.
    case nodeFull(String)
    /// This node is draining, and so takes no replicas.
    case nodeDraining(String)
    /// If `node` were drained, no other node could take a replica of this namespace.
    case noReplacement(String, node: String)
    /// The cluster has the maximum number of Raft groups.
    case tooMany
    /// The namespace could lose its quorum if `nodes` left the cluster. `unreachable` host its other
    /// replicas.
    case needsNodes(String, nodes: [String], unreachable: [String], isMoving: Bool)
    /// A replica of this namespace does not fit on `node`. The resource is nil if the node has not reported
    /// its capacity.
    case noCapacity(String, node: String, NodeResource?)
    /// The write would exceed the namespace's size limit, or the shard's share of it.
    case overLimit(maximum: Int, used: Int)
    /// A restore or recovery would replace the data of this namespace, and was not confirmed.
    case needsConfirmation(String)
    /// This namespace has no restore job.
    case noRestore(String)
    /// The state of the restore job or of its namespace does not allow the request, for this reason.
    case restoreConflict(String)
    /// No node that could lead is in the zone. They are in these.
    case unknownZone(String, known: [String])
    /// This namespace is pinned to `node`, which would be drained or removed.
    case pinned(String, node: String)
    /// This namespace can't get the requested shards.
    case indivisible(String, reason: String)
}

extension NamespaceRejection: BinaryCodable {
    var status: OutcomeStatus {
        switch self {
        case .notFound, .unknownNode, .noRestore: .notFound
        case .needsConfirmation, .restoreConflict, .unknownZone, .pinned, .deletionPending, .indivisible:
            .conflict
        case .exists, .notReady, .tooFewNodes, .needsNodes, .nodeDraining, .noReplacement: .conflict
        case .nodeFull, .tooMany, .noCapacity, .overLimit: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .exists(let name): writer.tagged(2, name)
        case .notReady(let name): writer.tagged(3, name)
        case .tooFewNodes(let available, let full): writer.tagged(4, available, full)
        case .nodeFull(let node): writer.tagged(5, node)
        case .tooMany: writer.byte(6)
        case .unknownNode(let node): writer.tagged(8, node)
        case .nodeDraining(let node): writer.tagged(9, node)
        case .noReplacement(let name, let node): writer.tagged(10, name, node)
        case .noCapacity(let name, let node, let resource): writer.tagged(11, name, node, resource)
        case .overLimit(let maximum, let used): writer.tagged(12, maximum, used)
        case .needsConfirmation(let name): writer.tagged(13, name)
        case .noRestore(let name): writer.tagged(14, name)
        case .restoreConflict(let reason): writer.tagged(15, reason)
        case .unknownZone(let zone, let known): writer.tagged(16, zone, known)
        case .deletionPending(let name, let nodes): writer.tagged(235, name, nodes)
        case .indivisible(let name, let reason): writer.tagged(35, name, reason)
        case .pinned(let name, let node): writer.tagged(195, name, node)
        case .needsNodes(let name, let nodes, let unreachable, let isMoving):
            writer.tagged(7, name, nodes, unreachable, isMoving)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .exists(try reader.next())
        case 3: self = .notReady(try reader.next())
        case 4: self = .tooFewNodes(available: try reader.next(), full: try reader.next())
        case 5: self = .nodeFull(try reader.next())
        case 6: self = .tooMany
        case 7:
            self = .needsNodes(
                try reader.next(), nodes: try reader.next(), unreachable: try reader.next(),
                isMoving: try reader.next())
        case 8: self = .unknownNode(try reader.next())
        case 9: self = .nodeDraining(try reader.next())
        case 10: self = .noReplacement(try reader.next(), node: try reader.next())
        case 11: self = .noCapacity(try reader.next(), node: try reader.next(), try reader.next())
        case 12: self = .overLimit(maximum: try reader.next(), used: try reader.next())
        case 13: self = .needsConfirmation(try reader.next())
        case 14: self = .noRestore(try reader.next())
        case 15: self = .restoreConflict(try reader.next())
        case 16: self = .unknownZone(try reader.next(), known: try reader.next())
        case 235: self = .deletionPending(try reader.next(), nodes: try reader.next())
        case 35: self = .indivisible(try reader.next(), reason: try reader.next())
        case 195: self = .pinned(try reader.next(), node: try reader.next())
        default: throw .malformed
        }
    }
}

extension Rejection {
    static func namespace(_ rejection: NamespaceRejection) -> Rejection {
        .coordination(.namespace(rejection))
    }
}
