import Primitives
import Testing

@testable import Store

@Suite struct TaskControlTests {
    private let hour = Limits.finishedTaskMilliseconds
    private var store = TimedStore()

    @discardableResult private mutating func fail(_ kind: String = "k") throws -> TaskID {
        let claim = try #require(store.claim("w", [kind]).first)
        store.task(FailTask(claim.id, token: claim.token, reason: [1], isFinal: true))
        return claim.id
    }

    private mutating func complete(_ kind: String = "k", bytes: Int = 0) throws {
        let claim = try #require(store.claim("w", [kind]).first)
        store.task(CompleteTask(claim.id, token: claim.token, result: [UInt8](repeating: 1, count: bytes)))
    }

    private mutating func retry(kind: String? = nil, _ cursor: TaskCursor? = nil) -> (
        count: Int, next: TaskCursor?
    ) {
        var action = RetryFailedTasks()
        action.kind = kind
        action.cursor = cursor
        guard case .coordinated(.task(.requeuedMany(let count, _, let next))) = store.task(action) else {
            return (-1, nil)
        }
        return (count, next)
    }

    @Test mutating func `a task that is cancelled and retried waits until its old claim has ended`() throws {
        let id = store.add()
        let claim = try #require(store.claim().first)
        store.task(CancelTask(id))
        store.advance(1_000)
        store.task(RetryTask(id))
        store.advance(claim.timeout - 1_001)
        #expect(store.state(id) == .waiting)
        store.advance(1)
        #expect(store.state(id) == .ready)
    }

    @Test mutating func `a task with the dedupe id of a cancelled one waits for that one's claim`() throws {
        let old = store.add { $0.dedupe = "d" }
        let claim = try #require(store.claim().first)
        store.task(CancelTask(old))
        let new = store.add { $0.dedupe = "d" }
        store.advance(claim.timeout - 1)
        #expect(new != old && store.state(new) == .waiting)
        store.advance(1)
        #expect(store.state(new) == .ready)
    }

    @Test mutating func `heartbeats do not extend a time limit, and each attempt gets all of it`() throws {
        let id = store.add { $0.timeLimit = 10_000 }
        for _ in 1...3 {
            let claim = try #require(store.claim().first)
            store.advance(9_000)
            store.task(HeartbeatTask(id, token: claim.token))
            #expect(claim.timeLimit == 10_000 && store.state(id) == .claimed)
            store.advance(1_001)
            var writer = ByteWriter()
            TaskOutcome.claimed([claim]).encode(into: &writer)
            #expect(Coordination.decode(writer.take()) == TaskOutcome.claimed([claim]))
        }
        #expect(store.keyspace.task(id)?.status == .failed(.timedOut))
    }

    @Test mutating func `a failed workflow is retried in the morning, although its completed part is gone`()
        throws
    {
        let done = store.add()
        let broken = store.add()
        let last = store.add { $0.after = [done, broken] }
        let other = store.add("other")
        store.advance(1_000)
        try complete()
        try fail()
        try fail("other")
        store.advance(12 * hour)
        #expect(retry(kind: "k").count == 2)
        #expect([done, broken, last, other].map(store.state) == [.absent, .ready, .waiting, .failed])
        store.advance(7 * 24 * hour)
        #expect(store.state(other) == .absent && store.keyspace.taskCounts.retryableBytes == 0)
    }

    @Test mutating func `a bulk retry ends although its tasks fail again`() throws {
        for _ in 0...RetryFailedTasks.pageSize {
            _ = store.add()
            try fail()
        }
        let first = retry()
        try fail()
        let second = retry(first.next)
        #expect(first.count == RetryFailedTasks.pageSize && second.count == 1 && second.next == nil)
    }

    @Test mutating func `a bulk retry includes a task whose second dependency failed after it`() throws {
        let dependencies = [store.add(), store.add()]
        let last = store.add { $0.after = dependencies }
        try fail()
        try fail()
        #expect(retry().count == 3 && store.state(last) == .waiting)
    }

    @Test(arguments: [true, false])
    mutating func `a failed or cancelled task frees its dedupe id, and a retry takes it back`(
        fails: Bool
    ) throws {
        let old = store.add { $0.dedupe = "d" }
        if fails { try fail() } else { store.task(CancelTask(old)) }
        let new = store.add { $0.dedupe = "d" }
        #expect(new != old && store.state(new) == .ready)
        #expect(store.task(RetryTask(old)) == .rejected(.task(.superseded(old, by: new))))
        let all = store.task(RetryFailedTasks())
        #expect(all == .coordinated(.task(.requeuedMany(count: 0, skipped: fails ? 1 : 0, next: nil))))
        store.task(CancelTask(new))
        #expect(store.task(RetryTask(old)) == .coordinated(.task(.requeued(old, .ready))))
        #expect(store.add { $0.dedupe = "d" } == old)
        #expect(store.task(RetryTask(new)) == .rejected(.task(.superseded(new, by: old))))
    }

    @Test(arguments: [(FormatLevel.oldestServed, 1), (FormatLevel.newest, 2)])
    mutating func `a dedupe id belongs to its kind, also in a batch`(level: FormatLevel, count: Int) throws {
        store = TimedStore(level: level)
        let items = ["a", "b", "a", "b"].map { kind in
            var task = NewTask(kind: kind)
            task.dedupe = "d"
            return TaskBatch.Item(task)
        }
        store.task(AddTaskBatch(try TaskBatch(items)))
        for item in items { store.task(AddTask(item.task)) }
        #expect(store.keyspace.taskCounts.unfinished == count)
    }

    @Test mutating func `in old entries, a failed task frees its dedupe id after an hour`() throws {
        store = TimedStore(level: .oldestServed)
        let old = store.add { $0.dedupe = "d" }
        try fail()
        #expect(store.add { $0.dedupe = "d" } == old)
        store.advance(2 * hour)
        let new = store.add { $0.dedupe = "d" }
        store.advance(8 * 24 * hour)
        #expect(new != old && store.add { $0.dedupe = "d" } == new)
    }

    @Test mutating func `completed tasks do not evict a failure, even one from before the upgrade`() throws {
        store = TimedStore(level: FormatLevel(3))
        let id = store.add()
        try fail()
        _ = store.keyspace.agree(on: .newest)
        let count = Limits.finishedTaskBytes / Limits.taskResultBytes + 2
        for _ in 0..<count {
            _ = store.add()
            try complete(bytes: Limits.taskResultBytes)
        }
        #expect(store.keyspace.taskCounts[.completed] < count && store.state(id) == .failed)
        #expect(retry().count == 1)
    }

    @Test mutating func `a paused schedule adds a task only when it is triggered`() throws {
        let put = PutSchedule(
            "s", SchedulePlan(try Cron("* * * * *"), NewTask(kind: "k"), skipsOverlap: true))
        store.task(put)
        store.task(PauseSchedule("s", isPaused: true))
        store.task(put)
        store.advance(hour)
        #expect(store.keyspace.taskCounts[.ready] == 0)
        store.task(TriggerSchedule("s"))
        store.task(TriggerSchedule("s"))
        try complete()
        store.task(PauseSchedule("s", isPaused: false))
        #expect(store.keyspace.taskCounts[.ready] == 0)
        store.advance(60_000)
        #expect(store.keyspace.taskCounts[.ready] == 1)
    }

    @Test mutating func `a passive registration changes neither claims nor an ordinary registration`() {
        let id = store.add()
        let passive = RegisterPassiveWorker(worker: "w", timeToLive: 1_000)
        store.task(passive)
        #expect(store.claim().count == 1 && store.keyspace.claimCount(of: "w") == 1)
        store.advance(2_000)
        #expect(store.keyspace.worker("w") == nil && store.state(id) == .claimed)
        store.task(passive)
        store.register("w", capacity: 1, ["gpu"])
        store.task(passive)
        store.advance(2_000)
        #expect(store.keyspace.worker("w")?.labels == ["gpu"])
        store.task(RemoveWorker(worker: "w"))
        #expect(store.state(id) == .claimed)
    }
}
