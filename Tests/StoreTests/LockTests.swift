import Primitives
import Testing

@testable import Store

struct SeatTests {
    private let semaphore = LockID(.semaphore, "s")
    private let election = LockID(.election, "e")

    @Test func `a lock is granted to one holder at a time, in log order, with increasing tokens`() {
        var scene = LockFixture()
        #expect(scene.lock("a") == "has it")
        #expect(scene.lock("b") == "held by a, place 1")
        #expect(scene.lock("b", wait: 1000) == "waits at 1")
        #expect(scene.lock("c", wait: 1000) == "waits at 2")
        #expect(scene.lock("d") == "held by a, place 3")
        let first = scene.token()
        #expect(scene.release("a") == "released")
        #expect(scene.takeNotifications() == "b has it")
        #expect(scene.token() > first)
        #expect(!scene.keyspace.isHeld(LockID(.lock, "x"), token: first))
        #expect(scene.keyspace.isHeld(LockID(.lock, "x"), token: scene.token()))
        #expect(scene.release("b") == "released")
        #expect(scene.text() == "c | ")
        #expect(scene.lock("z", "y") == "has it")
    }

    @Test func `readers share a lock and never overtake a waiting writer`() {
        var scene = LockFixture()
        #expect(scene.lock("a", .read) == "has it")
        #expect(scene.lock("b", .read) == "has it")
        #expect(scene.lock("w", wait: 1000) == "waits at 1")
        #expect(scene.lock("c", .read) == "held by a, place 2")
        #expect(scene.lock("c", .read, wait: 1000) == "waits at 2")
        #expect(scene.lock("d", .read, wait: 1000) == "waits at 3")
        #expect(scene.lock("v", wait: 1000) == "waits at 4")
        _ = scene.release("a")
        #expect(scene.text() == "b | w c d v")
        _ = scene.release("b")
        #expect(scene.text() == "w | c d v")
        _ = scene.release("w")
        #expect(scene.takeNotifications() == "w has it; c has it; d has it")
        #expect(scene.text() == "c d | v")
    }

    @Test func `a repeated release is recognized, and a wrong token changes nothing`() {
        var scene = LockFixture()
        _ = scene.lock("a")
        _ = scene.lock("b", "y")
        let (mine, other) = (scene.token(), scene.token(LockID(.lock, "y")))
        let lock = LockID(.lock, "x")
        #expect(scene.lock(ReleaseLock(lock, token: other)) == "not the holder")
        #expect(scene.lock(ReleaseLock(LockID(.election, "x"), token: mine)) == "not the holder")
        #expect(scene.lock(ReleaseLock(lock, token: 1_000_000)) == "not the holder")
        #expect(scene.lock(RenewLock(lock, token: other)) == "not the holder")
        #expect(scene.lock(RenewLock(lock, token: mine)) == "renewed by a")
        #expect(scene.lock(ReleaseLock(lock, token: mine)) == "released")
        #expect(scene.lock(ReleaseLock(lock, token: mine)) == "was released before")
        #expect(scene.lock(RenewLock(lock, token: mine)) == "not the holder")
        #expect(scene.text() == " | ")
        #expect(scene.text(LockID(.lock, "y")) == "b | ")
    }

    @Test func `a waiter that times out leaves the queue and is notified of the current holder`() {
        var scene = LockFixture()
        _ = scene.lock("a")
        _ = scene.lock("b", wait: 1000)
        _ = scene.lock("c", .read, wait: 1000)
        _ = scene.lock("d", .read, wait: 2000)
        scene.fire { if case .lockWait(let row) = $0 { row.lastNumber < 5 } else { false } }
        #expect(scene.takeNotifications() == "b gave up: held by a, place 1")
        #expect(scene.text() == "a | c d")
    }

    @Test func `a lock whose lease expires passes to the next waiter only after the lock delay`() {
        var scene = LockFixture()
        scene.grantLease("l", delay: 700)
        _ = scene.lock("a", lease: "l")
        _ = scene.lock("b", wait: 1000)
        scene.expire("l")
        #expect(scene.text() == " | b")
        #expect(scene.lock("c") == "held by nobody, place 2")
        scene.fire { if case .lockDelay = $0 { true } else { false } }
        #expect(scene.takeNotifications() == "b has it")
        scene.grantLease("m", delay: 700)
        _ = scene.release("b")
        _ = scene.lock("r", .read, lease: "m")
        scene.expire("m")
        #expect(scene.lock("s", .read) == "has it", "a reader may still read, so only writers have to wait")
        #expect(scene.lock("t") == "held by s, place 1")
    }

    @Test func `revoking a lease releases its lock without the lock delay`() {
        var scene = LockFixture()
        scene.grantLease("l", delay: 700)
        _ = scene.lock("a", lease: "l")
        _ = scene.lock("b", wait: 1000)
        scene.apply(.act(RevokeLease(id: "l")))
        #expect(scene.takeNotifications() == "b has it")
    }

    @Test func `a lock is not granted to a waiter whose lease expires in the same command`() {
        var scene = LockFixture()
        for lease in ["l", "m", "n"] { scene.grantLease(lease) }
        _ = scene.lock("a", lease: "l")
        _ = scene.lock("b", lease: "m", wait: 1000)
        _ = scene.lock("c", lease: "n", wait: 1000)
        _ = scene.lock("d", wait: 1000)
        scene.expire("l", "m", "n")
        #expect(
            scene.takeNotifications()
                == "b gave up: lease m has ended; c gave up: lease n has ended; d has it")
        #expect(scene.lock("e", lease: "m") == "leaseNotFound(\"m\")")
    }

    @Test func `abandoning a request removes its waiter or releases its lock`() {
        var scene = LockFixture()
        for owner in ["a", "b", "c"] { _ = scene.lock(owner, wait: 1000) }
        func abandon(_ owner: String) -> Outcome {
            let request = scene.requests.first { $0.value == owner }?.key ?? .none
            return scene.apply(.coordinate(.abandon(request)))
        }
        #expect(abandon("b") == .coordinated(.abandoned(true)))
        #expect(scene.text() == "a | c")
        #expect(abandon("a") == .coordinated(.abandoned(true)))
        #expect(scene.takeNotifications() == "c has it")
        #expect(abandon("b") == .coordinated(.abandoned(false)))
    }

    @Test func `a repeated request gets the same outcome, and a new one by the same owner waits`() {
        var keyspace = Keyspace()
        let request = LockRequest(LockID(.lock, "x"), owner: "a", wait: 100)
        func ask(_ id: UInt64) -> Outcome {
            let command = Command(
                requestID: RequestID(high: 9, low: id), time: WallTime(milliseconds: 5),
                operation: .act(AcquireLock(request)))
            return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
        }
        let (first, second) = (ask(1), ask(2))
        #expect(ask(1) == first)
        #expect(second == .coordinated(.lock(.waiting(position: 1))))
        #expect(ask(2) == second)
        #expect(keyspace.lock(LockID(.lock, "x"))?.waiterCount == 1)
        #expect(keyspace.lockOutcome(of: RequestID(high: 9, low: 2)) == .waiting(position: 1))
    }

    @Test func `a small semaphore request does not overtake a waiting large one`() {
        var scene = LockFixture()
        #expect(scene.take("a") == "no such thing")
        #expect(scene.lock(PutSemaphore("s", permits: 4)) == "new: 0 of 4")
        #expect(scene.take("a", 2) == "has it 2 times")
        #expect(scene.take("x", 5) == "5 of 4 permits")
        #expect(scene.take("b", 3, wait: 1000) == "waits at 1")
        #expect(scene.take("c") == "held by a, place 2")
        #expect(scene.take("c", 1, wait: 1000) == "waits at 2")
        #expect(scene.take("d", 1, wait: 1000) == "waits at 3")
        #expect(scene.release("a", semaphore) == "released")
        #expect(scene.text(semaphore) == "b c | d")
    }

    @Test func `a shrunk semaphore keeps its holders and admits nobody until permits are free`() {
        var scene = LockFixture()
        scene.lock(PutSemaphore("s", permits: 4))
        for owner in ["a", "b", "c"] { _ = scene.take(owner) }
        _ = scene.take("d", 3, wait: 1000)
        _ = scene.take("e", 1, wait: 1000)
        #expect(scene.lock(PutSemaphore("s", permits: 2)) == "changed: 3 of 2")
        #expect(scene.takeNotifications() == "d gave up: 3 of 2 permits")
        _ = scene.release("a", semaphore)
        #expect(scene.text(semaphore) == "b c | e")
        _ = scene.release("b", semaphore)
        #expect(scene.text(semaphore) == "c e | ")
        #expect(scene.takeNotifications() == "e has it")
        _ = scene.take("f", 1, wait: 1000)
        #expect(scene.lock(BreakLock(semaphore)) == "taken from 2, 1 sent away")
        #expect(scene.takeNotifications() == "f gave up: no such thing")
        #expect(scene.keyspace.coordination.resourceRowCount == 0)
    }

    @Test func `candidates are elected by priority, then in log order`() {
        var scene = LockFixture()
        #expect(scene.campaign("a") == "has it")
        #expect(scene.campaign("b") == "waits at 1")
        #expect(scene.campaign("c", priority: 5) == "waits at 1")
        #expect(scene.campaign("d", priority: 5) == "waits at 2")
        #expect(scene.campaign("e", priority: 9, wait: 0) == "held by a, place 4")
        #expect(scene.text(election) == "a | c d b")
        let token = scene.token(election)
        #expect(scene.lock(ProclaimValue(election, token: token, value: "here")) == "tells here")
        #expect(scene.lock(ProclaimValue(election, token: token + 9, value: "no")) == "not the holder")
        #expect(scene.keyspace.holders(of: election, limit: 1).first?.value == "here")
        _ = scene.release("a", election)
        #expect(scene.keyspace.holders(of: election, limit: 1).first?.value == "at c")
        #expect(scene.text(election) == "c | d b")
    }

    @Test func `breaking a lock grants it to the next waiter`() {
        var scene = LockFixture()
        #expect(scene.lock(BreakLock(LockID(.lock, "x"))) == "no such thing")
        _ = scene.lock("a", .read)
        _ = scene.lock("b", .read)
        _ = scene.lock("c", wait: 1000)
        #expect(scene.lock(BreakLock(LockID(.lock, "x"))) == "taken from 2, 0 sent away")
        #expect(scene.takeNotifications() == "c has it")
        scene.grantLease("l", delay: 500)
        _ = scene.lock("d", lease: "l", wait: 1000)
        _ = scene.release("c")
        _ = scene.lock("e", wait: 1000)
        scene.expire("l")
        #expect(scene.text() == " | e")
        scene.lock(BreakLock(LockID(.lock, "x")))
        #expect(scene.text() == "e | ")
    }

    @Test func `a lock's private lease outlives the lock while a key is still attached`() {
        var scene = LockFixture()
        _ = scene.lock("a")
        let lease = scene.keyspace.holders(of: LockID(.lock, "x"), limit: 1)[0].lease.id
        scene.apply(
            .leasedPut(
                key: [1], value: [2], guard: nil, returnPrevious: false, lease: .existing(lease)))
        _ = scene.lock("b", lease: lease, "y")
        _ = scene.release("a")
        #expect(scene.text(LockID(.lock, "y")) == "b | ")
        _ = scene.release("b", LockID(.lock, "y"))
        #expect(scene.keyspace.lease(lease) != nil)
        scene.expire(lease)
        #expect(scene.keyspace.count == 0)
        #expect(scene.keyspace.coordination.resourceRowCount == 0)
    }

    @Test func `a lock under a key's private lease outlives the key until the lease expires`() {
        var scene = LockFixture()
        let put = scene.apply(
            .leasedPut(
                key: [1], value: [2], guard: nil, returnPrevious: false, lease: .dedicated(milliseconds: 9000)
            ))
        guard case .put(let put) = put, let lease = put.lease else {
            Issue.record("no lease: \(put)")
            return
        }
        _ = scene.lock("a", lease: lease)
        scene.apply(.delete(key: [1], guard: nil, returnPrevious: false, mustExist: true))
        #expect(scene.text() == "a | ")
        scene.expire(lease)
        #expect(scene.keyspace.coordination.resourceRowCount == 0)
    }

    @Test func `waiters beyond the limit are rejected`() {
        var scene = LockFixture()
        scene.keyspace = Keyspace()
        _ = scene.lock("a")
        for _ in 0..<Limits.lockWaiters { _ = scene.keyspace.apply(Self.waiting) }
        #expect(scene.lock("b", wait: 1000) == "too many wait")
        #expect(scene.keyspace.lock(LockID(.lock, "x"))?.waiterCount == Int(Limits.lockWaiters))
    }

    private static let waiting = Operation.act(AcquireLock(LockRequest(LockID(.lock, "x"), wait: 1000)))

    @Test func `locks are listed by prefix and in pages`() {
        var scene = LockFixture()
        for name in ["b", "a/2", "a/1", "a/3", "a"] { _ = scene.lock("o", name) }
        scene.lock(PutSemaphore("a/9", permits: 1))
        func names(_ prefix: String, after: String? = nil, limit: Int = 10) -> [String] {
            scene.keyspace.locks(.lock, prefix: prefix, after: after, limit: limit).map(\.lock.name)
        }
        #expect(names("") == ["a", "a/1", "a/2", "a/3", "b"])
        #expect(names("a/", limit: 2) == ["a/1", "a/2"])
        #expect(names("a/", after: "a/2", limit: 2) == ["a/3"])
        #expect(scene.keyspace.locks(.semaphore, limit: 9).map(\.lock.name) == ["a/9"])
    }
}

extension LockFixture {
    fileprivate mutating func lock(_ owner: String, _ name: String) -> String {
        lock(owner, .write, name)
    }
}

struct SeatCodingTests {
    private static let lock = LockID(.lock, "deploy/ü")
    private static let election = LockID(.election, "e")
    private static let commands: [any LockAction] = [
        AcquireLock(LockRequest(lock, owner: "me", mode: .read, lease: "l", timeToLive: 5, wait: 70_000)),
        AcquireLock(LockRequest(election, owner: "", priority: 7, value: "http://here")),
        AcquireLock(LockRequest(LockID(.semaphore, "s"), permits: Limits.semaphorePermits)),
        ReleaseLock(lock, token: .max), RenewLock(election, token: 3),
        ProclaimValue(election, token: 9, value: "v"), PutSemaphore("s", permits: 12), BreakLock(lock),
    ]

    private func encoded(_ command: any LockAction) -> [UInt8] {
        Command(
            requestID: RequestID(high: 1, low: 2), time: WallTime(milliseconds: 3),
            operation: .act(command)
        ).encode()
    }

    @Test(arguments: commands) func `lock commands round-trip through their encoding`(
        _ command: any LockAction
    ) throws {
        let bytes = encoded(command)
        #expect(try Command(decoding: bytes).operation == .act(command))
        for count in 0..<bytes.count {
            #expect(throws: CommandError.self) { try Command(decoding: Array(bytes[..<count])) }
        }
    }

    @Test(
        arguments: [
            AcquireLock(LockRequest(LockID(.lock, ""))),
            AcquireLock(LockRequest(LockID(.lock, "a\u{0}b"))),
            AcquireLock(LockRequest(LockID(.lock, String(repeating: "x", count: 256)))),
            AcquireLock(LockRequest(lock, permits: 2)), AcquireLock(LockRequest(lock, priority: 1)),
            AcquireLock(LockRequest(lock, value: "v")), AcquireLock(LockRequest(election, mode: .read)),
            AcquireLock(LockRequest(lock, timeToLive: 0)), AcquireLock(LockRequest(lock, wait: -1)),
            AcquireLock(LockRequest(LockID(.semaphore, "s"), permits: 0)), PutSemaphore("s", permits: 0),
            ProclaimValue(lock, token: 1, value: "only leaders tell something"),
            ProclaimValue(election, token: 1, value: String(repeating: "x", count: 4097)),
        ] as [any LockAction])
    func `invalid lock commands are rejected as malformed`(_ command: any LockAction) {
        #expect(throws: CommandError.malformed) { try Command(decoding: encoded(command)) }
        var keyspace = Keyspace()
        let outcome = keyspace.apply(encoded: encoded(command), index: LogIndex(1), term: Term(1))
        #expect(outcome == .rejected(.malformedCommand))
    }

    @Test func `lock outcomes round-trip through their encoding`() throws {
        var scene = LockFixture()
        _ = scene.lock("a")
        let grant = try #require(scene.keyspace.holders(of: LockID(.lock, "x"), limit: 1).first)
        let block = LockConflict(lock: Self.lock, holder: grant, position: 4, available: 2)
        let delay = RestoreDelay { ($0.scope, $0.milliseconds) = (.omittedLocks, 9) }
        let refusals: [LockRejection] = [
            .held(block), .held(LockConflict(lock: Self.lock, holder: nil, position: 1, available: 0)),
            .notHolder(Self.lock, token: 7), .notFound(Self.lock), .tooManyWaiters(Self.lock),
            .tooManyPermits(Self.lock, requested: 4, permits: 2), .leaseEnded(Self.lock, lease: "l"),
            .delayedKey([0xFF, 0], delay),
            .held(LockConflict(lock: Self.lock, holder: nil, position: 1, available: 0, restoreDelay: delay)),
        ]
        let outcomes: [LockOutcome] =
            [
                .granted(grant), .waiting(position: 3), .released(true), .renewed(grant), .proclaimed(grant),
                .configured(permits: 4, held: 2, isNew: true), .cleared(holders: 1, waiters: 2),
            ] + refusals.map { .waitFailed($0) }
        let all =
            outcomes.map { Outcome.coordinated(.lock($0)) }
            + refusals.map { Outcome.rejected(.coordination(.lock($0))) }
        for outcome in all {
            var writer = ByteWriter()
            outcome.encode(into: &writer)
            var reader = ByteReader(writer.take())
            #expect(try Outcome(reading: &reader) == outcome)
            #expect(reader.isAtEnd)
        }
    }
}
