import Primitives
import Testing

@testable import Store

/// Tests the correction of a clock that was two hours ahead.
struct RewindTimeTests {
    private static let hours: Int64 = 7_200_000
    /// 2026-12-23T14:00:00Z.
    private static let start = WallTime(milliseconds: 1_798_034_400_000)

    private struct Store {
        var keyspace = Keyspace()

        @discardableResult mutating func apply(_ operation: Operation, at seconds: Double) -> Outcome {
            let time = WallTime(milliseconds: RewindTimeTests.start.milliseconds + Int64(seconds * 1_000))
            let command = Command(requestID: .none, time: time, operation: operation)
            return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
        }

        mutating func put(at seconds: Double) {
            apply(.put(key: [1], value: [2], guard: nil, returnPrevious: false), at: seconds)
        }

        mutating func rewindTime(to seconds: Double, term: Term = Term(1)) {
            let time = WallTime(milliseconds: RewindTimeTests.start.milliseconds + Int64(seconds * 1_000))
            apply(.coordinate(.timers(.rewind(term: term, to: time))), at: seconds)
        }

        /// The times of all changes, in seconds after the start.
        var times: [Double] {
            (0..<keyspace.events.count).map {
                Double(keyspace.events[$0].time.milliseconds - RewindTimeTests.start.milliseconds) / 1_000
            }
        }
    }

    @Test func `rewinding time moves future change timestamps back and keeps them sorted`() throws {
        var store = Store()
        for second in [0.0, 10, 7_220, 7_230.5] { store.put(at: second) }
        let copy = store
        store.rewindTime(to: 31)
        #expect(store.times == [0, 10, 20.5, 31])
        #expect(copy.times == [0, 10, 7_220, 7_230.5])
        store.put(at: 40)
        #expect(store.times == [0, 10, 20.5, 31, 40])
        let instant = WallTime(milliseconds: Self.start.milliseconds + 35_000)
        #expect(store.keyspace.revision(notAfter: instant) == Revision(5))
        // The times remain sorted.
        store.put(at: 7_201)
        store.rewindTime(to: 39)
        #expect(store.times == [0, 10, 20.5, 31, 31, 39])
        #expect(try store.keyspace.restored().digest == store.keyspace.digest)
    }

    @Test func `a rewind from another term or to a time after the log time rewinds nothing`() {
        var store = Store()
        store.put(at: 7_200)
        store.rewindTime(to: 1, term: Term(2))
        #expect(store.times == [7_200])
        store.rewindTime(to: 7_300)
        #expect(store.times == [7_200])
        #expect(store.keyspace.lastTime.milliseconds == Self.start.milliseconds + 7_300_000)
    }

    @Test func `after a rewind, schedules fire on time and do not repeat a run that fired early`() throws {
        var store = Store()
        for (name, times) in [("often", "* * * * *"), ("daily", "0 15 * * *"), ("late", "0 20 * * *")] {
            let plan = SchedulePlan(try Cron(times), NewTask(kind: name))
            store.apply(.act(PutSchedule(name, plan)), at: 0)
        }
        // The true time is 14:00, but the clock shows 16:00.
        var timer: UInt64 = 0
        for case .armed(let number, _) in store.keyspace.takeNotifications() { timer = number }
        store.apply(.coordinate(.timers(.fire(term: Term(1), [timer]))), at: 7_200)
        #expect(store.keyspace.taskCounts.unfinished == 2)
        store.rewindTime(to: 5)
        func next(_ name: String) -> String? { store.keyspace.schedule(name)?.next.rfc3339 }
        #expect(next("often") == "2026-12-23T14:01:00.000Z")
        #expect(next("daily") == "2026-12-24T15:00:00.000Z")
        #expect(next("late") == "2026-12-23T20:00:00.000Z")
        let last = try #require(store.keyspace.schedule("often")?.last)
        #expect(last.time.milliseconds == Self.start.milliseconds + 5_000)
    }

    @Test func `after a rewind, a task added with a future timestamp stays ahead of newer tasks`() {
        var store = Store()
        store.apply(.act(AddTask(NewTask(kind: "early"))), at: 7_200)
        store.rewindTime(to: 1)
        store.apply(.act(AddTask(NewTask(kind: "late"))), at: 2)
        let outcome = store.apply(.act(ClaimTasks(worker: "w", kinds: [], maximum: 1)), at: 3)
        guard case .coordinated(.task(.claimed(let tasks))) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(tasks.map(\.kind) == ["early"])
    }
}
