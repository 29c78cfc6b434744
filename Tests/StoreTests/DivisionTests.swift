import Primitives
import Testing

@testable import Store

/// A root group, and the one group of the namespace `s`.
private struct Cluster {
    var root: Catalogue = Catalogue(nodes: 3)
    var group: ShardGroup
    let id: GroupID

    init() throws {
        root.create("s")
        let entry: Namespace = try #require(root["s"])
        id = entry.group
        group = ShardGroup(entry)
        for number in 0..<40 { group.put("k\(number)") }
    }

    var entries: [Namespace] { root.store.keyspace.shards(of: "s") }

    mutating func begin(_ count: Int, depth: Int? = nil) -> NamespaceRejection? {
        root.run(DivideNamespace { ($0.name, $0.count, $0.depth) = ("s", count, depth) })
    }

    func agenda(seeing copy: Keyspace? = nil) -> DivisionAgenda {
        let catalogue: Keyspace = copy ?? root.store.keyspace
        return DivisionAgenda(
            of: id, with: group.state.shards, entries: catalogue.shards(of: "s"),
            division: catalogue.division(of: "s"), lastID: catalogue.lastGroupID,
            at: WallTime(milliseconds: 0))
    }

    /// Performs each step twice, as a leader may.
    mutating func performChanges() throws {
        for change in agenda().changes + agenda().changes { try group.run(change) }
    }

    mutating func finish() throws {
        for _ in 0..<3 {
            try performChanges()
            if let report = agenda().report { _ = root.run(report) }
        }
    }
}

@Suite struct DivisionTests {
    @Test func `a namespace is divided in place, and then again`() throws {
        var cluster: Cluster = try Cluster()
        #expect(cluster.begin(2) == nil && cluster.begin(2) == nil && cluster.begin(4) != nil)
        let outdated: Keyspace = cluster.root.store.keyspace
        try cluster.performChanges()
        #expect(cluster.group.put("late") == false && cluster.root.store.keyspace.isDividing("s"))
        try cluster.finish()
        #expect(cluster.entries.map(\.name) == ["s.0", "s.1"] && cluster.entries.allSatisfy(\.servesClients))
        #expect(cluster.root.store.keyspace.groups().map(\.name) == ["s@\(cluster.id)"])
        let stale: DivisionAgenda = cluster.agenda(seeing: outdated)
        #expect(stale.changes.isEmpty && cluster.entries.allSatisfy { stale.keeps($0.shardID) })
        #expect(!cluster.agenda().keeps(cluster.id))
        try cluster.group.run(ChangeShard(.drop, of: cluster.id, epoch: 0))
        #expect(cluster.group.state.countInGroup == 40)

        let second: ShardID = cluster.entries[1].shardID
        #expect(cluster.begin(3) != nil && cluster.begin(1) != nil && cluster.begin(6, depth: 1) != nil)
        #expect(cluster.begin(6) == nil)
        try cluster.finish()
        #expect(cluster.entries.count == 6 && cluster.group.put("late", to: second) == false)
        #expect(cluster.entries.allSatisfy { cluster.group[$0.shardID]?.revision == Revision(42) })
        for key in (0..<40).map({ "k\($0)" }) {
            let entry: Namespace = cluster.entries[cluster.entries[0].sharding.shard(of: Array(key.utf8))]
            #expect(cluster.group[entry.shardID]?.text(.only(Array(key.utf8))) == "\(key)=1")
            #expect(cluster.group.put(key, to: entry.shardID) == true)
        }
        let root: Keyspace = cluster.root.store.keyspace
        #expect(root.successors(of: second, in: "s").map(\.name) == ["s.1", "s.3", "s.5"])
        #expect(root.successors(of: cluster.id, in: "s").count == 6)
        #expect(
            root.lineage(of: cluster.entries).layouts.map(\.revisions)
                == [[41], [41, 41]].map { $0.map { Revision($0) } })
    }

    @Test func `children go to the nodes that were requested for their parent`() throws {
        var cluster: Cluster = try Cluster()
        _ = cluster.begin(2)
        try cluster.finish()
        #expect(
            cluster.root.run(PutNamespace { ($0.name, $0.isUpdate, $0.replicaCount) = ("s.1", true, 1) })
                == nil)
        let target: GroupID = try #require(cluster.entries[1].residence.target)
        #expect(cluster.begin(4) == nil)
        try cluster.finish()
        #expect(cluster.entries.map(\.residence.target) == [nil, target, nil, target])
    }

    @Test func `an obstacle changes nothing, even if it is gone when the step is repeated`() throws {
        var cluster: Cluster = try Cluster()
        cluster.group.apply(.act(GrantLease(LeaseSettings(id: "all", timeToLive: 10_000))))
        for key in (0..<9).map({ Array("t\($0)".utf8) }) {
            cluster.group.apply(
                .leasedPut(key: key, value: [], guard: nil, returnPrevious: false, lease: .existing("all")))
        }
        #expect(cluster.begin(4) == nil)
        let late: ChangeShard = try #require(cluster.agenda().changes.first)
        try cluster.finish()
        #expect(cluster.root.store.keyspace.division(of: "s")?.obstacle?.hasPrefix("the lease 'all'") == true)
        cluster.group.apply(.act(RevokeLease(id: "all")))
        #expect(try !cluster.group.run(late))
        #expect(cluster.entries.count == 1 && cluster.group.put("more") == true)
        #expect(cluster.begin(4) == nil)
        try cluster.finish()
        #expect(cluster.entries.count == 4)
    }

    @Test func `shards resume after a cancellation, also one that is paused late`() throws {
        var cluster: Cluster = try Cluster()
        _ = cluster.begin(2)
        try cluster.finish()
        let before: [Namespace] = cluster.entries
        _ = cluster.begin(4)
        let steps: [ChangeShard] = cluster.agenda().changes
        try cluster.group.run(steps[0])
        #expect(cluster.group.put("k", to: steps[0].shard) == false && cluster.agenda().report == nil)
        var report: ReportDivision = ReportDivision(
            try #require(cluster.root.store.keyspace.division(of: "s")))
        report.obstacle = "too slow"
        _ = cluster.root.run(report)
        try cluster.performChanges()
        #expect(try cluster.group.run(steps[1]) && !cluster.group.run(steps[0]))
        try cluster.finish()
        #expect(cluster.entries == before && cluster.group.state.shards.ownedCount == 2)
        #expect(before.allSatisfy { cluster.group.phase(of: $0.shardID) == .active })
    }
}
