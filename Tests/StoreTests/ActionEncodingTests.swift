import Primitives
import Testing

@testable import Store

/// Applies commands and writes down their bytes and those of their outcomes.
private struct Transcript {
    var store = TimedStore()
    var lines: [String] = []

    @discardableResult mutating func record(_ name: String, _ operation: Operation) -> Outcome {
        guard case .coordinate(let command) = operation else { preconditionFailure("\(operation)") }
        let bytes = encoded(command)
        #expect(decoded(bytes) == command, "\(name)")
        let space =
            operation.consumesSpace ? "space" : store.keyspace.usesReserve(operation) ? "reserve" : "free"
        let outcome = store.apply(operation)
        lines.append("\(name): \(space), \(operation.storedBytes) bytes, mutants \(mutantDigest(bytes))")
        append(">", bytes)
        append("<", encoded(outcome))
        return outcome
    }

    private mutating func append(_ mark: String, _ bytes: [UInt8]) {
        for start in stride(from: 0, to: bytes.count, by: 48) {
            let digits = bytes[start...].prefix(48).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }
            lines.append("\(mark) \(digits.joined())")
        }
    }

    /// A hash of which damaged copies of a command are accepted, and as what.
    private func mutantDigest(_ bytes: [UInt8]) -> String {
        var mutants = bytes.indices.map { Array(bytes[..<$0]) }
        // The first byte selects the family, and the other families have tests of their own.
        for index in bytes.indices.dropFirst() {
            for value: UInt8 in [0, 1, 2, 3, 4, 7, 9, 0x61, 0x7f, 0x80, 0xff] {
                var mutant = bytes
                mutant[index] = value
                mutants.append(mutant)
            }
        }
        return String(fnv1a(mutants.flatMap { decoded($0).map { encoded($0) } ?? [0] }), radix: 16)
    }

    func expect(_ golden: String, sourceLocation: SourceLocation = #_sourceLocation) {
        #expect(lines == golden.split(separator: "\n").map(String.init), sourceLocation: sourceLocation)
    }
}

private func encoded(_ value: some BinaryCodable) -> [UInt8] {
    var writer = ByteWriter()
    value.encode(into: &writer)
    return writer.take()
}

private func decoded(_ bytes: [UInt8]) -> CoordinationCommand? {
    var reader = ByteReader(bytes)
    guard let command = try? CoordinationCommand(reading: &reader), (try? reader.expectEnd()) != nil
    else { return nil }
    return command
}

/// Logs and checkpoints hold these bytes, so a difference here breaks upgrades. Never update the expected
/// text to make a test pass.
@Suite struct ActionEncodingTests {
    @Test func `the encoding of lease actions is stable`() {
        var log = Transcript()
        let terms = LeaseSettings(
            id: "L", timeToLive: 5_000, end: .release, lockDelay: 7, name: "n", meta: "m")
        log.record("grant", .act(GrantLease(terms)))
        log.record("grant again", .act(GrantLease(terms)))
        log.record("grant without id", .act(GrantLease(LeaseSettings(timeToLive: 1))))
        log.record("renew", .act(RenewLease(id: "L", timeToLive: nil)))
        log.record("renew with ttl", .act(RenewLease(id: "L", timeToLive: 9)))
        log.record("revoke", .act(RevokeLease(id: "L")))
        log.record("revoke again", .act(RevokeLease(id: "L")))
        log.expect(GoldenTranscripts.leases)
    }

    @Test func `the encoding of lock actions is stable`() {
        // From level 6, a waiter draws a further number.
        var log = Transcript(store: TimedStore(level: .oldestServed))
        let (lock, election) = (LockID(.lock, "k"), LockID(.election, "e"))
        func acquire(_ name: String, _ request: LockRequest) -> UInt64 {
            let outcome = log.record(name, .act(AcquireLock(request)))
            return if case .coordinated(.lock(.granted(let grant))) = outcome { grant.token } else { 0 }
        }
        let token = acquire("acquire", LockRequest(lock, owner: "a", mode: .read))
        _ = acquire("acquire held", LockRequest(lock, owner: "b"))
        _ = acquire("acquire and wait", LockRequest(lock, owner: "b", wait: 50))
        _ = acquire("acquire without lease", LockRequest(lock, lease: "L"))
        log.record("renew", .act(RenewLock(lock, token: token)))
        log.record("release", .act(ReleaseLock(lock, token: token)))
        log.record("renew released", .act(RenewLock(lock, token: token)))
        log.record("break", .act(BreakLock(lock)))
        let leader = acquire("campaign", LockRequest(election, owner: "c", priority: 3, value: "v"))
        log.record("proclaim", .act(ProclaimValue(election, token: leader, value: "w")))
        log.record("put semaphore", .act(PutSemaphore("s", permits: 3)))
        _ = acquire("acquire too many", LockRequest(LockID(.semaphore, "s"), permits: 4))
        log.expect(GoldenTranscripts.locks)
    }

    @Test func `the encoding of task actions is stable`() throws {
        var log = Transcript()
        var task = NewTask(kind: "a", payload: [1, 2])
        (task.labels, task.priority, task.dedupe) = (["x"], 2, "d")
        let plain = NewTask(kind: "b")
        let batch = try TaskBatch([.init(plain), .init(plain), .init(plain), .init(plain, after: [0])])
        log.record(
            "register",
            .act(RegisterWorker(worker: "w", timeToLive: 900, capacity: 9, labels: ["x", "y"])))
        log.record("add", .act(AddTask(task)))
        log.record("add again", .act(AddTask(task)))
        log.record("add many", .act(AddTaskBatch(batch)))
        let outcome = log.record(
            "claim", .act(ClaimTasks(worker: "w", kinds: ["a", "b"], maximum: 4)))
        guard case .coordinated(.task(.claimed(let tasks))) = outcome, tasks.count == 4 else {
            Issue.record("\(outcome)")
            return
        }
        let (id, token) = (tasks[0].id, tasks[0].token)
        log.record("heartbeat", .act(HeartbeatTask(id, token: token)))
        log.record("progress", .act(ReportTaskProgress(id, token: token, [3])))
        log.record("complete", .act(CompleteTask(id, token: token, result: [4])))
        log.record("heartbeat too late", .act(HeartbeatTask(id, token: token)))
        log.record(
            "fail",
            .act(FailTask(tasks[1].id, token: tasks[1].token, reason: [5], isFinal: false)))
        log.record("release", .act(ReleaseTask(tasks[2].id, token: tasks[2].token)))
        log.record("cancel", .act(CancelTask(tasks[2].id)))
        log.record("cancel completed", .act(CancelTask(id)))
        log.record("remove worker", .act(RemoveWorker(worker: "w")))
        let plan = SchedulePlan(try Cron("*/5 * * * *"), plain, skipsOverlap: true)
        log.record("put schedule", .act(PutSchedule("s", plan)))
        log.record("delete schedule", .act(DeleteSchedule("s")))
        log.record("delete schedule again", .act(DeleteSchedule("s")))
        log.expect(GoldenTranscripts.tasks)
    }

    @Test func `the encoding of job actions is stable`() {
        var log = Transcript()
        let begun = log.record("begin", .act(BeginJob(NewJob(.list([[1], [2], [3]])))))
        guard case .coordinated(.job(.started(let id, _))) = begun else {
            Issue.record("\(begun)")
            return
        }
        let tokens: [UInt64] = (0..<3).map { _ in
            let outcome = log.record("claim", .act(ClaimPart(id, worker: "w")))
            return if case .coordinated(.job(.claimed(let part?))) = outcome { part.token } else { 0 }
        }
        log.record("claim nothing", .act(ClaimPart(id, worker: "w")))
        log.record("heartbeat", .act(HeartbeatPart(id, part: 0, token: tokens[0])))
        log.record("complete", .act(CompletePart(id, part: 0, token: tokens[0], .number, [0x31])))
        log.record(
            "fail", .act(FailPart(id, part: 1, token: tokens[1], reason: [5], isFinal: false)))
        log.record("release", .act(ReleasePart(id, part: 2, token: tokens[2])))
        log.record("release again", .act(ReleasePart(id, part: 2, token: tokens[2])))
        log.record("cancel", .act(CancelJob(id)))
        log.expect(GoldenTranscripts.jobs)
    }

    @Test func `the encoding of participant actions is stable`() {
        var log = Transcript()
        log.store = TimedStore(level: .oldestServed)
        let send = SendLoggedMessage(OutgoingMessage([1], to: ["p", "q"], ttl: 800), context: [2])
        log.record(
            "register",
            .act(RegisterParticipant(name: "p", home: "n1", moves: true, timeToLive: 9)))
        log.record("send", .act(send))
        log.record("acknowledge", .act(AcknowledgeInbox(inbox: "p", [1, 2, 3, 4])))
        log.record("remove", .act(RemoveParticipant(name: "p")))
        log.record("send to nobody", .act(send))
        log.expect(GoldenTranscripts.participants)
    }

    @Test func `a field at its limit decodes, and one over its limit is rejected`() {
        func check(_ limit: Int, line: Int = #line, _ make: (Int) -> Operation) {
            for value in [limit, limit + 1] {
                guard case .coordinate(let command) = make(value) else { preconditionFailure() }
                #expect((decoded(encoded(command)) != nil) == (value == limit), "line \(line): \(value)")
            }
        }
        func bytes(_ count: Int) -> [UInt8] { Array(repeating: 0x61, count: count) }
        func text(_ count: Int) -> String { String(repeating: "a", count: count) }
        func names(_ count: Int) -> [String] { (0..<count).map { "n\(100_000 + $0)" } }
        let (election, task, job) = (LockID(.election, "e"), TaskID(1), JobID(1))
        check(Limits.lockValueBytes) { .act(ProclaimValue(election, token: 1, value: text($0))) }
        check(Int(Limits.semaphorePermits)) { .act(PutSemaphore("s", permits: UInt64($0))) }
        check(Limits.nameBytes) { .act(PutSemaphore(text($0), permits: 1)) }
        check(Limits.taskKinds) { .act(ClaimTasks(worker: "w", kinds: names($0), maximum: 1)) }
        check(Limits.taskClaims) { .act(ClaimTasks(worker: "w", kinds: [], maximum: $0)) }
        check(Limits.taskReportBytes) { .act(ReportTaskProgress(task, token: 1, bytes($0))) }
        check(Limits.taskResultBytes) { .act(CompleteTask(task, token: 1, result: bytes($0))) }
        check(Limits.taskReportBytes) {
            .act(FailTask(task, token: 1, reason: bytes($0), isFinal: true))
        }
        check(Int(Limits.queueMilliseconds)) {
            .act(RegisterWorker(worker: "w", timeToLive: Int64($0), capacity: 1, labels: []))
        }
        check(Limits.workerCapacity) {
            .act(RegisterWorker(worker: "w", timeToLive: 1, capacity: $0, labels: []))
        }
        check(Limits.taskLabels) {
            .act(RegisterWorker(worker: "w", timeToLive: 1, capacity: 1, labels: names($0)))
        }
        check(Limits.partResultBytes) {
            .act(CompletePart(job, part: 0, token: 1, .text, bytes($0)))
        }
        check(Limits.taskReportBytes) {
            .act(FailPart(job, part: 0, token: 1, reason: bytes($0), isFinal: true))
        }
        check(3 * Limits.inboxMessages) {
            .act(AcknowledgeInbox(inbox: "p", Array(repeating: 1, count: $0)))
        }
    }
}
