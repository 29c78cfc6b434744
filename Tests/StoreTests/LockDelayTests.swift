import Primitives
import Testing

@testable import Store

private let lockKey = Array("k".utf8)

private func delayedKey(_ scope: RestoreDelay.Scope, _ milliseconds: Int64) -> Rejection {
    let delay = RestoreDelay { ($0.scope, $0.milliseconds) = (scope, milliseconds) }
    return .coordination(.lock(.delayedKey(lockKey, delay)))
}

extension LockFixture {
    /// Restores this state, in place of `live` if there is one.
    fileprivate mutating func restore(over live: LockFixture? = nil) {
        keyspace.becomeRestoredNamespace()
        apply(.act(IdentifyHistory { $0.id = HistoryID(7) }))
        if let live { apply(.act(DelayLocks { $0.delay = LockDelay(after: live.keyspace) })) }
    }

    fileprivate var delays: [Int64] {
        var durations: [Int64] = []
        keyspace.coordination.forEach(RowKey(.timer)) { _, value in
            let timer: TimerRow = Coordination.decode(value)
            if case .restoreDelay = timer.target { durations.append(timer.duration) }
            return true
        }
        return durations
    }

    fileprivate mutating func endDelays() { fire { if case .restoreDelay = $0 { true } else { false } } }

    fileprivate mutating func lockWithEtcd(_ name: String, lease number: Int64, ttl: Int64 = 5_000) -> Bool {
        let lease = LeaseNumber.id(of: number)
        let key = Array("\(name)/\(number)".utf8)
        apply(.act(GrantLease(LeaseSettings(id: lease, timeToLive: ttl))))
        let transaction = RangeTransaction(
            if: [.init(.only(key), .equal, .createRevision(0))],
            then: [.put(.init(key: key, value: [], lease: .existing(lease)))])
        return apply(.act(ApplyRangeTransaction(transaction))).output(RangeTransactionResult.self) != nil
    }

    /// The rejections of a conditional put, and of the same in a nested transaction.
    fileprivate func lockWithKey(_ lease: LeaseChoice) -> [Rejection?] {
        let nested = Transaction(
            conditions: [.version(key: lockKey, .equal, 0)],
            then: [.leasedPut(key: lockKey, value: [], returnPrevious: false, lease: lease)])
        let operations: [Store.Operation] = [
            .leasedPut(key: lockKey, value: [], guard: .absent, returnPrevious: false, lease: lease),
            .transaction(Transaction(then: [.transaction(nested)])),
        ]
        return operations.map { operation in
            var copy = self
            return if case .rejected(let rejection) = copy.apply(operation) { rejection } else { nil }
        }
    }

    fileprivate mutating func lockWithConsul(session: String) -> KeyOperation.Failure? {
        apply(.act(CreateSession { $0.session.id = session }))
        var step = KeyOperation(.lock, [1])
        step.session = session
        return apply(.act(ApplyKeyOperations { $0.operations = [step] })).output(KeyOperationResults.self)?
            .failures.first?.reason
    }
}

@Suite struct LockDelayTests {
    private var scene = LockFixture()

    @Test mutating func `a namespace with a reused name delays only what was held at the deletion`() {
        var deleted = LockFixture()
        let join = JoinGroup { ($0.group, $0.worker) = ("g", "w") }
        let group = PutGroup { ($0.group, $0.partitions) = ("g", 1) }
        #expect(deleted.lock("old") == "has it" && deleted.lockWithEtcd("e", lease: 1))
        deleted.apply(.act(group))
        deleted.apply(.act(join))
        scene.keyspace.advanceCounters(byClock: 1_800_000_000_000, entropy: 1)
        scene.keyspace.start(LockDelay(afterClosing: deleted.keyspace).narrowedToHolders())
        scene.apply(.act(group))
        scene.apply(.act(join))
        #expect(scene.lock("new") != "has it" && !scene.lockWithEtcd("e", lease: 2))
        #expect(scene.keyspace.assignment(of: "w", in: "g")?.partitions == [])
        #expect(scene.lock("new", .write, "y") == "has it" && scene.lockWithEtcd("f", lease: 3))
        scene.endDelays()
        #expect(scene.lock("new") == "has it" && scene.lockWithEtcd("e", lease: 4))
        #expect(scene.keyspace.assignment(of: "w", in: "g")?.partitions.count == 1)
    }

    @Test(arguments: [0, 300]) func `tasks and partitions wait for the earlier namespace's workers`(
        locks: Int
    ) {
        var (old, new) = (TimedStore(), TimedStore())
        for number in 0..<locks {
            _ = old.apply(.act(AcquireLock(LockRequest(LockID(.lock, "\(number)"), timeToLive: 100_000))))
        }
        old.make("g", 1)
        old.join("g", "a")
        _ = old.add()
        #expect(old.claim().count == 1)
        var delay = DelayLocks()
        delay.delay = LockDelay(afterClosing: old.keyspace).narrowedToHolders()
        _ = new.apply(.act(delay))
        new.make("g", 1)
        new.join("g", "b", for: 600_000)
        _ = new.add()
        new.advance(20_000)
        #expect(new.claim().isEmpty && new.owners("g") == "->b")
        new.advance(100_000)
        #expect(new.claim().count == 1 && new.owners("g") == "b")
    }

    @Test mutating func `a closed namespace reports its other keys, and the delay of its own restore`() {
        scene.apply(.act(GrantLease(LeaseSettings(id: "many", timeToLive: 60_000))))
        for key in [lockKey, [1], [2]] {
            scene.apply(
                .leasedPut(key: key, value: [], guard: nil, returnPrevious: false, lease: .existing("many")))
        }
        var restored = LockFixture()
        restored.restore(over: scene)
        for closed in [scene, restored] {
            var new = LockFixture()
            new.keyspace.advanceCounters(byClock: 1_800_000_000_000, entropy: 1)
            new.keyspace.start(LockDelay(afterClosing: closed.keyspace).narrowedToHolders())
            #expect(new.keyspace.restoreDelay(ofKey: lockKey, lease: "") != nil)
        }
    }

    @Test mutating func `a store that has never had a lease grants locks at once`() {
        scene.restore(over: scene)
        #expect(scene.lock("a") == "has it")
    }

    @Test(arguments: [FormatLevel(4), .newest])
    func `earlier leases and locks stay, but can only expire`(level: FormatLevel) {
        var scene = LockFixture(level: level)
        scene.grantLease("old")
        #expect(scene.lock("a") == "has it")
        scene.restore()
        #expect(scene.delays == [31_000])
        scene.endDelays()
        #expect(scene.text() == "a | ")
        #expect(scene.lock(RenewLock(LockID(.lock, "x"), token: scene.token())) == "not the holder")
        #expect(
            scene.apply(.act(RenewLease(id: "old", timeToLive: nil)))
                == .rejected(.coordination(.leaseNotFound("old"))))
        #expect(scene.lock("b", lease: "old", "y") == #"leaseNotFound("old")"#)
        scene.grantLease("new")
        #expect(scene.apply(.act(RenewLease(id: "new", timeToLive: nil))).output(LeaseOutcome.self) != nil)
    }

    @Test mutating func `no API grants a lock until a lease that the backup lacks has expired`() {
        var live = scene
        live.grantLease("later")
        scene.restore(over: live)
        #expect(scene.delays == [6_000])
        #expect(scene.lock("a", wait: 60_000) == "waits at 1")
        #expect(scene.campaign("b", wait: 0) == "held by nobody, place 1")
        #expect(scene.lockWithEtcd("job", lease: 1) == false)
        #expect(scene.lockWithConsul(session: "s") == .lockDelay)
        scene.endDelays()
        #expect(scene.takeNotifications() == "a has it")
        #expect(scene.lockWithEtcd("job", lease: 1) == true)
        #expect(scene.lockWithConsul(session: "s") == nil)
    }

    @Test(arguments: [LeaseChoice.existing("new"), .dedicated(milliseconds: 1_000)])
    mutating func `a conditional put with a lease waits, but a plain one does not`(lease: LeaseChoice) {
        scene.grantLease("old")
        scene.restore()
        scene.grantLease("new")
        let delayed = delayedKey(.allLocks, 6_000)
        #expect(scene.lockWithKey(lease) == [delayed, delayed])
        scene.apply(.leasedPut(key: [3], value: [], guard: nil, returnPrevious: false, lease: lease))
        #expect(scene.keyspace.count == 1)
        scene.endDelays()
        #expect(scene.lockWithKey(lease) == [nil, nil])
        let lost = Rejection.coordination(.leaseNotFound("old"))
        #expect(scene.lockWithKey(.existing("old")) == [lost, lost])
    }

    @Test(arguments: [(Precondition?.none, [Int64]()), (.absent, [8_000])])
    func `only a conditional put's time to live counts`(condition: Precondition?, delays: [Int64]) throws {
        var scene = scene
        let lease = LeaseChoice.dedicated(milliseconds: 7_000)
        scene.apply(
            .leasedPut(key: lockKey, value: [], guard: condition, returnPrevious: false, lease: lease))
        scene.restore()
        #expect(scene.delays == delays)
        let id = try #require(scene.keyspace.leases(limit: 1).first).id
        let renewal = scene.apply(.act(RenewLease(id: id, timeToLive: nil)))
        #expect((renewal.output(LeaseOutcome.self) == nil) == (condition != nil))
    }

    @Test mutating func `a conditional put with a long time to live delays only its key`() {
        var live = scene
        let lease = LeaseChoice.dedicated(milliseconds: 600_000)
        live.apply(.leasedPut(key: lockKey, value: [], guard: .absent, returnPrevious: false, lease: lease))
        scene.restore(over: live)
        #expect(scene.delays == [601_000])
        #expect(scene.lock("a") == "has it")
        let delayed = delayedKey(.thisLock, 601_000)
        #expect(scene.lockWithKey(lease) == [delayed, delayed])
        #expect(Outcome.rejected(delayed).isProvisional)
        scene.apply(.act(BreakLock(LockID(.lock, "k"))))
        #expect(scene.lockWithKey(lease) == [delayed, delayed])
        scene.apply(.transaction(Transaction(then: [.delete(key: lockKey, returnPrevious: false)])))
        #expect(scene.lockWithKey(lease) == [nil, nil])
    }

    @Test mutating func `a key that is refreshed stays a lock, which no conditional deletion releases`() {
        let lease = LeaseChoice.dedicated(milliseconds: 600_000)
        scene.apply(.leasedPut(key: lockKey, value: [], guard: .absent, returnPrevious: false, lease: lease))
        var live = scene
        live.apply(.leasedPut(key: lockKey, value: [], guard: nil, returnPrevious: false, lease: lease))
        scene.restore(over: live)
        let stale = Transaction(
            conditions: [.version(key: lockKey, .equal, 1)],
            then: [.delete(key: lockKey, returnPrevious: false)])
        scene.apply(.transaction(stale))
        scene.apply(.act(ApplyKeyOperations([KeyOperation(.deleteCAS, lockKey)])))
        #expect(scene.keyspace.count == 0 && scene.delays == [601_000])
        scene.apply(.act(ApplyKeyOperations([KeyOperation(.delete, lockKey)])))
        #expect(scene.delays.isEmpty)
    }

    @Test(arguments: [("job/2", 1), ("job/1", 0)])
    func `an etcd holder ends its delay by deleting its own key`(key: String, delays: Int) {
        var live = scene
        var restored = scene
        #expect(live.lockWithEtcd("job", lease: 1, ttl: 600_000) == true)
        restored.restore(over: live)
        let range = KeyRange.only(Array(key.utf8))
        let resign = RangeTransaction(
            if: [.init(range, .equal, .createRevision(2))], then: [.delete(range, returnsPrevious: false)])
        restored.apply(.act(ApplyRangeTransaction(resign)))
        #expect(restored.delays.count == delays)
    }

    @Test(arguments: [("other", 1), ("long", 0)])
    func `a Consul holder ends its delay by releasing its key`(session: String, delays: Int) {
        var live = scene
        var restored = scene
        let lease = LeaseChoice.existing("long")
        live.apply(.act(GrantLease(LeaseSettings(id: "long", timeToLive: 600_000))))
        live.apply(.leasedPut(key: lockKey, value: [], guard: nil, returnPrevious: false, lease: lease))
        restored.restore(over: live)
        var release = KeyOperation(.unlock, lockKey)
        release.session = session
        restored.apply(.act(ApplyKeyOperations([release])))
        #expect(restored.delays.count == delays)
    }

    @Test func `many keys with a long time to live displace no lock, also in a second restore`() {
        var live = scene
        let lease = LeaseChoice.dedicated(milliseconds: 600_000)
        for number in 0..<400 {
            live.apply(
                .leasedPut(
                    key: Array("seen/\(number)".utf8), value: [], guard: .absent, returnPrevious: false,
                    lease: .dedicated(milliseconds: 86_400_000)))
        }
        live.apply(.leasedPut(key: lockKey, value: [], guard: .absent, returnPrevious: false, lease: lease))
        live.lock(AcquireLock(LockRequest(LockID(.lock, "x"), timeToLive: 3_600_000)))
        for _ in 0..<2 {
            var restored = scene
            restored.restore(over: live)
            live = restored
            #expect(restored.lock("a", .write, "other") == "has it")
            #expect(restored.lock("a", wait: 60_000) == "waits at 1")
            #expect(!restored.lockWithKey(lease).contains(nil))
        }
    }

    @Test func `long locks beyond the limits are delayed, until an operator ends that`() {
        var live = scene
        let locks = (0..<300).map { LockID(.lock, "lock\($0)") } + [LockID(.lock, "x")]
        for lock in locks { live.lock(AcquireLock(LockRequest(lock, timeToLive: 3_600_000))) }
        for _ in 0..<2 {
            var restored = scene
            restored.restore(over: live)
            live = restored
            restored.apply(.act(RevokeLease(id: "holders")))
            let delays = locks.compactMap { restored.keyspace.restoreDelay(of: $0) }
            #expect(delays.count == locks.count && delays.allSatisfy { $0.milliseconds > 3_600_000 })
            let others = (0..<1_000).count {
                restored.keyspace.restoreDelay(of: LockID(.lock, "\($0)")) != nil
            }
            #expect(others == 0)
            restored.apply(.act(BreakLock(LockID(.lock, "restore-delay"))))
            #expect(restored.delays.isEmpty)
            #expect(restored.keyspace.coordination.count(RowKey(.omittedLocks)) == 0)
        }
    }

    @Test func `every key with a long time to live is delayed, but no other lock`() {
        var live = scene
        let keys = (0..<600).map { Array("job/\($0)".utf8) }
        for key in keys {
            let lease = LeaseChoice.dedicated(milliseconds: 600_000)
            live.apply(.leasedPut(key: key, value: [], guard: .absent, returnPrevious: false, lease: lease))
        }
        for _ in 0..<2 {
            var restored = scene
            restored.restore(over: live)
            live = restored
            #expect(keys.allSatisfy { restored.keyspace.restoreDelay(ofKey: $0, lease: "") != nil })
            #expect(restored.lock("a") == "has it")
            #expect(restored.lockWithEtcd("other", lease: 1) == true)
            restored.endDelays()
            #expect(keys.allSatisfy { restored.keyspace.restoreDelay(ofKey: $0, lease: "") == nil })
        }
    }

    @Test func `a filter of 10,000 locks has them all, and few others`() {
        var halves = [BloomFilter(), BloomFilter()]
        let hashes = (0..<20_000).map { fnv1a("lock\($0)".utf8) }
        for (index, hash) in hashes.prefix(10_000).enumerated() { halves[index % 2].insert(hash) }
        var filter = halves[0]
        filter.formUnion(halves[1])
        #expect(hashes.prefix(10_000).allSatisfy(filter.contains))
        #expect(hashes.suffix(10_000).count(where: filter.contains) < 30)
    }

    @Test mutating func `a lock counts once in repeated restores`() {
        for number in 0..<140 {
            scene.lock(AcquireLock(LockRequest(LockID(.lock, "lock\(number)"), timeToLive: 3_600_000)))
        }
        var first = scene
        first.restore(over: scene)
        scene.restore(over: first)
        #expect(scene.delays.count == 140)
        #expect(scene.lock("a") == "has it")
    }

    @Test mutating func `any of the many keys of a lease may be a lock`() {
        var live = scene
        #expect(live.lockWithEtcd("job", lease: 1, ttl: 600_000) == true)
        for number in 0..<300 {
            live.apply(
                .leasedPut(
                    key: Array("data\(number)".utf8), value: [], guard: nil, returnPrevious: false,
                    lease: .existing(LeaseNumber.id(of: 1))))
        }
        scene.restore(over: live)
        #expect(scene.lockWithEtcd("job", lease: 2) == false)
        #expect(scene.lockWithEtcd("other", lease: 2) == true)
        let keys = (0..<300).map { Array("data\($0)".utf8) }
        #expect(keys.allSatisfy { scene.keyspace.restoreDelay(ofKey: $0, lease: "") != nil })
    }

    @Test mutating func `a client can't take back the etcd lock that it held in the backup`() {
        #expect(scene.lockWithEtcd("job", lease: 1) == true)
        scene.restore()
        scene.endDelays()
        #expect(scene.lockWithEtcd("job", lease: 1) == false)
    }

    @Test mutating func `a session without a time to live ends before the delay`() {
        #expect(scene.lockWithConsul(session: "s") == nil)
        scene.restore()
        #expect(scene.keyspace.lease("s")?.settings.timeToLive == 60_000 && scene.delays == [61_000])
        scene.expire("s")
        #expect(scene.keyspace.session("s") == nil)
    }

    @Test mutating func `a second restore keeps the delay, and revoking the lease ends it`() {
        var live = scene
        var first = scene
        live.apply(.act(GrantLease(LeaseSettings(id: "long", timeToLive: 600_000))))
        #expect(live.lock("a", lease: "long") == "has it")
        first.restore(over: live)
        scene.restore(over: first)
        #expect(scene.lock("b", wait: 60_000) == "waits at 1")
        scene.apply(.act(RevokeLease(id: "long")))
        #expect(scene.takeNotifications() == "b has it")
    }

    @Test mutating func `a long lease delays only its own locks, until its holder releases them`() {
        var live = scene
        live.lock(AcquireLock(LockRequest(LockID(.lock, "x"), timeToLive: 3_600_000)))
        #expect(live.lockWithEtcd("job", lease: 1, ttl: 600_000) == true)
        scene.restore(over: live)
        #expect(scene.delays.sorted() == [601_000, 3_601_000])
        #expect(scene.lock("a", .write, "other") == "has it")
        #expect(scene.lockWithEtcd("other", lease: 2) == true)
        #expect(scene.lock("a", wait: 60_000) == "waits at 1")
        #expect(scene.lockWithEtcd("job", lease: 2) == false)
        scene.lock(ReleaseLock(LockID(.lock, "x"), token: live.token()))
        scene.apply(.act(RevokeLease(id: LeaseNumber.id(of: 1))))
        #expect(scene.takeNotifications() == "a has it" && scene.delays.isEmpty)
    }
}
