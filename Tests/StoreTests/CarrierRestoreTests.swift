import Primitives
import Testing

@testable import Store

/// The namespace `carts` has the shards 10 and 11 in the carrier 20, and the shard 12 in the carrier 21.
@Suite struct CarrierRestoreTests {
    private var catalogue = Catalogue(nodes: 6)
    private var keyspace: Keyspace { catalogue.store.keyspace }

    init() { addNamespace() }

    private mutating func addNamespace(isReady: Bool = true) {
        var state = keyspace
        let offset: UInt64 = isReady ? 0 : 100
        for (index, id) in [20 + offset, 21 + offset].enumerated() {
            var carrier = Namespace()
            carrier.group = GroupID(id)
            carrier.name = Namespace.carrierName(carrier.group, of: "carts")
            carrier.replicaCount = 3
            carrier.sharding.count = 3
            carrier.reset(to: Array(state.memberList.active[(3 * index)..<(3 * index + 3)]))
            carrier.isReady = isReady
            carrier.restored.awaitsLocks = !isReady
            for replica in carrier.replicas.indices { carrier.replicas[replica].isVoter = isReady }
            state.set(carrier)
        }
        for index in 0..<3 {
            var shard = Namespace()
            shard.name = "carts.\(index)"
            shard.sharding.count = 3
            shard.group = GroupID(20 + offset + UInt64(index / 2))
            shard.residence.shard = ShardID(10 + offset + UInt64(index))
            state.set(shard)
        }
        state.coordination.set(RowKey(.lastGroup), GroupID(21 + offset))
        catalogue.store.keyspace = state
    }

    private mutating func moveFirstShard() {
        let move = MoveShard { ($0.name, $0.shard, $0.destination) = ("carts.0", ShardID(10), GroupID(21)) }
        #expect(catalogue.run(move) == nil)
    }

    private mutating func restore(
        _ target: String, shards: Int, whileLoading: (inout Self) -> Void = { _ in }
    )
        throws
    {
        var settings = Namespace()
        settings.sharding.count = shards
        let stores = (0..<shards).map { (settings.sharding.name(ofShard: $0, in: target), ClusterID.zero, 0) }
        let begin = BeginRestore {
            $0.job = RestoreJob(restoring: target, from: stores, settings: settings)
            $0.isConfirmed = true
        }
        #expect(catalogue.run(begin) == nil)
        whileLoading(&self)
        let job = try #require(keyspace.restoreJob(of: "carts"))
        for shard in job.shards {
            var loaded = AdvanceRestore(job, .loaded)
            loaded.group = shard.entry.group
            #expect(catalogue.run(loaded) == nil)
        }
        #expect(catalogue.run(AdvanceRestore(job, .install)) == nil)
    }

    private var awaited: Set<String> { Set(keyspace.deletedLocks().map { "\($0.name) in \($0.group)" }) }

    private func longLock() -> LockDelay {
        var live = LockFixture()
        live.lock(AcquireLock(LockRequest(LockID(.lock, "x"), timeToLive: 3_600_000)))
        return LockDelay(after: live.keyspace)
    }

    @Test mutating func `a deletion waits for both sides of a move`() {
        moveFirstShard()
        #expect(catalogue.run(DeleteNamespace { $0.name = "carts" }) == nil)
        #expect(keyspace.groups().isEmpty)
        #expect(awaited == ["carts.0 in 20", "carts.0 in 21", "carts.1 in 20", "carts.2 in 21"])
        for record in keyspace.deletedLocks() where record.name != "carts.0" || record.group == GroupID(20) {
            for node in record.awaitedNodes {
                _ = catalogue.run(ReportDeletedLocks(LockDelay(), hasData: true, for: record, from: node))
            }
        }
        #expect(keyspace.nodesServing(deleted: "carts") == ["n4", "n5", "n6"])
    }

    @Test mutating func `a new carrier inherits the locks of its own shards`() {
        let delay = longLock()
        #expect(catalogue.run(DeleteNamespace { $0.name = "carts" }) == nil)
        for record in keyspace.deletedLocks() {
            for node in record.awaitedNodes {
                let locks = record.name == "carts.1" ? delay : LockDelay()
                _ = catalogue.run(ReportDeletedLocks(locks, hasData: true, for: record, from: node))
            }
        }
        addNamespace(isReady: false)
        #expect(catalogue.run(InheritLocks(namespace: "carts", group: GroupID(121))) == nil)
        #expect(keyspace.carriers.map(\.restored.lockDelay.longest) == [delay.longest, 0])
        #expect(keyspace.carriers.map(\.restored.awaitsLocks) == [false, false])
        #expect(keyspace.deletedLocks().isEmpty)
    }

    @Test mutating func `a whole restore replaces the carriers, although a shard has moved meanwhile`() throws
    {
        moveFirstShard()
        try restore("carts", shards: 3) { test in
            _ = test.catalogue["carts.0"].map { test.catalogue.run(EndShardMove(of: $0, hasArrived: true)) }
        }
        #expect(keyspace.groups().map(\.group.rawValue) == [22, 23, 24])
        #expect(awaited == ["carts.0 in 21", "carts.1 in 20", "carts.2 in 21"])
        #expect(keyspace.restoreJob(of: "carts")?.keepsFiles(of: GroupID(20)) == true)
    }

    @Test mutating func `both carriers of a moving shard fence it, and keep it for its restore`() throws {
        let delay = longLock()
        moveFirstShard()
        try restore("carts.0", shards: 1)
        #expect(keyspace.carriers.count == 2 && awaited == ["carts.0 in 20", "carts.0 in 21"])
        for record in keyspace.deletedLocks() {
            #expect(record.awaitsFence && !record.isComplete)
            #expect(catalogue.run(ReportDeletedLocks(delay, ofFenced: record)) == nil)
        }
        #expect(catalogue.run(InheritLocks(namespace: "carts", group: GroupID(22))) == nil)
        #expect(catalogue["carts.0"]?.restored.lockDelay == delay && keyspace.deletedLocks().isEmpty)
        #expect(keyspace.replacedShards(keptBy: keyspace.carriers[0]) == [ShardID(10)])
        catalogue.settle("carts.0")
        #expect(keyspace.replacedShards(keptBy: keyspace.carriers[0]).isEmpty)
    }

    @Test mutating func `a restored shard is packed before all locks are reported, and gets them later`()
        throws
    {
        let delay = longLock()
        try restore("carts.2", shards: 1)
        #expect(catalogue.run(InheritLocks(namespace: "carts", group: GroupID(22))) == nil)
        for _ in 0..<2 { catalogue.settle("carts.2") }
        let record = try #require(keyspace.deletedLocks().first)
        var planner = ShardPlanner(
            keyspace, groups: keyspace.groups(), shards: keyspace.shards(of: "carts"),
            observed: ShardObservations())
        #expect(record.isInherited && !planner.plan().isEmpty)

        let move = MoveShard { ($0.name, $0.shard, $0.destination) = ("carts.2", ShardID(22), GroupID(20)) }
        #expect(catalogue.run(move) == nil)
        _ = catalogue.run(ReportDeletedLocks(delay, hasData: true, for: record, from: record.awaitedNodes[0]))
        catalogue.settle("carts.2")
        let moving = try #require(catalogue["carts.2"])
        #expect(catalogue.run(EndShardMove(of: moving, hasArrived: true)) == nil)
        #expect(catalogue["carts.2"]?.restored.lockDelay.longest == delay.longest)
    }

    @Test mutating func `a carrier leaves with its last shard`() throws {
        try restore("carts.2", shards: 1)
        #expect(keyspace.carriers.map(\.group) == [GroupID(20)])
    }

    @Test mutating func `a restored site has one group for each shard, under its ID`() {
        moveFirstShard()
        var state = keyspace
        let nodes = state.memberList.active.map {
            SitePlacer.Node($0, zone: "", maxBytes: .max, preferredBytes: .max)
        }
        SitePlacer(nodes: nodes, sizes: [:]).place(in: &state)
        #expect(state.groups().map(\.group.rawValue) == [10, 11, 12])
        #expect(state.groups().allSatisfy { $0.residence == Residence() && $0.voters.count == 3 })
    }

    @Test func `no step of a move brings a fenced shard back`() {
        var group = Keyspace()
        group.setHistory(HistoryStamp(origin: nil, id: HistoryID(7), since: .zero))
        group.setMembers(keyspace.memberList)
        let (present, absent) = (ShardID(10), ShardID(11))
        _ = group.perform(ChangeShard(.create, of: present, epoch: 0))
        for shard in [present, absent] {
            _ = group.perform(ChangeShard(.fence, of: shard, epoch: 0))
            _ = group.perform(ChangeShard(.begin, of: shard, epoch: 5))
        }
        #expect(group.shards.all.map(\.record.phase) == [.sealed, .gone])
        #expect(group.shards[present]?.keyspace.historyID != nil)
    }
}
