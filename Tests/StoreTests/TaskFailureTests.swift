import Primitives
import Testing

@testable import Store

struct TaskFailureTests {
    private var store = TimedStore()

    @Test mutating func `a backoff doubles up to its maximum`() throws {
        var backoff = TaskBackoff()
        backoff.initial = 60_000
        backoff.maximum = 200_000
        let id = store.add {
            $0.backoff = backoff
            $0.maximumAttempts = 4
        }
        for delay: Int64 in [60_000, 120_000, 200_000] {
            let claim = try #require(store.claim().first)
            #expect(!claim.needsIsolation)
            let outcome = store.task(FailTask(id, token: claim.token, reason: [], isFinal: false))
            #expect(outcome == .coordinated(.task(.failed(id, retryAfter: delay))))
            store.advance(delay + 1)
        }
    }

    @Test(arguments: [FormatLevel(4), FormatLevel(5)])
    func `the third attempt after a lost worker is isolated`(level: FormatLevel) throws {
        var store = TimedStore(level: level)
        _ = store.add { $0.maximumAttempts = 5 }
        for attempt in 1...4 {
            let claim = try #require(store.claim().first)
            #expect(claim.needsIsolation == (attempt >= 3 && level == FormatLevel(5)))
            var writer = ByteWriter()
            TaskOutcome.claimed([claim]).encode(into: &writer)
            #expect(Coordination.decode(writer.take()) == TaskOutcome.claimed([claim]))
            store.advance(claim.timeout + 1)
        }
    }

    @Test(arguments: [nil, 500] as [Int64?])
    mutating func `a lost provisional claim costs no attempt, ten times`(timeLimit: Int64?) throws {
        let id = store.add {
            $0.maximumAttempts = 2
            $0.timeLimit = timeLimit
        }
        // The removal of a worker marks the task, which reaching its time limit does not.
        _ = store.task(RegisterWorker(worker: "w", timeToLive: 60_000, capacity: 1, labels: []))
        #expect(try claimProvisionally().attempt == 1)
        _ = store.task(RemoveWorker(worker: "w"))
        for _ in 0...Limits.lostProvisionalClaims {
            let claim = try claimProvisionally()
            #expect(claim.attempt == 2 && claim.needsIsolation)
            store.advance(claim.timeout + 1)
        }
        #expect(store.keyspace.task(id)?.status == .failed(.timedOut))
    }

    @Test mutating func `a heartbeat makes a provisional claim count`() throws {
        let id = store.add { $0.maximumAttempts = 2 }
        store.advance(try claimProvisionally().timeout + 1)
        let claim = try claimProvisionally()
        _ = store.task(HeartbeatTask(id, token: claim.token))
        store.advance(claim.timeout + 1)
        #expect(store.keyspace.task(id)?.status == .failed(.timedOut))
    }

    private mutating func claimProvisionally() throws -> ClaimedTask {
        var action = ClaimTasks(worker: "w", kinds: [], maximum: 1)
        action.isProvisional = true
        var writer = ByteWriter()
        action.encode(into: &writer)
        let decoded: ClaimTasks = Coordination.decode(writer.take())
        var tasks: [ClaimedTask] = []
        if case .coordinated(.task(.claimed(let claimed))) = store.task(decoded) { tasks = claimed }
        return try #require(tasks.first)
    }

    @Test mutating func `a bulk cancellation spares other kinds and later tasks`() {
        let other = store.add("other")
        let first = store.add()
        let dependent = store.add { $0.after = [first] }
        for _ in 0..<CancelTasks.pageSize { _ = store.add() }
        var action = CancelTasks()
        action.kind = "k"
        var counts: [Int] = []
        while case .coordinated(.task(.cancelledMany(let count, let next))) = store.task(action) {
            counts.append(count)
            _ = store.add()
            guard let next else { break }
            action.cursor = next
        }
        #expect(counts == [CancelTasks.pageSize - 1, 3])
        #expect(store.state(other) == .ready && store.state(dependent) == .cancelled)
    }

    @Test(arguments: [0, 10] as [Int64])
    mutating func `a bulk cancellation cancels the dependents on later pages`(pause: Int64) throws {
        let first = store.add()
        let other = store.add("other") { $0.after = [first] }
        let total = CancelTasks.pageSize + Limits.sweepCount + 10
        for index in 1..<total { _ = store.add { $0.after = [index % 2 == 0 ? first : other] } }
        var action = CancelTasks()
        action.kind = "k"
        var sum = 0
        while case .coordinated(.task(.cancelledMany(let count, let next))) = store.task(action) {
            sum += count
            #expect(try store.restore())
            store.advance(pause)
            guard let next else { break }
            action.cursor = next
        }
        #expect(sum == total && store.keyspace.taskCounts[.cancelled] == total)
        #expect(store.state(other) == .failed)
    }

    @Test mutating func `a trace survives a checkpoint, a retry and the dead-letter queue`() throws {
        let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        let id = store.add { $0.traceparent = trace }
        var message = NewMessage(body: [1], dedupe: "d")
        message.traceparent = trace
        store.queue(.configure("q", QueueSettings(maximumAttempts: 1, deadLetter: "dead")))
        _ = store.enqueue("q", message)
        for queue in ["q", "dead"] {
            #expect(try store.restore())
            let traces = store.claim().map(\.traceparent) + store.receive(queue).map(\.traceparent)
            #expect(traces == [trace, trace])
            store.advance(30_001)
        }
        let claim = try #require(store.claim().first)
        store.task(CompleteTask(id, token: claim.token, result: []))
        #expect(store.keyspace.coordination.count(RowKey(.taskPart)) == 0)
    }
}
