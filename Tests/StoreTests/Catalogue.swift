import Primitives
import Testing

@testable import Store

/// The root group's store of a cluster with nodes n1, n2 and so on.
struct Catalogue {
    var store: GuardedStore

    init(nodes: Int, level: FormatLevel = .newest) {
        store = GuardedStore(isEnabled: false, level: level)
        let members = (1...nodes).map {
            ClusterMember(id: NodeID(UInt64($0)), name: "n\($0)", url: "http://n\($0):1")
        }
        _ = store.apply(.act(BootstrapMembers { $0.members = members }))
    }

    subscript(name: String) -> Namespace? { store.keyspace.namespace(name) }
    func nodes(_ name: String) -> [String] { self[name]?.desiredReplicas.map(\.nodeName).sorted() ?? [] }

    mutating func run(_ action: some Action) -> NamespaceRejection? {
        guard case .rejected(.coordination(.namespace(let rejection))) = store.apply(.act(action)) else {
            return nil
        }
        return rejection
    }

    /// Lets the nodes report that they have closed the replicas of deleted namespaces.
    mutating func finishDeletions() {
        for record in store.keyspace.deletedLocks() {
            for node in record.awaitedNodes {
                _ = run(ReportDeletedLocks(LockDelay(), hasData: true, for: record, from: node))
            }
        }
    }

    mutating func create(_ name: String, replicas: Int? = nil, on nodes: [String]? = nil) {
        #expect(run(PutNamespace { ($0.name, $0.replicaCount, $0.nodes) = (name, replicas, nodes) }) == nil)
        settle(name)
    }

    mutating func move(_ name: String, to nodes: [String]) {
        #expect(run(PutNamespace { ($0.name, $0.isUpdate, $0.nodes) = (name, true, nodes) }) == nil)
    }

    mutating func settle(_ name: String) {
        guard let namespace = self[name] else { return }
        _ = run(
            SettleNamespace { ($0.name, $0.group, $0.version) = (name, namespace.group, namespace.version) })
    }

    mutating func remove(_ nodes: String..., unreachable: [UInt64] = []) -> NamespaceRejection? {
        let specs = nodes.map { node in MemberSpec { ($0.name, $0.role) = (node, .leaver) } }
        return run(ChangeMembers { ($0.specs, $0.unreachable) = (specs, unreachable.map { NodeID($0) }) })
    }

    mutating func add(_ node: String) {
        _ = run(ChangeMembers { $0.specs = [MemberSpec { ($0.name, $0.url) = (node, "http://\(node):2") }] })
    }
}
