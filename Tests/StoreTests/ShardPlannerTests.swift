import Primitives
import Testing

@testable import Store

@Suite struct ShardPlannerTests {
    @Test func `a new namespace has one carrier on each replica set`() {
        var cluster = ShardedCluster(nodes: 13, zones: 3)
        #expect(cluster.counts == [12, 12, 12, 12] && cluster.isDisjoint)
        #expect(Set(cluster.shards.map(\.shardID) + cluster.state.groups().map(\.group)).count == 52)
        cluster.settle()
        #expect(cluster.shardMoves.isEmpty && cluster.replicaMoves.isEmpty)
        #expect(cluster.shards.allSatisfy { $0.servesClients && $0.isCarried })
        #expect(ShardedCluster(nodes: 12, shards: 2).counts == [1, 1])
        #expect(ShardedCluster(nodes: 12, shards: 1).state.carriers.isEmpty)
    }

    @Test(arguments: [0, 2, 3, 4]) func `growth moves each shard at most once`(zones: Int) {
        var cluster = ShardedCluster(nodes: 3, zones: zones, seed: UInt64(zones))
        cluster.settle()
        for (nodes, moves) in [(12, 36), (24, 24)] {
            cluster.grow(to: nodes)
            cluster.settle()
            #expect(cluster.counts == Array(repeating: 144 / nodes, count: nodes / 3) && cluster.isDisjoint)
            #expect(cluster.shardMoves.count == moves && cluster.replicaMoves.isEmpty)
        }
    }

    @Test func `a carrier spreads over new zones before the next one is added`() {
        var cluster = ShardedCluster(nodes: 3, shards: 4)
        cluster.settle()
        cluster.grow(to: 6)
        for (index, zone) in ["a", "a", "b", "b", "c", "c"].enumerated() {
            _ = cluster.catalogue.run(
                ReportNode { ($0.node, $0.report.zone) = (NodeID(UInt64(index + 1)), zone) })
        }
        cluster.settle()
        #expect(
            cluster.counts == [2, 2] && cluster.isDisjoint && cluster.replicaMoves.map(\.reason) == [.zone])
    }

    @Test(arguments: [3, 12]) func `shards with groups of their own are packed`(nodes: Int) {
        var cluster = ShardedCluster(nodes: nodes, sharesGroups: false)
        let ids = cluster.shards.map(\.shardID)
        cluster.settle()
        #expect(cluster.counts == Array(repeating: 144 / nodes, count: nodes / 3) && cluster.isDisjoint)
        #expect(cluster.shardMoves.count == 48 && cluster.shards.map(\.shardID) == ids)
    }

    @Test func `drains empty the surplus carriers without copying them`() {
        var cluster = ShardedCluster(nodes: 12)
        cluster.settle()
        for node in 4...12 { #expect(cluster.catalogue.run(DrainNode { $0.name = "n\(node)" }) == nil) }
        cluster.settle()
        #expect(cluster.counts == [48] && cluster.usedNodes == [1, 2, 3].map { NodeID($0) })
        #expect(cluster.replicaMoves.isEmpty && cluster.shardMoves.allSatisfy { $0.reason == .drain })
    }

    @Test func `a dead node costs a carrier only after the repair delay`() {
        var cluster = ShardedCluster(nodes: 12)
        cluster.settle()
        cluster.observed.silence[NodeID(5)] = .seconds(299)
        let isEarly = cluster.plan()
        cluster.observed.silence[NodeID(5)] = .seconds(300)
        cluster.settle()
        #expect(!isEarly && cluster.counts == [16, 16, 16] && cluster.isDisjoint)
        #expect(!cluster.usedNodes.contains(NodeID(5)))
    }

    @Test(arguments: 0..<6 as Range<UInt64>) func `any growth and drains settle on disjoint sets`(
        seed: UInt64
    ) {
        var cluster = ShardedCluster(nodes: 4, shards: 12, sharesGroups: seed < 3, seed: seed)
        var draining: Set<UInt64> = []
        for nodes: UInt64 in [7, 9, 14] {
            cluster.grow(to: Int(nodes))
            cluster.plan()
            let node = 1 + cluster.random.next(below: nodes)
            if cluster.catalogue.run(DrainNode { $0.name = "n\(node)" }) == nil { draining.insert(node) }
            cluster.settle()
            let sets = (Int(nodes) - draining.count) / 3
            #expect(cluster.counts == Array(repeating: 12 / sets, count: sets) && cluster.isDisjoint)
            #expect(draining.isDisjoint(with: cluster.usedNodes.map(\.rawValue)))
        }
    }

    @Test func `hot shards part, and noise moves nothing`() {
        var cluster = ShardedCluster(nodes: 12)
        cluster.settle()
        for hot in [[], [0, 4, 8]] {
            for round in 0..<8 {
                cluster.setLoads { index, random in
                    ShardLoad(
                        bytes: (90 + Int(random.next(below: 20))) << 20,
                        rate: (hot.contains(index) ? 20 : 1) * (750 + Int(random.next(below: 500))))
                }
                cluster.settle()
                #expect(cluster.shardMoves.count == (round == 0 && !hot.isEmpty ? 4 : 0))
            }
            #expect(Set(hot.map { cluster.shards[$0].group }).count == hot.count)
            #expect(cluster.counts == [12, 12, 12, 12])
        }
    }

    @Test(arguments: [3, 6]) func `each set gets another group if one needs another core`(nodes: Int) {
        var cluster = ShardedCluster(nodes: nodes, shards: 24)
        cluster.settle()
        let moveCount = cluster.shards.moveCount
        cluster.setLoads { index, _ in ShardLoad(rate: index < nodes / 3 ? 99 : 1, needsCoreAfter: moveCount)
        }
        cluster.settle()
        #expect(cluster.counts.count == nodes / 3, "one shard has most of each group's requests")
        cluster.setLoads { _, _ in ShardLoad(rate: 1_000, needsCoreAfter: moveCount) }
        cluster.settle()
        #expect(cluster.counts == Array(repeating: 36 / nodes, count: 2 * nodes / 3))
        cluster.setLoads { _, _ in ShardLoad() }
        cluster.grow(to: 9)
        cluster.settle()
        #expect(cluster.counts == [4, 4, 4, 4, 4, 4])
        #expect(cluster.usedNodes == (1...9).flatMap { [NodeID($0), NodeID($0)] })
    }

    @Test func `a need for another core counts after five samples without a move`() {
        var shard = ShardedCluster(nodes: 3, shards: 2).shards[0]
        var meter = ShardLoadMeter()
        let counters = ShardCounters {
            ($0.shard, $0.group, $0.needsCore) = (shard.shardID, shard.group, true)
        }
        func sample(_: Int) -> UInt64? {
            meter.record([NodeID(1): [counters]], of: [shard], at: .zero)
            return meter.loads[shard.shardID]?.needsCoreAfter
        }
        #expect((1...5).map(sample) == [nil, nil, nil, nil, 0])
        shard.residence.lastEpoch = 1
        #expect((1...6).map(sample) == [nil, nil, nil, nil, nil, 1])
    }

    @Test func `a large shard moves alone, and only where it fits twice`() {
        var cluster = ShardedCluster(nodes: 3, shards: 4, sharesGroups: false)
        cluster.setLoads { _, _ in ShardLoad(bytes: 100 << 20) }
        cluster.report(1, memoryLimit: 700 << 20)
        cluster.settle()
        #expect(cluster.shardMoves.isEmpty && cluster.state.carriers.count == 1)
        cluster.report(1, memoryLimit: 2 << 30)
        cluster.plan()
        cluster.plan()
        #expect(cluster.shardMoves.count == 1)
    }

    @Test func `nothing moves while placement is paused or the namespace is excluded`() {
        var cluster = ShardedCluster(nodes: 3, shards: 4)
        cluster.settle()
        cluster.grow(to: 6)
        cluster.observed.excluded = ["s"]
        cluster.settle()
        cluster.observed.excluded = []
        _ = cluster.catalogue.run(ChangePlacement { $0.isPaused = true })
        cluster.settle()
        #expect(cluster.counts == [4])
    }

    @Test func `a pinned shard gets a carrier of its own, until it is unpinned`() {
        var cluster = ShardedCluster(nodes: 6, shards: 6)
        cluster.settle()
        cluster.change("s.2") { $0.nodes = ["n2", "n3", "n4"] }
        let tag = cluster.state.tag(of: Setting(.namespace, "s"))
        #expect(cluster.catalogue.run(DrainNode { $0.name = "n4" }) == .pinned("s.2", node: "n4"))
        cluster.settle()
        #expect(cluster.shards.filter(\.isPinned).map(\.name) == ["s.2"] && cluster.counts == [2, 3, 1])
        #expect(cluster.catalogue.nodes("s.2") == ["n2", "n3", "n4"])
        #expect(cluster.state.tag(of: Setting(.namespace, "s")) == tag)
        cluster.change("s.2") { $0.replicaCount = 3 }
        cluster.settle()
        #expect(cluster.counts == [3, 3] && cluster.shards.allSatisfy { $0.residence.target == nil })
    }

    @Test func `settings of the namespace reach its carriers and shards`() {
        var cluster = ShardedCluster(nodes: 12, shards: 8, zones: 3)
        cluster.settle()
        cluster.change("s") { ($0.maxBytes, $0.leaderZone) = (1 << 30, "z1") }
        #expect(cluster.shards.allSatisfy { $0.maxBytes == 1 << 30 && $0.leaderZone == "z1" })
        #expect(cluster.state.carriers.allSatisfy { $0.maxBytes == 0 && $0.leaderZone == "z1" })
        cluster.change("s") { $0.replicaCount = 5 }
        cluster.settle()
        #expect(cluster.counts == [4, 4] && cluster.isDisjoint && cluster.usedNodes.count == 10)
        cluster.change("s") { $0.nodes = ["n1", "n2", "n3"] }
        cluster.settle()
        #expect(cluster.counts == [8] && cluster.catalogue.nodes("s.7") == ["n1", "n2", "n3"])
    }

    @Test func `a carrier whose creation starts over keeps its shards`() throws {
        var cluster = ShardedCluster(nodes: 4, shards: 2)
        let old = cluster.shards
        cluster.observed.silence[NodeID(1)] = PlacementPlanner.targetTimeout
        cluster.plan()
        let carrier = try #require(cluster.state.carriers.first)
        #expect(cluster.counts == [2] && cluster.catalogue[carrier.name] == carrier)
        #expect(cluster.catalogue.nodes("s.1") == ["n2", "n3", "n4"])
        #expect(cluster.shards.allSatisfy { $0.shardID > old[1].shardID })
    }

    @Test func `a shard's rate ignores a burst, and survives a move`() {
        var shard = ShardedCluster(nodes: 3, shards: 2).shards[0]
        var meter = ShardLoadMeter()
        var counters = ShardCounters { ($0.shard, $0.group, $0.bytes) = (shard.shardID, shard.group, 7) }
        var time = Instant.zero
        func sample(calls: UInt64) -> Int? {
            counters.calls += calls
            time = time + .seconds(4)
            meter.record([NodeID(1): [counters], NodeID(2): [counters]], of: [shard], at: time)
            return meter.loads[shard.shardID]?.rate
        }
        #expect([0, 400, 400, 400].map(sample) == [0, 0, 0, 200])
        shard.residence.destination = GroupID(99)
        #expect([0, 0, 0].map(sample) == [200, 200, 200])
    }
}
