import Primitives
import Testing

@testable import Store

/// The root group's store of a cluster with nodes n1, n2 and so on.
private struct Catalogue {
    var store = GuardedStore(isEnabled: false)

    init(nodes: Int) {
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

@Suite struct NamespaceTests {
    @Test func `namespaces go to the reachable nodes with the fewest replicas`() {
        var catalogue = Catalogue(nodes: 7)
        catalogue.create("a")
        catalogue.create("b")
        _ = catalogue.run(PutNamespace { ($0.name, $0.unreachable) = ("c", [NodeID(1), NodeID(7)]) })
        #expect(catalogue.nodes("a") == ["n1", "n2", "n3"])
        #expect(catalogue.nodes("b") == ["n4", "n5", "n6"])
        #expect(catalogue.nodes("c") == ["n2", "n3", "n4"])
    }

    @Test func `a node hosts a limited number of replicas`() {
        var catalogue = Catalogue(nodes: 1)
        for number in 0..<Limits.replicasPerNode { catalogue.create("ns\(number)") }
        #expect(catalogue.run(PutNamespace { $0.name = "more" }) == .tooFewNodes(available: 0, full: 1))
        #expect(catalogue.run(PutNamespace { ($0.name, $0.nodes) = ("more", ["n1"]) }) == .nodeFull("n1"))
    }

    @Test func `a replica ID is not reused, unless its removal was not confirmed`() {
        var catalogue = Catalogue(nodes: 4)
        catalogue.create("a")
        catalogue.move("a", to: ["n2", "n3", "n4"])
        catalogue.move("a", to: ["n1", "n2", "n3"])
        #expect(catalogue["a"]?.replica(on: NodeID(1))?.id == NodeID(1))
        catalogue.move("a", to: ["n2", "n3", "n4"])
        catalogue.settle("a")
        catalogue.move("a", to: ["n1", "n2", "n3"])
        #expect(catalogue["a"]?.replica(on: NodeID(1))?.id == NodeID(5))
    }

    @Test func `the confirmation of an earlier placement releases no replica`() throws {
        var catalogue = Catalogue(nodes: 5)
        catalogue.create("a")
        catalogue.move("a", to: ["n2", "n3", "n4"])
        let earlier = try #require(catalogue["a"])
        catalogue.move("a", to: ["n3", "n4", "n5"])
        _ = catalogue.run(
            SettleNamespace { ($0.name, $0.group, $0.version) = ("a", earlier.group, earlier.version) })
        #expect(catalogue["a"]?.replicas.count == 5)
    }

    @Test func `a node is removed only while each namespace keeps its quorum`() {
        var catalogue = Catalogue(nodes: 6)
        catalogue.create("a")
        #expect(
            catalogue.remove("n1", "n2")
                == .needsNodes("a", nodes: ["n1", "n2"], unreachable: [], isMoving: false))
        #expect(catalogue.store.keyspace.memberList.active.count == 6)
        #expect(catalogue.remove("n1") == nil)
        #expect(catalogue.nodes("a") == ["n2", "n3", "n4"])
        #expect(catalogue.remove("n2") == .needsNodes("a", nodes: ["n2"], unreachable: [], isMoving: true))
        catalogue.settle("a")
        #expect(catalogue.remove("n2") == nil)
    }

    @Test func `an unreachable node neither counts towards a quorum nor gets a replica`() {
        var catalogue = Catalogue(nodes: 5)
        catalogue.create("a")
        #expect(
            catalogue.remove("n1", unreachable: [2])
                == .needsNodes("a", nodes: ["n1"], unreachable: ["n2"], isMoving: false))
        #expect(catalogue.remove("n2", unreachable: [2, 4]) == nil)
        #expect(catalogue.nodes("a") == ["n1", "n3", "n5"])
    }

    @Test func `a group keeps a leaving replica until the catalogue has dropped it`() throws {
        var (catalogue, group) = (Catalogue(nodes: 2), GuardedStore(isEnabled: false))
        catalogue.create("a", on: ["n1"])
        catalogue.move("a", to: ["n2"])
        for isSettled in [false, true] {
            if isSettled { catalogue.settle("a") }
            _ = group.apply(
                .act(SetReplicas(try #require(catalogue["a"]), at: WallTime(milliseconds: 1)) { _ in "" }))
            #expect(group.keyspace.memberList.hasRemoved(NodeID(1)) == isSettled)
        }
    }

    @Test func `a namespace with too few replicas grows when a node joins`() {
        var catalogue = Catalogue(nodes: 3)
        catalogue.create("a")
        _ = catalogue.remove("n3")
        catalogue.settle("a")
        #expect(catalogue.nodes("a") == ["n1", "n2"])
        catalogue.add("n4")
        #expect(catalogue.nodes("a") == ["n1", "n2", "n4"])
    }

    @Test func `a namespace that loses a node before it is ready gets a new group`() throws {
        var catalogue = Catalogue(nodes: 4)
        _ = catalogue.run(PutNamespace { $0.name = "a" })
        let first = try #require(catalogue["a"])
        _ = catalogue.remove("n1")
        #expect(catalogue["a"]?.group == GroupID(first.group.rawValue + 1))
        #expect(catalogue["a"]?.replicas.map(\.id) == first.founders)
        let late = SettleNamespace { ($0.name, $0.group, $0.version) = ("a", first.group, first.version) }
        #expect(catalogue.run(late) == .notFound("a"))
    }

    @Test func `only a name that was used before continues the counters`() throws {
        var catalogue = Catalogue(nodes: 1)
        catalogue.create("a")
        #expect(catalogue["a"]?.continuesCounters == false)
        _ = catalogue.run(DeleteNamespace { $0.name = "a" })
        catalogue.store.keyspace = try catalogue.store.keyspace.restored()
        catalogue.create("a")
        var group = GuardedStore(isEnabled: false)
        let time = WallTime(milliseconds: 1_800_000_000_000)
        _ = group.apply(.act(SetReplicas(try #require(catalogue["a"]), at: time) { _ in "" }))
        #expect(group.keyspace.revision > Revision(1 << 40))
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `random changes never remove a majority of a namespace's voters`(seed: UInt64) {
        var (random, catalogue, lastNode) = (SeededRandom(seed: seed), Catalogue(nodes: 6), 6)
        catalogue.create("one", replicas: 1)
        catalogue.create("three")
        for _ in 0..<60 {
            let ranked = catalogue.store.keyspace.memberList.active.map {
                (random.next(below: 1_000), $0.name)
            }
            let names = ranked.sorted(by: <).map(\.1)
            let name = random.next(below: 2) == 0 ? "one" : "three"
            switch random.next(below: 4) {
            case 0: _ = catalogue.remove(names[0])
            case 1:
                lastNode += 1
                catalogue.add("n\(lastNode)")
            case 2: catalogue.move(name, to: Array(names.prefix(name == "one" || names.count < 3 ? 1 : 3)))
            default: catalogue.settle(name)
            }
            let members = catalogue.store.keyspace.memberList
            for namespace in catalogue.store.keyspace.namespaces() {
                #expect(namespace.voters.count { !members.hasRemoved($0.node) } * 2 > namespace.voters.count)
                #expect(namespace.desiredReplicas.allSatisfy { !members.hasRemoved($0.node) })
                #expect(Set(namespace.replicas.map(\.node)).count == namespace.replicas.count)
            }
        }
    }
}
