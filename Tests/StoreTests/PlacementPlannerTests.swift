import Primitives
import Testing

@testable import Store

@Suite struct PlacementPlannerTests {
    private var catalogue = Catalogue(nodes: 6)
    private var silence: [NodeID: Instant.TimeAmount] = [:]
    private var failing: Set<NodeID> = []

    init() { for index in 0..<10 { catalogue.create("ns\(index)") } }

    /// Proposes one plan, and returns the reasons of its moves.
    private mutating func plan() -> [MoveReason] {
        let state = catalogue.store.keyspace
        var planner = PlacementPlanner(
            state, namespaces: state.namespaces(), silence: silence, failing: failing)
        let moves = planner.plan()
        for move in moves { #expect(catalogue.run(move) == nil) }
        return moves.map(\.reason)
    }

    /// Plans and finishes moves until none is left, and returns their reasons.
    private mutating func settle() -> Set<MoveReason> {
        var reasons: Set<MoveReason> = []
        for _ in 0..<50 {
            let planned = plan()
            guard !planned.isEmpty else { return reasons }
            reasons.formUnion(planned)
            for group in catalogue.store.keyspace.namespaces() {
                for _ in 0..<2 { catalogue.settle(group.name) }
            }
        }
        Issue.record("placement does not settle")
        return reasons
    }

    private func load(_ node: UInt64) -> Int {
        catalogue.store.keyspace.namespaces().count { $0.replica(on: NodeID(node)) != nil }
    }

    @Test mutating func `a dead machine's replicas are rebuilt after the delay`() {
        silence[NodeID(1)] = .seconds(299)
        let early = plan()
        silence[NodeID(1)] = .seconds(300)
        let reasons = settle()
        #expect(early.isEmpty && reasons.contains(.repair) && load(1) == 0)
    }

    @Test mutating func `nothing is rebuilt while a third of the machines are unreachable`() {
        silence = [NodeID(1): .seconds(3_600), NodeID(4): .seconds(3_600)]
        let reasons = plan()
        #expect(reasons.isEmpty)
    }

    @Test mutating func `dead machines without replicas do not suspend repairs`() {
        for node: UInt64 in 1...6 {
            catalogue.add("n\(node + 6)")
            silence[NodeID(node)] = .seconds(3_600)
            _ = settle()
            #expect(load(node) == 0)
        }
    }

    @Test mutating func `a move to a machine that can't start replicas is undone`() {
        catalogue.add("n7")
        let reasons = plan()
        #expect(reasons == [.balance, .balance] && load(7) == 2)
        failing = [NodeID(7)]
        _ = settle()
        #expect(load(7) == 0)
    }

    @Test mutating func `new machines get replicas of each namespace`() {
        catalogue = Catalogue(nodes: 3)
        for (name, count) in [("archive", 12), ("orders", 2)] {
            #expect(
                catalogue.run(PutNamespace { ($0.name, $0.sharding) = (name, Sharding { $0.count = count }) })
                    == nil)
            for shard in catalogue.store.keyspace.shards(of: name) { catalogue.settle(shard.name) }
        }
        for node in 4...6 { catalogue.add("n\(node)") }
        _ = settle()
        #expect(Set(catalogue.nodes("orders.0") + catalogue.nodes("orders.1")).count == 6)
        #expect((1...6).map(load) == [7, 7, 7, 7, 7, 7])
    }

    @Test mutating func `a move that waits for a dead voter is repaired`() throws {
        let nodes = catalogue.nodes("ns0")
        let spare = try #require((1...6).map { "n\($0)" }.first { !nodes.contains($0) })
        let dead = try #require(catalogue["ns0"]?.replicas.first { $0.nodeName == nodes[0] })
        catalogue.move("ns0", to: [nodes[0], nodes[1], spare])
        #expect(
            catalogue.run(PutNamespace { ($0.name, $0.isUpdate, $0.replicaCount) = ("ns0", true, 3) }) == nil)
        silence[dead.node] = .seconds(3_600)
        _ = plan()
        #expect(!catalogue.nodes("ns0").contains(nodes[0]))
    }

    @Test mutating func `a creation that waits for a dead node starts over`() throws {
        #expect(catalogue.run(PutNamespace { $0.name = "new" }) == nil)
        let first = try #require(catalogue["new"])
        silence[first.replicas[0].node] = PlacementPlanner.targetTimeout
        _ = plan()
        let second = try #require(catalogue["new"])
        #expect(second.group > first.group && second.replicas.map(\.id) == second.founders)
        #expect(second.replica(on: first.replicas[0].node) == nil)
    }

    @Test mutating func `the leader zone gets a replica and the leader of each group`() {
        for node: UInt64 in 1...6 { report([], zone: "z\(node)/rack", on: node) }
        var change = PutNamespace()
        change.isUpdate = true
        change.leaderZone = "z6"
        for index in 0..<10 {
            change.name = "ns\(index)"
            #expect(catalogue.run(change) == nil)
        }
        _ = settle()
        let state = catalogue.store.keyspace
        let leaders = PreferredLeaders(state.namespaces(), isInZone: state.isNode)
        #expect(state.namespaces().allSatisfy { leaders[$0.group] == $0.replica(on: NodeID(6))?.id })
        change.leaderZone = "z"
        #expect(catalogue.run(change) == .unknownZone("z", known: (1...6).map { "z\($0)/rack" }))
    }

    private mutating func report(_ ports: [NamespacePort], zone: String = "", on nodes: UInt64...) {
        for node in nodes {
            _ = catalogue.run(
                ReportNode { ($0.node, $0.report.ports, $0.report.zone) = (NodeID(node), ports, zone) })
        }
    }

    @Test mutating func `ports take precedence over zones and balance`() {
        report((0...10).map { NamespacePort(.etcd, "ns\($0)") }, zone: "a", on: 1, 3, 5)
        report([], zone: "b", on: 2, 4, 6)
        let reasons = settle()
        catalogue.create("ns10")
        #expect(reasons.contains(.port) && [1, 3, 5].map(load) == [11, 11, 11])
    }

    @Test mutating func `a repaired replica returns to the node with its port`() {
        report([NamespacePort(.consul, "ns0")], on: 1)
        _ = settle()
        silence[NodeID(1)] = .seconds(300)
        _ = settle()
        #expect(load(1) == 0)
        silence = [:]
        _ = settle()
        #expect(catalogue.nodes("ns0").contains("n1"))
    }

    @Test mutating func `a replica does not leave one API's port for those of others`() {
        report([NamespacePort(.etcd, "ns0")], on: 1)
        _ = settle()
        report([NamespacePort(.consul, "ns0"), NamespacePort(.dns, "ns0")], on: 4, 5, 6)
        _ = settle()
        #expect(catalogue.nodes("ns0").filter { $0 < "n4" } == ["n1"])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    mutating func `any distribution of ports settles, with a replica for every API`(seed: UInt64) {
        var generator = SeededRandom(seed: seed)
        let all = (0..<10).flatMap { index in
            NamespacePort.API.allCases.map { NamespacePort($0, "ns\(index)") }
        }
        var (offered, served): (Set<NamespacePort>, Set<NamespacePort>) = ([], [])
        let ports = (1...6).map { _ in all.filter { _ in generator.next(below: 3) == 0 } }
        for (index, each) in ports.enumerated() { report(each, zone: "z\(index % 3)", on: UInt64(index + 1)) }
        _ = settle()
        for (index, each) in ports.enumerated() {
            offered.formUnion(each)
            served.formUnion(each.filter { catalogue.nodes($0.namespace).contains("n\(index + 1)") })
        }
        #expect(served == offered)
    }

    @Test mutating func `a port does not attract a replica to a node without memory`() {
        let report = NodeReport {
            ($0.memoryUsed, $0.memoryLimit, $0.ports) = (900, 1_000, [NamespacePort(.etcd, "new")])
        }
        _ = catalogue.run(ReportNode { ($0.node, $0.report) = (NodeID(1), report) })
        catalogue.create("new")
        _ = settle()
        #expect(!catalogue.nodes("new").contains("n1"))
    }

    @Test mutating func `replicas leave a node that is low on memory, and do not return`() {
        for number in 1...6 as ClosedRange<UInt64> {
            var report = NodeReport { ($0.memoryLimit, $0.memoryUsed) = (number == 1 ? 1_000 : 10_000, 950) }
            report.replicas = catalogue.store.keyspace.namespaces()
                .filter { $0.replica(on: NodeID(number)) != nil }
                .map { group in .init { ($0.group, $0.bytes) = (group.group, 180) } }
            _ = catalogue.run(ReportNode { ($0.node, $0.report) = (NodeID(number), report) })
        }
        let reasons = settle()
        #expect(reasons.contains(.memory) && load(1) == 3)
    }
}
