import Primitives
import Testing

@testable import Store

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
        catalogue.finishDeletions()
        catalogue.store.keyspace = try catalogue.store.keyspace.restored()
        catalogue.create("a")
        var group = GuardedStore(isEnabled: false)
        let time = WallTime(milliseconds: 1_800_000_000_000)
        _ = group.apply(.act(SetReplicas(try #require(catalogue["a"]), at: time) { _ in "" }))
        #expect(group.keyspace.revision > Revision(1 << 40))
    }

    @Test func `a deleted name keeps one row, whatever its shards and however often it is used`() {
        var catalogue = Catalogue(nodes: 1)
        let rows: [Int] = ["a", "a", "b", "c", "b"].map { name in
            let create = PutNamespace {
                $0.name = name
                $0.sharding = Sharding { $0.count = 12 }
            }
            _ = catalogue.run(create)
            _ = catalogue.run(DeleteNamespace { $0.name = name })
            // The records of the deleted locks expire.
            var timers: [UInt64] = []
            catalogue.store.keyspace.coordination.forEachTimer { number, _, _ in timers.append(number) }
            _ = catalogue.store.apply(.coordinate(.timers(.fire(term: Term(1), timers))))
            return catalogue.store.keyspace.coordination.count
        }
        #expect(rows.map { $0 - rows[0] } == [0, 0, 1, 2, 2])
    }

    @Test func `shards are created and deleted together`() {
        var catalogue = Catalogue(nodes: 6)
        #expect(
            catalogue.run(PutNamespace { ($0.name, $0.sharding) = ("a", Sharding { $0.count = 12 }) }) == nil)
        #expect(catalogue.store.keyspace.shards(of: "a").map(\.name) == (0..<12).map { "a.\($0)" })
        #expect(catalogue.run(PutNamespace { ($0.name, $0.sharding) = ("a", Sharding()) }) == .exists("a"))
        #expect(catalogue.run(DeleteNamespace { $0.name = "a.3" }) == .notFound("a.3"))
        #expect(catalogue.run(DeleteNamespace { $0.name = "a" }) == nil)
        #expect(catalogue.store.keyspace.namespaces().isEmpty)
    }

    @Test func `the last possible node can't be drained`() {
        var catalogue = Catalogue(nodes: 4)
        catalogue.create("a")
        #expect(catalogue.run(DrainNode { $0.name = "n1" }) == nil)
        #expect(catalogue.run(DrainNode { $0.name = "n4" }) == .noReplacement("a", node: "n4"))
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
