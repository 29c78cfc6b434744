import Primitives
import Testing

@testable import Store

private func expect<Value: BinaryCodable>(
    _ value: Value, _ recorded: String, sourceLocation: SourceLocation = #_sourceLocation
) throws {
    var writer: ByteWriter = ByteWriter()
    value.encode(into: &writer)
    let digits: String = writer.bytes.map { hexadecimal(UInt64($0), digits: 2) }.joined()
    #expect(digits == recorded, sourceLocation: sourceLocation)
    var reader: ByteReader = ByteReader(writer.bytes)
    // Not all rows are `Equatable`.
    #expect("\(try Value(reading: &reader))" == "\(value)", sourceLocation: sourceLocation)
    #expect(reader.isAtEnd, sourceLocation: sourceLocation)
}

/// Logs and checkpoints hold these bytes, so a difference here breaks upgrades. Never update them to make a
/// test pass.
@Suite struct LayoutTests {
    private let request: RequestID = RequestID(high: 1, low: 2)
    private let time: WallTime = WallTime(milliseconds: 9)

    @Test func `the layout of grants is stable`() throws {
        try expect(Grant.everything, "0000011f00")
        try expect(Grant(.read, to: .queues, name: [97], isPrefix: false, isDenial: true), "01060161000101")
        try expect(Grant(.write, toKeys: KeyRange(start: [97], end: [122])), "03020161017a02")
        try expect(try #require(Grant(.read, to: "n/kv:a")), "02016e01010161000100")
    }

    @Test func `the layout of tasks is stable`() throws {
        var task: NewTask = NewTask(kind: "k", payload: [7])
        try expect(task, "016b0107000001000003e0d40300")
        task.start = .at(time)
        task.timeLimit = 5
        try expect(task, "016b0107000012120003e0d403000a")
        task.labels = ["a", "b"]
        task.priority = 6
        task.after = [TaskID(1), TaskID(4)]
        task.dedupe = "d"
        task.backoff = TaskBackoff()
        task.traceparent = "t"
        try expect(task, "016b0107020161016206721202010403e0d4030101640ad00fc0cf240174")
        let plain: NewTask = NewTask(kind: "k")
        try expect(
            try TaskBatch([.init(plain, after: [1]), .init(plain)]),
            "02016b00000001000003e0d403000101016b00000001000003e0d4030000")

        var claims: ClaimTasks = ClaimTasks(worker: "w", kinds: ["k"], maximum: 2)
        try expect(claims, "017701016b02")
        claims.isProvisional = true
        try expect(claims, "00017701016b02")
        var claim: TaskClaim = TaskClaim(
            token: 3, worker: "w", deadline: time, timer: 4, isRegistered: true, request: request)
        try expect(TaskRecord.Status.claimed(claim), "0303017712040101000000000000000200000000000000")
        claim.isRevoked = true
        try expect(TaskRecord.Status.claimed(claim), "b903017712040101000000000000000200000000000000")
    }

    @Test func `the layout of schedules is stable`() throws {
        let cron: Cron = try Cron("1 2 3 4 5")
        try expect(cron, "09312032203320342035020408102001")
        var plan: SchedulePlan = SchedulePlan(cron, NewTask(kind: "k"), skipsOverlap: true)
        var schedule: Schedule = Schedule(name: "s", plan: plan, next: time)
        try expect(schedule, "017309312032203320342035020408102001016b00000001000003e0d4030001120000")
        schedule.last = Schedule.Added(task: TaskID(3), time: time)
        schedule.owner = "o"
        try expect(schedule, "017309312032203320342035020408102001016b00000001000003e0d40300011205031200016f")
        schedule.isPaused = true
        schedule.skipped = 5
        schedule.ownerGeneration = 6
        try expect(
            schedule, "017309312032203320342035020408102001016b00000001000003e0d4030001120f031205016f06")
        plan.skipsOverlap = false
        plan.zone = TimeZoneRules { $0.name = "Z" }
        try expect(plan, "09312032203320342035020408102001016b00000001000003e0d4030002015a000000")
    }

    @Test func `the layout of jobs is stable`() throws {
        let range: SplitRange = try #require(SplitRange(from: -1, to: 5, size: 2))
        try expect(NewJob(.range(range)), "01010a020803e0d403a09c0103")
        try expect(NewJob(.list([[1], []])), "02020101000802e0d403a09c0103")
        try expect(JobRecord.Status.failed(JobFailure(part: 2, isTimeout: true, reason: [7])), "0302010107")
    }

    @Test func `the layout of timers is stable`() throws {
        func row(_ target: TimerTarget) -> TimerRow {
            var row: TimerRow = TimerRow(target: target, duration: 4)
            row.remaining = 3
            return row
        }
        let key: RowKey = RowKey(bytes: [7, 8])
        try expect(row(.lease("l")), "01016c0806")
        try expect(row(.sweep(after: key)), "020207080806")
        try expect(row(.lockWait(key)), "0a0207080806")
        try expect(row(.waiterLease(request)), "b4010000000000000002000000000000000806")
        try expect(row(.lockDelay(key)), "0b0207080806")
        try expect(row(.keyLockDelay(key)), "aa0207080806")
        try expect(row(.restoreDelay(key)), "2d0207080806")
        try expect(row(.deletedLocks(key)), "870207080806")
        try expect(row(.outcomes), "280806")
        try expect(row(.queue(.message(batch: 1, number: 2))), "1401020806")
        try expect(row(.sequence(.tick(owner: key))), "530207080806")
        try expect(row(.inbox(.hold(inbox: "i", offsets: [5]))), "56016901050806")
        try expect(row(.barrier(.wait(barrier: "b", generation: 2, member: "m"))), "1e016202016d0806")
        try expect(row(.task(.dependents(5, succeeded: true))), "3e05010806")
        try expect(row(.schedules), "410806")
        try expect(row(.job(.claim(1, part: 2, token: 3))), "640102030806")
        try expect(row(.message(5, inbox: "i")), "510501690806")
        try expect(row(.revocation(key)), "5a0207080806")
    }

    @Test func `the layout of commands that are not actions is stable`() throws {
        typealias Command = CoordinationCommand
        try expect(Command.timers(.fire(term: Term(2), [3, 4])), "010102020304")
        try expect(
            Command.timers(.elapsed(term: Term(2), [.init(number: 3, milliseconds: 4)])), "010202010308")
        try expect(Command.timers(.rewind(term: Term(2), to: time)), "01030212")
        try expect(Command.abandon(request), "0301000000000000000200000000000000")
        try expect(Command.cancel(.id(request)), "040101000000000000000200000000000000")
        try expect(Command.cancel(.key("k", principal: "p")), "0402016b0170")
        try expect(Command.agree(FormatLevel(5)), "3305")
        var announcement: Announcement = Announcement(sender: "s", channel: "c", body: [7])
        try expect(Command.announce(announcement), "07017301630107")
        announcement.context = [8]
        try expect(Command.announce(announcement), "090173016301070108")
    }

    @Test func `the layout of stored outcomes is stable`() throws {
        let item: Item = Item(
            key: [1], value: [2], createRevision: Revision(3), modRevision: Revision(4), version: 5)
        let put: PutOutcome = PutOutcome(
            revision: Revision(7), createRevision: Revision(3), version: 6, previous: item, lease: "l")
        try expect(Outcome.put(put), "0107030601010101020304050001016c")
        try expect(Outcome.batch([.put(Revision(7)), .exists], revision: Revision(8)), "0408020700")
        let transaction: TransactionOutcome = TransactionOutcome(
            succeeded: false,
            results: [
                .wrote(.compacted(Revision(2))), .item(nil), .items([item], more: true),
                .transaction(TransactionOutcome(succeeded: true, results: [])),
            ], failed: [FailedCondition(index: 2, found: 3, revision: nil)])
        try expect(
            Outcome.transaction(transaction, revision: Revision(8)),
            "060800010201030000040105020200030101010101020304050004010000")
        let known: RequestRecord = RequestRecord(
            id: request, index: LogIndex(3), term: Term(4), revision: Revision(5), status: .future)
        try expect(RequestState.known(known), "010100000000000000020000000000000003040508")

        var record: IdempotencyRecord = IdempotencyRecord()
        (record.fingerprint, record.request) = (7, request)
        (record.index, record.term, record.revision) = (LogIndex(3), Term(4), Revision(5))
        try expect(record, "07000000000000000100000000000000020000000000000003040500")
        record.outcome = .rejected(.preconditionFailed(current: nil))
        try expect(record, "07000000000000000100000000000000020000000000000003040501080100")
    }

    @Test func `the layouts of range reads and break causes are stable`() throws {
        var read: RangeRead = RangeRead(KeyRange(start: [97], end: [122]))
        try expect(read, "020161017a00000000000000000000")
        (read.revision, read.limit, read.sortTarget) = (Revision(7), 8, .modRevision)
        (read.isDescending, read.countsOnly) = (true, true)
        (read.minModRevision, read.maxModRevision) = (1, 2)
        (read.minCreateRevision, read.maxCreateRevision) = (3, 4)
        try expect(read, "020161017a010701100301000102040608")
        try expect(OptionalBreakCause(cause: nil), "00")
        try expect(OptionalBreakCause(cause: .leaseEnded(member: "m")), "01016d")
    }
}
