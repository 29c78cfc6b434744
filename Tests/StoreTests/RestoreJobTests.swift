import Primitives
import Testing

@testable import Store

@Suite struct RestoreJobTests {
    private var catalogue = Catalogue(nodes: 5)

    init() {
        catalogue.create("orders", on: ["n3", "n4", "n5"])
    }

    private var keyspace: Keyspace { catalogue.store.keyspace }
    private func job(_ name: String = "orders") throws -> RestoreJob {
        try #require(keyspace.restoreJob(of: name))
    }

    private func action(_ target: String, from source: String? = nil, shards: Int = 1, bytes: Int = 0)
        -> BeginRestore
    {
        var settings = Namespace()
        settings.sharding.count = shards
        let stores = (0..<shards).map {
            (settings.sharding.name(ofShard: $0, in: source ?? target), ClusterID.zero, bytes)
        }
        return BeginRestore {
            $0.job = RestoreJob(restoring: target, from: stores, settings: settings)
            $0.isConfirmed = true
        }
    }

    private mutating func load(_ name: String = "orders") throws {
        for shard in try job(name).shards {
            var loaded = AdvanceRestore(try job(name), .loaded)
            loaded.group = shard.entry.group
            #expect(catalogue.run(loaded) == nil)
        }
    }

    @discardableResult private mutating func install(_ name: String = "orders", unreachable: [UInt64] = [])
        throws
        -> NamespaceRejection?
    {
        var install = AdvanceRestore(try job(name), .install)
        install.unreachable = unreachable.map { NodeID($0) }
        return catalogue.run(install)
    }

    private mutating func recover(on node: String) throws {
        let live = try #require(catalogue["orders"])
        var begin = action("orders")
        begin.job.source = .replica
        let replica = try #require(live.replicas.first { $0.nodeName == node })
        begin.job.shards[0].lostGroup = live.group
        begin.job.shards[0].survivors = [RestoreJob.Survivor { $0.replica = replica }]
        #expect(catalogue.run(begin) == nil)
    }

    /// Reports one long lock for the first awaited group, and none for the others.
    private mutating func reportLocks() -> LockDelay {
        var live = LockFixture()
        live.lock(AcquireLock(LockRequest(LockID(.lock, "x"), timeToLive: 3_600_000)))
        let delay = LockDelay(after: live.keyspace)
        for (index, record) in keyspace.deletedLocks().enumerated() {
            for node in record.awaitedNodes {
                let report = ReportDeletedLocks(
                    index == 0 ? delay : LockDelay(), hasData: true, for: record, from: node)
                #expect(catalogue.run(report) == nil)
            }
        }
        return delay
    }

    private mutating func inheritLocks() throws -> NamespaceRejection? {
        let group = try #require(keyspace.namespaces().map(\.group).max())
        return catalogue.run(InheritLocks(namespace: "orders", group: group))
    }

    private mutating func restore(shards: Int) throws {
        #expect(catalogue.run(action("orders", shards: shards)) == nil)
        try load()
        #expect(try install() == nil)
        #expect(keyspace.namespaces().map(\.restored.awaitsLocks) == Array(repeating: true, count: shards))
    }

    @Test(arguments: [false, true])
    func `each shard inherits the locks of a deleted or replaced layout`(isDeleted: Bool) throws {
        var test = self
        if isDeleted { #expect(test.catalogue.run(DeleteNamespace { $0.name = "orders" }) == nil) }
        try test.restore(shards: 2)
        #expect(test.keyspace.deletedLocks().map(\.awaitedNodes) == [[3, 4, 5].map { NodeID($0) }])
        let delay = test.reportLocks()
        // The second restore replaces groups that have never started, and do not report.
        for _ in 0..<2 {
            #expect(try test.inheritLocks() == nil)
            #expect(try test.job().warnings.map { $0.contains("are delayed") } == [true])
            #expect(test.keyspace.namespaces().allSatisfy { !$0.restored.awaitsLocks })
            #expect(test.keyspace.namespaces().map(\.restored.lockDelay) == [delay, delay])
            #expect(test.keyspace.deletedLocks().isEmpty && test.keyspace.coordination.timerCount == 0)
            try test.restore(shards: 2)
        }
    }

    @Test(arguments: [false, true])
    mutating func `counters rise from restore to restore, also after a backup from the future`(isSeeded: Bool)
        throws
    {
        var now: Int64 = 1_800_000_000_000
        var starts: [Int64] = []
        for lead in [nil, 30_000, nil, nil] as [Int64?] {
            now += 5_000
            _ = catalogue.store.apply(.act(action("orders")), at: now)
            var loaded = AdvanceRestore(try job(), .loaded)
            loaded.group = try job().shards[0].entry.group
            if isSeeded { loaded.contents.time = WallTime(milliseconds: now + (lead ?? -1_000)) }
            loaded.contents.revision =
                isSeeded ? Revision(7) : Revision(lead.flatMap { Keyspace.counterValue(at: now + $0) } ?? 7)
            #expect(try catalogue.run(loaded) == nil && install() == nil)
            starts.append(try #require(catalogue["orders"]?.restored.countersFrom).milliseconds)
            #expect(starts.last ?? 0 >= now + (lead ?? 0))
        }
        #expect(catalogue.run(DeleteNamespace { $0.name = "orders" }) == nil)
        catalogue.finishDeletions()
        #expect(catalogue.run(PutNamespace { $0.name = "orders" }) == nil)
        starts.append(try #require(catalogue["orders"]?.restored.countersFrom).milliseconds)
        #expect(
            starts[0] == now - 15_000 && zip(starts, starts.dropFirst()).allSatisfy { $0 + 1_000_000 <= $1 })
    }

    @Test(arguments: [[true], [true, false], [true, true]])
    func `without a majority with data, a restore warns and accepts late reports`(haveData: [Bool]) throws {
        var test = self
        try test.restore(shards: 1)
        // Repeating the command must not hide the missing reports.
        try test.restore(shards: 1)
        let record = try #require(test.keyspace.deletedLocks().first)
        for (node, hasData) in zip(record.awaitedNodes, haveData) {
            _ = test.catalogue.run(ReportDeletedLocks(LockDelay(), hasData: hasData, for: record, from: node))
        }
        #expect(try test.inheritLocks() == nil)
        let hasMajority = haveData == [true, true]
        #expect(try test.job().warnings.isEmpty == hasMajority)
        test.catalogue.settle("orders")
        // Nor may a later restore, whose own predecessor reports in full.
        try test.restore(shards: 1)
        let later = try #require(test.keyspace.deletedLocks().last)
        for node in later.awaitedNodes {
            _ = test.catalogue.run(ReportDeletedLocks(LockDelay(), hasData: true, for: later, from: node))
        }
        #expect(try test.inheritLocks() == nil)
        #expect(try test.job().warnings.isEmpty == hasMajority)
        test.catalogue.settle("orders")
        _ = test.reportLocks()
        #expect(test.catalogue["orders"]?.isSettled == hasMajority)
        #expect((test.catalogue["orders"]?.restored.lockDelay == LockDelay()) == hasMajority)
        #expect(test.keyspace.deletedLocks().isEmpty)
    }

    @Test mutating func `with the same layout, a shard inherits only its own locks`() throws {
        // Below level 5, the first restore leaves no locks to inherit.
        catalogue = Catalogue(nodes: 5, level: FormatLevel(4))
        catalogue.create("orders", on: ["n3", "n4", "n5"])
        #expect(catalogue.run(action("orders", shards: 2)) == nil)
        try load()
        try install()
        let first = try #require(catalogue["orders.0"]?.restored)
        #expect(keyspace.deletedLocks().isEmpty && !first.awaitsLocks && first.lockDelay == LockDelay())
        _ = catalogue.store.apply(.coordinate(.agree(.newest)))
        try restore(shards: 2)
        let delay = reportLocks()
        #expect(try inheritLocks() == nil)
        #expect(keyspace.namespaces().map(\.restored.lockDelay) == [delay, LockDelay()])
    }

    @Test mutating func `deleted locks await each group of their name, and expire`() throws {
        #expect(catalogue.run(DeleteNamespace { $0.name = "orders" }) == nil)
        let first = try #require(keyspace.deletedLocks().first)
        for node in [NodeID(3), NodeID(4)] {
            #expect(
                catalogue.run(ReportDeletedLocks(LockDelay(), hasData: true, for: first, from: node)) == nil)
        }
        catalogue.create("orders", on: ["n1", "n2", "n3"])
        #expect(catalogue["orders"] != nil && catalogue.run(DeleteNamespace { $0.name = "orders" }) == nil)
        #expect(keyspace.deletedLocks().map(\.awaitedNodes.count) == [1, 3])
        _ = reportLocks()
        var durations: [Int64] = []
        keyspace.coordination.forEachTimer { _, duration, _ in durations.append(duration) }
        #expect(durations.sorted() == [1_000, 3_601_000])
        var root = LockFixture()
        root.keyspace = keyspace
        while root.keyspace.coordination.timerCount > 0, durations.popLast() != nil {
            root.fire { if case .deletedLocks = $0 { true } else { false } }
        }
        #expect(root.keyspace.deletedLocks().isEmpty)
    }

    @Test mutating func `deleted locks wait a day for a node that is down`() {
        var store = TimedStore()
        store.keyspace = keyspace
        _ = store.keyspace.takeNotifications()
        store.apply(.act(DeleteNamespace { $0.name = "orders" }))
        store.advance(86_399_999)
        #expect(store.keyspace.deletedLocks().count == 1)
        store.advance(1)
        #expect(store.keyspace.deletedLocks().isEmpty)
    }

    @Test mutating func `a live namespace is replaced only after a confirmation and when all seeds exist`()
        throws
    {
        let live = catalogue["orders"]
        var begin = action("orders", shards: 2)
        begin.isConfirmed = false
        #expect(catalogue.run(begin) == .needsConfirmation("orders"))
        #expect(catalogue.run(action("orders", shards: 2)) == nil)
        #expect(try install() != nil)
        try load()
        #expect(catalogue["orders"] == live)
        #expect(try install() == nil)
        #expect(keyspace.namespaces().map(\.name) == ["orders.0", "orders.1"])
    }

    @Test mutating func `a restored group serves only with all replicas, on the nodes of the old one`() throws
    {
        _ = catalogue.run(action("orders"))
        try load()
        try install()
        #expect(catalogue.nodes("orders") == ["n3", "n4", "n5"])
        #expect(catalogue["orders"]?.voters.count == 1)
        #expect(catalogue["orders"]?.servesClients == false)
        catalogue.settle("orders")
        #expect(catalogue["orders"]?.servesClients == true)
        #expect(catalogue["orders"]?.isPinned == true)
        #expect(try job().state == .done)
    }

    @Test mutating func `a restore onto other nodes ends the pin, and says so`() throws {
        try recover(on: "n3")
        try load()
        try install(unreachable: [4, 5])
        #expect(catalogue.nodes("orders") == ["n1", "n2", "n3"] && catalogue["orders"]?.isPinned == false)
        #expect(try job().warnings.count { $0.contains("no longer pinned") } == 1)
    }

    @Test mutating func `a deleted namespace may serve until a majority has closed or was removed`() throws {
        #expect(catalogue.run(DeleteNamespace { $0.name = "orders" }) == nil)
        let record = try #require(keyspace.deletedLocks().first)
        _ = catalogue.run(ReportDeletedLocks(LockDelay(), hasData: false, for: record, from: NodeID(3)))
        #expect(keyspace.nodesServing(deleted: "orders") == ["n4", "n5"])
        #expect(catalogue.remove("n4") == nil && keyspace.nodesServing(deleted: "orders").isEmpty)
    }

    @Test mutating func `the reports of a replaced or cancelled job change nothing`() throws {
        _ = catalogue.run(action("orders"))
        try load()
        let stale = AdvanceRestore(try job(), .install)
        _ = catalogue.run(action("orders"))
        try load()
        _ = catalogue.run(stale)
        #expect(try job().state == .loading)
        let late = AdvanceRestore(try job(), .install)
        #expect(catalogue.run(CancelRestore { $0.name = "orders" }) == nil)
        _ = catalogue.run(late)
        #expect(try job().state == .cancelled)
        #expect(catalogue["orders"]?.isRestoring == false)
    }

    @Test mutating func `a namespace that was created meanwhile is not replaced`() throws {
        _ = catalogue.run(action("copy", from: "orders"))
        try load("copy")
        catalogue.create("copy")
        #expect(try install("copy") != nil)
        #expect(catalogue["copy"]?.servesClients == true)
    }

    @Test mutating func `deleting a namespace ends its restore`() {
        _ = catalogue.run(action("orders"))
        _ = catalogue.run(DeleteNamespace { $0.name = "orders" })
        #expect(keyspace.restoreJobs.isEmpty)
    }

    @Test mutating func `one shard is replaced alone`() throws {
        _ = catalogue.run(
            PutNamespace {
                $0.name = "carts"
                $0.sharding = Sharding { $0.count = 3 }
            })
        let others = [catalogue["carts.0"], catalogue["carts.2"]]
        #expect(catalogue.run(action("carts.7")) == .notFound("carts.7"))
        #expect(catalogue.run(action("carts.1")) == nil)
        try load("carts")
        try install("carts")
        #expect([catalogue["carts.0"], catalogue["carts.2"]] == others)
        #expect(catalogue["carts.1"]?.isRestoring == true)
        #expect(catalogue["carts.1"]?.sharding.count == 3)
    }

    @Test mutating func `a backup that does not fit is rejected before anything is loaded`() {
        for node: UInt64 in 1...5 {
            var report = ReportCapacity()
            report.base.node = NodeID(node)
            report.base.report.memoryLimit = 1 << 30
            report.capacity.maxMemory = 800 << 20
            report.capacity.diskFree = 100 << 30
            report.capacity.maxReplicas = 100
            _ = catalogue.run(report)
        }
        #expect(catalogue.run(action("big", bytes: 900 << 20)) == .noCapacity("big", node: "n1", .memory))
        #expect(keyspace.restoreJobs.isEmpty)
        #expect(catalogue.run(action("big", bytes: 700 << 20)) == nil)
    }

    @Test mutating func `after a recovery the dead members can be removed one by one`() throws {
        #expect(catalogue.remove("n4", unreachable: [1, 2, 4, 5]) != nil)
        try recover(on: "n3")
        #expect(try job().suspends(try #require(catalogue["orders"]).group))
        try load()
        try install(unreachable: [1, 2, 4, 5])
        catalogue.settle("orders")
        for node in ["n4", "n5"] { #expect(catalogue.remove(node, unreachable: [1, 2, 4, 5]) == nil) }
        #expect(catalogue.nodes("orders") == ["n3"])
    }

    @Test mutating func `a node that dies while the data is copied does not block the job`() throws {
        _ = catalogue.run(action("orders"))
        try load()
        try install()
        var skip = AdvanceRestore(try job(), .skipUnreachable)
        skip.unreachable = [NodeID(3), NodeID(5)]
        _ = catalogue.run(skip)
        #expect(catalogue.nodes("orders") == ["n3", "n4"])
    }

    @Test mutating func `finished jobs make room for new ones`() throws {
        for number in 0..<Limits.restoreJobs { #expect(catalogue.run(action("ns\(number)")) == nil) }
        #expect(catalogue.run(action("more")) != nil)
        _ = catalogue.run(CancelRestore { $0.name = "ns7" })
        #expect(catalogue.run(action("more")) == nil)
        #expect(keyspace.restoreJobs.count == Limits.restoreJobs)
    }

    @Test mutating func `a restore needs the administration of its source and of its target`() {
        func admin(_ resources: String...) -> [Grant] {
            resources.compactMap { Grant(PermissionSet([.admin]), to: $0) }
        }
        _ = catalogue.store.apply(.act(SetAccessEnabled { $0.isEnabled = true }), by: "root")
        catalogue.store.add("tenant", admin("mine/*"))
        catalogue.store.add("operator", admin("cluster", "mine/*"))
        #expect(catalogue.store.apply(.act(action("mine")), by: "tenant").isDenied)
        #expect(catalogue.store.apply(.act(action("mine", from: "orders")), by: "operator").isDenied)
        #expect(catalogue.store.apply(.act(action("orders", from: "mine")), by: "operator").isDenied)
        #expect(keyspace.restoreJobs.isEmpty)
        #expect(catalogue.store.apply(.act(action("mine")), by: "operator").output(RestoreJob.self) != nil)
        #expect(catalogue.store.apply(.act(action("mine", from: "orders")), by: "root").denial == nil)
        #expect(catalogue.store.apply(.act(CancelRestore { $0.name = "orders" }), by: "operator").isDenied)
    }

    @Test mutating func `a copy of the root store keeps neither users nor the catalogue`() {
        _ = catalogue.run(action("orders"))
        var copy = keyspace
        copy.becomeRestoredNamespace()
        #expect(copy.access.users.isEmpty && copy.access.tokens.count == 0)
        #expect(copy.namespaces().isEmpty && copy.restoreJobs.isEmpty)
        #expect(copy.history.isPendingRestore)
    }

    @Test func `a shard's backup is not accepted as another shard or as a whole namespace`() {
        var group = GuardedStore(isEnabled: false)
        var entry = Namespace()
        entry.name = "carts.1"
        entry.version = 1
        _ = group.apply(.act(SetReplicas(entry, at: WallTime(milliseconds: 0)) { _ in "" }))
        let shards = action("carts", shards: 2).job.shards
        #expect(group.keyspace.mismatch(with: shards[1]) == nil)
        #expect(group.keyspace.mismatch(with: shards[0]) != nil)
        #expect(group.keyspace.mismatch(with: action("carts").job.shards[0]) != nil)
        #expect(group.keyspace.mismatch(with: action("probe", from: "carts.1").job.shards[0]) == nil)

        // A backup from before a division may have no keys, but the queues of other shards.
        for name in ["a", "b", "c", "d", "e", "f"] {
            var state: Keyspace = group.keyspace
            _ = state.coordination.createQueue(name, QueueSettings(), at: state.lastTime)
            let belongs: Bool = shards[1].entry.sharding.shard(of: Array(name.utf8)) == 1
            #expect((state.mismatch(with: shards[1]) == nil) == belongs)
        }
    }
}
