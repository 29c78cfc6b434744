import Primitives
import Testing

@testable import Store

extension TimedStore {
    @discardableResult mutating func task(_ command: any TaskAction, id: RequestID? = nil) -> Outcome {
        apply(.act(command), id: id)
    }

    /// Adds a task and returns its id, or id 0 if it was rejected.
    mutating func add(_ kind: String = "k", _ change: (inout NewTask) -> Void = { _ in }) -> TaskID {
        var new = NewTask(kind: kind, payload: Array("do".utf8))
        change(&new)
        guard case .coordinated(.task(.added(let id, _, _))) = task(AddTask(new)) else { return TaskID(0) }
        return id
    }

    mutating func claim(
        _ worker: String = "w", _ kinds: [String] = [], _ maximum: Int = 1, id: RequestID? = nil
    ) -> [ClaimedTask] {
        let command = ClaimTasks(worker: worker, kinds: kinds, maximum: maximum)
        guard case .coordinated(.task(.claimed(let tasks))) = task(command, id: id) else { return [] }
        return tasks
    }

    @discardableResult mutating func register(
        _ worker: String, _ timeToLive: Int64 = 60_000, capacity: Int = 10, _ labels: [String] = []
    ) -> Outcome {
        task(RegisterWorker(worker: worker, timeToLive: timeToLive, capacity: capacity, labels: labels))
    }

    func state(_ id: TaskID) -> TaskState { keyspace.task(id)?.state ?? .absent }
}

@Suite struct TaskTests {
    private func rejection(_ outcome: Outcome) -> TaskRejection? {
        guard case .rejected(.coordination(.task(let rejection))) = outcome else { return nil }
        return rejection
    }

    @Test func `tasks are claimed by priority, then by age, each by one worker`() {
        var store = TimedStore()
        let (a, b) = (store.add(), store.add())
        let urgent = store.add { $0.priority = 9 }
        let first = store.claim()
        #expect(first.map(\.id) == [urgent] && first[0].attempt == 1 && first[0].payload == Array("do".utf8))
        let rest = store.claim("v", ["k"], 5)
        #expect(rest.map(\.id) == [a, b] && rest[0].token > first[0].token && rest[1].token > rest[0].token)
        #expect(store.claim().isEmpty)
        #expect(
            store.task(CompleteTask(a, token: rest[0].token, result: [1, 2]))
                == .coordinated(.task(.completed(a))))
        #expect(store.state(a) == .completed && store.keyspace.result(of: a) == [1, 2])
        #expect(store.keyspace.taskCounts[.completed] == 1 && store.keyspace.taskCounts[.claimed] == 2)
    }

    @Test func `only the current claim's token is accepted, and completion is idempotent`() {
        var store = TimedStore()
        let id = store.add { $0.timeout = 500 }
        let old = store.claim()[0].token
        store.advance(499)
        #expect(store.state(id) == .claimed)
        store.advance(1)
        #expect(store.state(id) == .ready)
        for token in [old, 0, old + 1] {
            for command: any TaskAction in [
                CompleteTask(id, token: token, result: [7]), HeartbeatTask(id, token: token),
                ReportTaskProgress(id, token: token, [7]), ReleaseTask(id, token: token),
                FailTask(id, token: token, reason: [7], isFinal: true),
            ] {
                #expect(rejection(store.task(command)) == .notHolder(id, token: token))
            }
        }
        let again = store.claim("v")[0]
        #expect(again.id == id && again.attempt == 2 && again.token > old)
        #expect(
            rejection(store.task(CompleteTask(id, token: old, result: [7]))) == .notHolder(id, token: old))
        #expect(store.state(id) == .claimed && store.keyspace.result(of: id) == nil)
        let done = Outcome.coordinated(.task(.completed(id)))
        #expect(store.task(CompleteTask(id, token: again.token, result: [1])) == done)
        #expect(store.task(CompleteTask(id, token: again.token, result: [2])) == done)
        #expect(store.keyspace.result(of: id) == [1], "the first result stays")
        #expect(
            rejection(store.task(CompleteTask(id, token: old, result: [7]))) == .notHolder(id, token: old))
        #expect(rejection(store.task(CancelTask(id))) == .finished(id, .completed))
        store.advance(60_000)
        #expect(store.claim().isEmpty, "what is finished is never handed out again")
    }

    @Test func `heartbeats and progress reports extend a claim, and progress is kept until the end`() {
        var store = TimedStore()
        let id = store.add { $0.timeout = 1_000 }
        let token = store.claim()[0].token
        store.advance(900)
        #expect(
            store.task(HeartbeatTask(id, token: token))
                == .coordinated(
                    .task(.extended(id, deadline: WallTime(milliseconds: store.now + 1_000)))))
        store.advance(900)
        store.task(ReportTaskProgress(id, token: token, [5]))
        store.advance(999)
        #expect(store.state(id) == .claimed && store.keyspace.progress(of: id) == [5])
        store.advance(1)
        #expect(store.state(id) == .ready)
        store.task(CompleteTask(id, token: store.claim()[0].token, result: []))
        #expect(store.keyspace.progress(of: id) == nil && store.keyspace.payload(of: id).isEmpty)
    }

    @Test func `failed attempts are retried with backoff, and the last one dead-letters the task`() {
        var store = TimedStore()
        let id = store.add { $0.maximumAttempts = 3 }
        for (attempt, delay) in [(1, 1_000), (2, 2_000)] as [(UInt32, Int64)] {
            let claim = store.claim()[0]
            #expect(claim.attempt == attempt)
            let failed = store.task(FailTask(id, token: claim.token, reason: [9], isFinal: false))
            #expect(failed == .coordinated(.task(.failed(id, retryAfter: delay))))
            store.advance(delay - 1)
            #expect(store.state(id) == .waiting && store.claim().isEmpty)
            store.advance(1)
        }
        let last = store.claim()[0].token
        let dead = Outcome.coordinated(.task(.failed(id, retryAfter: nil)))
        #expect(store.task(FailTask(id, token: last, reason: [8], isFinal: false)) == dead)
        #expect(store.task(FailTask(id, token: last, reason: [7], isFinal: false)) == dead, "asked again")
        #expect(store.keyspace.task(id)?.status == .failed(.reported))
        #expect(store.keyspace.reason(of: id) == [8] && store.keyspace.payload(of: id) == Array("do".utf8))
        let other = store.add()
        store.task(FailTask(other, token: store.claim()[0].token, reason: [], isFinal: true))
        #expect(store.state(other) == .failed, "said to be final")
        #expect(TaskBackoff().delay(after: 1_000) == 300_000)
    }

    @Test func `a timed-out claim is retried until the attempt limit, then the task fails`() {
        var store = TimedStore()
        let id = store.add {
            $0.maximumAttempts = 2
            $0.timeout = 100
        }
        _ = store.claim()
        store.advance(100)
        #expect(store.claim()[0].attempt == 2)
        store.advance(100)
        #expect(store.keyspace.task(id)?.status == .failed(.timedOut) && store.claim().isEmpty)
    }

    @Test func `a released or abandoned claim does not count as an attempt`() {
        var store = TimedStore()
        let id = store.add { $0.maximumAttempts = 1 }
        let late = store.add()
        store.task(ReleaseTask(id, token: store.claim()[0].token))
        let request = store.nextRequest()
        #expect(store.claim("w", [], 2, id: request).map(\.id) == [id, late], "in its old place")
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(true)))
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(false)))
        #expect(store.claim()[0].attempt == 1)
    }

    @Test func `a task waits for all its dependencies and fails if one of them fails`() {
        var store = TimedStore()
        let (a, b) = (store.add("a"), store.add("a"))
        let both = store.add("b") { $0.after = [a, b] }
        let later = store.add("b") {
            $0.after = [both]
            $0.start = .after(500)
        }
        #expect(store.state(both) == .waiting && store.claim("w", ["b"]).isEmpty)
        for claim in store.claim("w", ["a"], 2) {
            #expect(store.state(both) == .waiting)
            store.task(CompleteTask(claim.id, token: claim.token, result: []))
        }
        #expect(store.state(both) == .ready)
        store.task(CompleteTask(both, token: store.claim()[0].token, result: []))
        #expect(store.state(later) == .waiting, "its time has not come")
        store.advance(500)
        #expect(store.state(later) == .ready)
        let after = store.add("c") { $0.after = [a, later] }
        let last = store.add("c") { $0.after = [after] }
        store.task(CancelTask(later))
        #expect(store.keyspace.task(after)?.status == .failed(.dependency(later)))
        #expect(store.keyspace.task(last)?.status == .failed(.dependency(after)))
        let toRemove = store.add("c") { $0.after = [last] }
        #expect(store.keyspace.task(toRemove)?.status == .failed(.dependency(last)))
        var lost = NewTask(kind: "c")
        lost.after = [TaskID(999)]
        #expect(rejection(store.task(AddTask(lost))) == .unknownDependency(TaskID(999)))
    }

    @Test func `over a thousand dependents of one task are updated in batches`() throws {
        for succeeded in [true, false] {
            var store = TimedStore()
            let root = store.add()
            let ids = (0..<1_100).map { _ in store.add("late") { $0.after = [root] } }
            let token = store.claim()[0].token
            if succeeded {
                store.task(CompleteTask(root, token: token, result: []))
            } else {
                store.task(FailTask(root, token: token, reason: [], isFinal: true))
            }
            let state = succeeded ? TaskState.ready : .failed
            #expect(store.keyspace.taskCounts[state] == (succeeded ? 512 : 513))
            store.advance(10)
            #expect(ids.allSatisfy { store.state($0) == state })
            let isSame = try store.restore()
            #expect(isSame)
        }
    }

    @Test func `a worker claims up to its capacity, and its tasks are requeued when its lease ends`() {
        var store = TimedStore()
        let registered = store.register("w", capacity: 2)
        guard case .coordinated(.task(.registered(let worker, isNew: true))) = registered else {
            Issue.record("not registered")
            return
        }
        let ids = (0..<3).map { _ in store.add { $0.maximumAttempts = 2 } }
        #expect(store.claim("w", [], 5).map(\.id) == [ids[0], ids[1]])
        #expect(store.claim("w").isEmpty)
        store.advance(29_000)
        store.register("w", 10_000, capacity: 2)
        let held = ids.prefix(2).map { store.keyspace.task($0)?.lastToken ?? 0 }
        for (id, token) in zip(ids, held) { store.task(HeartbeatTask(id, token: token)) }
        store.advance(9_999)
        #expect(store.keyspace.claimCount(of: "w") == 2)
        store.changed = []
        store.advance(1)
        #expect(store.keyspace.worker("w") == nil && store.keyspace.lease(worker.lease) == nil)
        #expect(store.state(ids[0]) == .ready && store.changed.contains(RowKey(.taskLane, "k")))
        #expect(
            rejection(store.task(CompleteTask(ids[0], token: held[0], result: [])))
                == .notHolder(ids[0], token: held[0]))
        store.register("w")
        #expect(store.claim("w", [], 3).map(\.attempt) == [2, 2, 1])
        #expect(
            store.task(RemoveWorker(worker: "w")) == .coordinated(.task(.removed("w", claims: 3))))
        #expect(store.keyspace.task(ids[0])?.status == .failed(.workerGone))
        #expect(store.state(ids[2]) == .ready && store.keyspace.leases(limit: 9).isEmpty)
        #expect(rejection(store.task(RemoveWorker(worker: "w"))) == .workerNotFound("w"))
    }

    @Test func `a worker claims only tasks whose labels it has`() {
        var store = TimedStore()
        let both = store.add { $0.labels = ["gpu", "ssd"] }
        let gpu = store.add { $0.labels = ["gpu"] }
        let plain = store.add()
        store.register("big", 60_000, ["gpu", "ssd", "x"])
        store.register("small", 60_000, ["ssd"])
        #expect(store.claim("small", [], 5).map(\.id) == [plain])
        #expect(store.claim("unknown", [], 5).isEmpty)
        #expect(store.claim("big", ["j", "k"], 5).map(\.id) == [both, gpu])
    }

    @Test func `a dedupe id returns the existing task for as long as that task is retained`() {
        var store = TimedStore()
        let id = store.add { $0.dedupe = "x\u{0}" }
        var same = NewTask(kind: "k")
        same.dedupe = "x\u{0}"
        #expect(
            store.task(AddTask(same)) == .coordinated(.task(.added(id, .ready, isNew: false))))
        store.task(CompleteTask(id, token: store.claim()[0].token, result: []))
        #expect(
            store.task(AddTask(same)) == .coordinated(.task(.added(id, .completed, isNew: false))))
        store.advance(3_600_000)
        #expect(store.state(id) == .completed)
        store.advance(450_000)
        #expect(store.state(id) == .absent && store.add { $0.dedupe = "x\u{0}" } != id)
    }

    @Test func `finished tasks over the byte limit are evicted, oldest first`() throws {
        var store = TimedStore()
        let count = Limits.finishedTaskBytes / Limits.taskPayloadBytes
        let payload = [UInt8](repeating: 1, count: Limits.taskPayloadBytes)
        let ids = (0...count).map { _ in
            let id = store.add { $0.payload = payload }
            store.task(CancelTask(id))
            return id
        }
        #expect(store.state(ids[0]) == .absent && store.state(ids[1]) == .cancelled)
        #expect(store.keyspace.taskCounts.finishedBytes == UInt64(Limits.finishedTaskBytes))
        store.advance((7 * 24 + 1) * Limits.finishedTaskMilliseconds)
        #expect(store.keyspace.coordination.resourceRowCount == 0, "something is left over")
        #expect(store.keyspace.coordination.resourceBytes == 0 && store.deadlines.isEmpty)
    }

    @Test func `task lanes, start times and listings are bounded`() {
        var store = TimedStore()
        for number in 0..<Limits.taskLanes { _ = store.add("kind\(number)") }
        #expect(
            rejection(store.task(AddTask(NewTask(kind: "one more")))) == .tooManyLanes(Limits.taskLanes))
        #expect(store.add("kind7") != TaskID(0))
        var late = NewTask(kind: "kind7")
        late.start = .at(WallTime(milliseconds: store.now + Limits.queueMilliseconds + 1))
        #expect(rejection(store.task(AddTask(late))) == .startTooLate)
        let all = store.keyspace.tasks(kind: "kind7", limit: 9)
        let none = store.keyspace.tasks(kind: "", limit: 9)
        #expect(all.tasks.count == 2 && all.last == nil && none.tasks.isEmpty)
        let page = store.keyspace.tasks(in: .ready, limit: 3)
        #expect(page.tasks.count == 3 && page.last == page.tasks[2].id)
        let ahead = store.keyspace.tasks(in: .ready, after: page.last, limit: 1)
        #expect(ahead.tasks[0].id.number > page.tasks[2].id.number)
    }

    @Test func `task commands round-trip through their encoding, and invalid ones are rejected`() {
        var full = NewTask(kind: "k", payload: [1])
        (full.labels, full.after, full.dedupe) = (["a", "b"], [TaskID(1), TaskID(9)], "d")
        full.start = .at(WallTime(milliseconds: 5))
        var unsorted = full
        unsorted.labels = ["b", "a"]
        var long = full
        long.payload = [UInt8](repeating: 0, count: Limits.taskPayloadBytes + 1)
        let good: [any TaskAction] = [
            AddTask(full), ClaimTasks(worker: "w", kinds: ["a", "b"], maximum: 3),
            HeartbeatTask(TaskID(1), token: 2),
            ReportTaskProgress(TaskID(1), token: 2, [3]), CompleteTask(TaskID(1), token: 2, result: [3]),
            FailTask(TaskID(1), token: 2, reason: [3], isFinal: true), ReleaseTask(TaskID(1), token: 2),
            CancelTask(TaskID(1)), RegisterWorker(worker: "w", timeToLive: 5, capacity: 6, labels: ["x"]),
            RemoveWorker(worker: "w"),
        ]
        let bad: [any TaskAction] = [
            AddTask(unsorted), AddTask(long), ClaimTasks(worker: "", kinds: [], maximum: 1),
            ClaimTasks(worker: "w", kinds: ["b", "b"], maximum: 1),
            ClaimTasks(worker: "w", kinds: [], maximum: 0),
            ReportTaskProgress(TaskID(1), token: 2, [UInt8](repeating: 0, count: Limits.taskReportBytes + 1)),
            RegisterWorker(worker: "w", timeToLive: 0, capacity: 6, labels: []),
            RegisterWorker(worker: "w", timeToLive: 5, capacity: 0, labels: []),
        ]
        for (index, command) in (good + bad).enumerated() {
            var writer = ByteWriter()
            AnyAction(command).encode(into: &writer)
            var reader = ByteReader(writer.take())
            let read = try? CoordinationCommand(reading: &reader)
            #expect(read == (index < good.count ? .act(AnyAction(command)) : nil), "\(command)")
        }
        #expect(TaskID("t-12") == TaskID(12))
        for text in ["t-", "t-012", "12", "t-x", "t--1", "t-99999999999999999999"] {
            #expect(TaskID(text) == nil)
        }
    }

    @Test func `each task transition is reported with its cause and worker`() {
        var store = TimedStore()
        let id = store.add()
        store.task(ReleaseTask(id, token: store.claim()[0].token))
        store.task(CompleteTask(id, token: store.claim()[0].token, result: []))
        let told = store.steps.compactMap { step in
            if case .task(_, let worker, _, let from, let to, let cause) = step {
                "\(from)-\(to) \(cause) \(worker)"
            } else {
                nil
            }
        }
        #expect(
            told == [
                "absent-ready added ", "ready-claimed claimed w", "claimed-ready released w",
                "ready-claimed claimed w", "claimed-completed completed w",
            ])
    }
}
