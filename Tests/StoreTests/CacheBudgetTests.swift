import Primitives
import Testing

@testable import Store

extension TimedStore {
    fileprivate mutating func set(_ budget: CacheBudget) {
        #expect(apply(.act(SetCacheBudget { $0.budget = budget })).output(CacheBudget.self) == budget)
    }

    /// Applies an operation under an idempotency key.
    @discardableResult fileprivate mutating func apply(_ operation: Operation, key: String) -> Outcome {
        let command = Command(
            requestID: nextRequest(), time: WallTime(milliseconds: now), operation: operation,
            idempotencyKey: IdempotencyKey(key: key, fingerprint: 1))
        return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
    }

    fileprivate mutating func flood(_ count: Int) {
        for number in 0..<count { apply(.increment(key: [1], by: 1), key: "flood-\(number)") }
    }

    fileprivate mutating func finishTask(result: Int) -> TaskID {
        let id = add()
        task(CompleteTask(id, token: claim()[0].token, result: [UInt8](repeating: 1, count: result)))
        return id
    }

    fileprivate func state(ofKey key: String) -> RequestState { keyspace.state(of: .key(key, principal: "")) }
}

@Suite struct CacheBudgetTests {
    private let increment = Operation.increment(key: Array("n".utf8), by: 1)
    private let evicted = Outcome.rejected(.coordination(.outcomeEvicted))

    /// A budget for about a hundred small records, and for the hashes of all that a test evicts.
    private var small: CacheBudget {
        var budget = CacheBudget(memoryLimit: 64 << 20)
        (budget.idempotencyRecords, budget.finishedTasks, budget.finishedJobs) = (30_000, 30_000, 30_000)
        return budget
    }

    @Test func `a retry whose record was evicted is not applied again, also after a checkpoint`() throws {
        var store = TimedStore()
        store.set(small)
        store.apply(increment, key: "first")
        store.flood(500)
        #expect((25_000...30_000).contains(store.keyspace.memoryUsage[.idempotencyRecords]))
        for _ in 0..<2 {
            let revision = store.keyspace.revision
            #expect(store.apply(increment, key: "first") == evicted && store.keyspace.revision == revision)
            #expect(store.state(ofKey: "first") == .expired && store.state(ofKey: "unused") == .unknown)
            #expect(store.apply(.cancel(.key("first", principal: ""))) == .coordinated(.request(.expired)))
            store.keyspace = try store.keyspace.restored()
        }
    }

    @Test func `evicted keys expire after a day, and free their memory`() {
        var store = TimedStore()
        store.set(small)
        store.apply(increment, key: "first")
        store.flood(200)
        #expect(store.keyspace.memoryUsage[.evictedKeys] > 0)
        for _ in 0...OutcomeExpiry.count { store.keyspace.coordination.endOutcomeHour() }
        #expect(store.state(ofKey: "first") == .unknown)
        for _ in 0..<50 { store.apply(.compact(.zero)) }
        store.keyspace.coordination.endOutcomeHour()
        let usage = store.keyspace.memoryUsage
        #expect(usage[.evictedKeys] == 0 && usage[.idempotencyRecords] == 0)
    }

    @Test func `a cancelled request stays cancelled after its cancellation record is evicted`() throws {
        var store = TimedStore()
        store.set(small)
        let id = RequestID(high: 9 << 16, low: 9)
        store.apply(.cancel(.id(id)))
        store.flood(200)
        #expect(!store.keyspace.coordination.contains(RowKey(cancelled: id)))
        store.keyspace = try store.keyspace.restored()
        #expect(store.keyspace.state(of: .id(id)) == .never)
        #expect(store.apply(increment, id: id) == .rejected(.cancelled))
    }

    @Test func `large idempotency records evict each other, not small records`() {
        var store = TimedStore()
        store.set(small)
        let first = store.apply(increment, key: "small")
        for number in 0..<20 {
            _ = store.add { $0.payload = [UInt8](repeating: 1, count: 8_000) }
            store.apply(.act(ClaimTasks(worker: "w", kinds: [], maximum: 1)), key: "c\(number)")
            #expect(store.keyspace.memoryUsage[.idempotencyRecords] <= 30_000)
        }
        #expect(store.state(ofKey: "c0") == .expired)
        guard case .replayed(let again, _) = store.apply(increment, key: "small") else {
            Issue.record("the small record is gone")
            return
        }
        #expect(again == first)
    }

    @Test func `the idempotency record of a waiting request is not evicted`() {
        var store = TimedStore()
        store.set(small)
        store.apply(OutcomeTests.acquire("a"), key: "holder")
        #expect(store.apply(OutcomeTests.acquire("b"), key: "waiter").isWaiting)
        store.flood(500)
        #expect(store.state(ofKey: "holder") == .expired)
        guard case .replayed(let again, _) = store.apply(OutcomeTests.acquire("b"), key: "waiter") else {
            Issue.record("the record of the waiter is gone")
            return
        }
        #expect(again.isWaiting)
    }

    @Test func `the oldest finished tasks and jobs are evicted, but never the newest`() {
        var store = TimedStore()
        store.set(small)
        let tasks = (0..<10).map { _ in store.finishTask(result: 8_000) }
        #expect(tasks.filter { store.state($0) == .completed } == Array(tasks.suffix(3)))
        let huge = store.finishTask(result: 100_000)
        #expect(store.keyspace.result(of: huge)?.count == 100_000 && store.keyspace.taskCounts.finished == 1)
        let jobs = [8_000, 8_000, 100_000].map { size in
            let job = store.begin(1)
            store.complete(store.claim(job), [UInt8](repeating: 1, count: size))
            return job
        }
        #expect(jobs.map { store.keyspace.job($0) != nil } == [false, false, true])
    }

    @Test func `setting the first cache budget evicts data stored before it`() {
        var store = TimedStore()
        for _ in 0..<700 { _ = store.finishTask(result: 10) }
        store.flood(3_000)
        #expect(store.keyspace.taskCounts.finished == 700 && store.keyspace.memoryUsage[.evictedKeys] == 0)
        store.set(small)
        #expect(store.keyspace.coordination.hasExcessOutcomes)
        store.set(small)
        store.advance(10)
        let usage = store.keyspace.memoryUsage
        #expect(usage[.idempotencyRecords] <= 30_000 && usage[.finishedTasks] <= 30_000)
        #expect(store.state(ofKey: "flood-0") == .expired)
    }

    @Test func `a replica that restarts from checkpoints evicts the same data as one that does not`() throws {
        var (steady, restarting) = (TimedStore(), TimedStore())
        func run(_ step: Int, on store: inout TimedStore) {
            if step % 100 == 20 { store.set(small) }
            if step % 100 == 70 { store.set(CacheBudget(memoryLimit: 2 << 20)) }
            _ = store.add { $0.payload = [UInt8](repeating: 1, count: step * 997 % 9_000) }
            store.apply(.act(ClaimTasks(worker: "w", kinds: [], maximum: 1)), key: "c\(step % 150)")
            store.apply(.cancel(.id(RequestID(high: 9 << 16, low: UInt64(step)))))
            _ = store.finishTask(result: step * 31 % 5_000)
        }
        for step in 0..<200 {
            run(step, on: &steady)
            run(step, on: &restarting)
            if step % 13 == 0 { restarting.keyspace = try restarting.keyspace.restored() }
        }
        #expect(steady.keyspace.digest == restarting.keyspace.digest)
        #expect(steady.keyspace.memoryUsage == restarting.keyspace.memoryUsage)
    }

    @Test func `a frozen budget caps caches at their usage, within a floor and the normal budget`() {
        var usage = MemoryUsage()
        (usage[.idempotencyRecords], usage[.finishedTasks]) = (100 << 20, 10 << 20)
        let frozen = CacheBudget(memoryLimit: 256 << 20).frozen(at: usage)
        #expect(frozen.idempotencyRecords == 32 << 20 && frozen.finishedTasks == 10 << 20)
        #expect(frozen.finishedJobs == 4 << 20 && frozen.isMemoryFull)
    }

    @Test func `in old entries, schedules skip their runs while memory is full`() throws {
        var store = TimedStore(level: .oldestServed)
        let plan = SchedulePlan(try Cron("* * * * *"), NewTask(kind: "k"), skipsOverlap: false)
        store.task(PutSchedule("s", plan))
        store.set(small.frozen(at: MemoryUsage()))
        store.advance(60_000)
        #expect(store.keyspace.taskCounts.unfinished == 0 && store.keyspace.schedule("s")?.skipped == 1)
        store.set(small)
        store.advance(60_000)
        #expect(store.keyspace.taskCounts.unfinished == 1)
    }

    @Test func `deleting a queue removes its messages and dedupe ids from the memory usage`() {
        var store = TimedStore()
        for number in 0..<20 {
            var message = NewMessage(body: [UInt8](repeating: 1, count: 1_000), priority: 0)
            message.dedupe = "d\(number)"
            _ = store.enqueue("q", message)
        }
        _ = store.receive("q", 5)
        #expect(store.keyspace.memoryUsage[.queues] > 20_000)
        store.apply(.act(DeleteQueue { $0.queue = "q" }))
        #expect(store.keyspace.memoryUsage[.queues] == 0)
        store.keyspace.coordination.remove(RowKey(.logChain))
        #expect(store.keyspace.memoryUsage[.coordination] == Keyspace().memoryUsage[.coordination])
    }

    @Test func `payloads count at admission, and results use the reserve until a budget is set`() {
        let bytes = [UInt8](repeating: 1, count: 9_000)
        #expect(Operation.act(AddTask(NewTask(kind: "k", payload: bytes))).storedBytes > 9_000)
        var store = TimedStore()
        let complete = Operation.act(CompleteTask(TaskID(1), token: 1, result: bytes))
        let register = RegisterWorker(worker: "w", timeToLive: 1_000, capacity: 1, labels: [])
        #expect(store.keyspace.usesReserve(complete))
        #expect(store.keyspace.usesReserve(.act(register)))
        store.set(small)
        store.task(register)
        #expect(!store.keyspace.usesReserve(complete))
        #expect(!store.keyspace.usesReserve(.act(register)))
    }
}
