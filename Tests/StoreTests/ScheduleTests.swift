import Primitives
import Testing

@testable import Store

@Suite struct ScheduleTests {
    private func plan(
        _ times: String, skipsOverlap: Bool = false, _ kind: String = "k"
    ) throws -> SchedulePlan {
        SchedulePlan(try Cron(times), NewTask(kind: kind, payload: [1]), skipsOverlap: skipsOverlap)
    }

    /// Returns a store whose clock is set to a time.
    private func store(at time: String) -> TimedStore {
        var store = TimedStore()
        store.clockOffset = wallTime(time).milliseconds - store.now
        return store
    }

    /// Returns the times at which the tasks of a kind were added.
    private func times(_ store: TimedStore, _ kind: String = "k") -> [String] {
        store.keyspace.tasks(kind: kind, limit: 1_000).tasks.map {
            String($0.createdAt.rfc3339.prefix(19).suffix(8))
        }
    }

    private let minute: Int64 = 60_000

    @Test(arguments: [true, false])
    func `runs that find no space are made up once`(lacksMemory: Bool) throws {
        var store = store(at: "2026-12-18 09:59:00")
        store.task(PutSchedule("s", try plan("0 * * * *")))
        _ = store.add("other") { $0.payload = [UInt8](repeating: 1, count: 10_000) }
        if lacksMemory {
            store.keyspace.coordination.budget.isMemoryFull = true
        } else {
            store.keyspace.sizeLimit = SizeLimit(maxBytes: 1_000, shardCount: 1, shardBytes: 0, totalBytes: 0)
        }
        store.advance(91 * minute + 1_000)
        #expect(times(store).isEmpty)
        store.keyspace.coordination.budget.isMemoryFull = false
        store.keyspace.sizeLimit = SizeLimit()
        store.advance(45 * minute)
        #expect(times(store) == ["11:30:10", "12:00:00"] && store.keyspace.schedule("s")?.skipped == 0)
    }

    @Test func `a schedule adds a task at each scheduled time, also after a restart`() throws {
        var store = store(at: "2026-12-18 10:03:20")
        let created = store.task(PutSchedule("s", try plan("*/5 * * * *")))
        guard case .coordinated(.task(.scheduled(let schedule, isNew: true))) = created else {
            Issue.record("\(created)")
            return
        }
        #expect(schedule.next == wallTime("2026-12-18 10:05") && schedule.last == nil)
        store.advance(7 * minute)
        #expect(times(store) == ["10:05:00", "10:10:00"])
        let isSame = try store.restore()
        #expect(isSame)
        store.advance(5 * minute)
        #expect(times(store) == ["10:05:00", "10:10:00", "10:15:00"])
        let known = try #require(store.keyspace.schedule("s"))
        #expect(known.next == wallTime("2026-12-18 10:20") && known.skipped == 0)
        #expect(known.last?.time == wallTime("2026-12-18 10:15"))
        #expect(store.task(DeleteSchedule("s")) == .coordinated(.task(.unscheduled("s"))))
        #expect(store.task(DeleteSchedule("s")) == .rejected(.task(.scheduleNotFound("s"))))
        store.advance(3 * Limits.finishedTaskMilliseconds)
        #expect(times(store).count == 3 && store.deadlines.isEmpty)
    }

    @Test func `a backward clock jump repeats no run, and a forward jump catches up with one run`() throws {
        var store = store(at: "2026-12-18 10:03:20")
        store.task(PutSchedule("s", try plan("*/5 * * * *")))
        store.advance(2 * minute)
        store.clockOffset -= 20 * minute
        store.advance(19 * minute)
        #expect(times(store) == ["10:05:00"])
        store.advance(10 * minute)
        #expect(times(store) == ["10:05:00", "10:10:00"])
        store.clockOffset += 3 * 60 * minute
        store.advance(minute)
        #expect(times(store) == ["10:05:00", "10:10:00", "13:15:00"])
    }

    @Test func `while log time is paused, a schedule polls the clock at a bounded rate`() throws {
        var store = store(at: "2026-12-18 10:04:59")
        store.task(PutSchedule("s", try plan("5 10 * * *")))
        store.advance(990)
        store.task(HeartbeatTask(TaskID(1), token: 1))
        store.clockOffset -= 10 * minute
        let before = store.keyspace.appliedIndex.rawValue
        store.advance(minute)
        #expect(store.keyspace.appliedIndex.rawValue - before <= 241)
        store.advance(10 * minute)
        #expect(times(store).count == 1)
    }

    @Test func `only one of the runs missed during cluster downtime is made up`() throws {
        var store = store(at: "2026-12-18 10:00:30")
        store.task(PutSchedule("s", try plan("* * * * *")))
        store.task(PutSchedule("rare", try plan("0 12 1 1 *", "r")))
        store.clockOffset += 24 * 60 * minute
        store.advance(minute)
        #expect(times(store).count == 1)
        #expect(times(store, "r").isEmpty)
    }

    @Test func `with skipsOverlap no task is added while the previous one is unfinished`() throws {
        var store = store(at: "2026-12-18 10:00:30")
        store.task(PutSchedule("s", try plan("* * * * *", skipsOverlap: true)))
        store.advance(3 * minute)
        #expect(times(store) == ["10:01:00"] && store.keyspace.schedule("s")?.skipped == 2)
        let claim = store.claim()[0]
        store.task(CompleteTask(claim.id, token: claim.token, result: []))
        store.advance(minute)
        #expect(times(store) == ["10:01:00", "10:04:00"])
    }

    @Test func `updating a schedule keeps its due run if the cron expression is unchanged`() throws {
        var store = store(at: "2026-12-18 10:00:30")
        store.task(PutSchedule("s", try plan("* * * * *")))
        // The schedule is due, but its timer has not fired yet.
        store.clockOffset += 30_000
        store.task(PutSchedule("s", try plan("* * * * *", "other")))
        store.advance(10)
        #expect(times(store, "other") == ["10:01:00"])
        store.task(PutSchedule("s", try plan("*/2 * * * *", "other")))
        store.advance(59_000)
        #expect(times(store, "other").count == 1)
        store.advance(2_000)
        #expect(times(store, "other").count == 2)
        let page = store.keyspace.schedules(limit: 5)
        #expect(page.map(\.name) == ["s"] && store.keyspace.schedules(after: "s", limit: 5).isEmpty)
    }

    @Test func `many schedules that are due at once all add their tasks`() throws {
        var store = store(at: "2026-12-18 10:00:30")
        for number in 0..<200 { store.task(PutSchedule("s\(number)", try plan("@hourly"))) }
        store.advance(60 * minute)
        #expect(times(store).count == 200 && Set(times(store)) == ["11:00:00"])
        let isSame = try store.restore()
        #expect(isSame)
    }

    @Test func `schedule commands round-trip through their encoding, and invalid ones are rejected`() throws {
        var late = try plan("* * * * *")
        late.task.start = .at(WallTime(milliseconds: 5))
        var long = try plan("* * * * *")
        long.task.payload = [UInt8](repeating: 0, count: Limits.schedulePayloadBytes + 1)
        let good: [any TaskAction] = [
            PutSchedule("a", try plan("@daily", skipsOverlap: true)),
            PutSchedule("é", try plan("1-5/2 * * jan 7")),
            DeleteSchedule("a"),
        ]
        let bad: [any TaskAction] = [PutSchedule("a", late), PutSchedule("a", long), DeleteSchedule("")]
        for (index, command) in (good + bad).enumerated() {
            var writer = ByteWriter()
            AnyAction(command).encode(into: &writer)
            var reader = ByteReader(writer.take())
            let read = try? CoordinationCommand(reading: &reader)
            #expect(read == (index < good.count ? .act(AnyAction(command)) : nil), "\(index)")
        }
    }
}
