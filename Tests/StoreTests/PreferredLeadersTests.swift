import Primitives
import Testing

@testable import Store

@Suite struct PreferredLeadersTests {
    @Test(arguments: [3, 5, 6, 9, 12, 18, 27], [1, 18])
    func `no node leads much more than its share`(nodes: Int, shards: Int) throws {
        var catalogue = Catalogue(nodes: nodes)
        for index in 0..<54 / shards {
            _ = catalogue.run(
                PutNamespace {
                    $0.name = "ns\(index)"
                    $0.sharding = Sharding { $0.count = shards }
                })
        }
        let groups = catalogue.store.keyspace.namespaces()
        let leaders = PreferredLeaders(groups)
        var counts: [NodeID: Int] = [:]
        for group in groups {
            let leader = try #require(group.replicas.first { $0.id == leaders[group.group] })
            counts[leader.node, default: 0] += 1
        }
        #expect(counts.count == nodes)
        #expect(counts.values.allSatisfy { $0 <= 54 / nodes + 2 }, "\(counts)")
    }

    @Test func `a new namespace changes no other leader`() {
        var catalogue = Catalogue(nodes: 7)
        for index in 0..<10 { catalogue.create("ns\(index)") }
        let groups = catalogue.store.keyspace.namespaces()
        let before = PreferredLeaders(groups)
        catalogue.create("a")
        let after = PreferredLeaders(catalogue.store.keyspace.namespaces())
        #expect(groups.map { before[$0.group] } == groups.map { after[$0.group] })
    }
}
