import Primitives
import Testing

@testable import Store

/// The longest durations that the store accepts, each just before and at its end.
@Suite struct LongDurationTests {
    private static let day: Int64 = 86_400_000
    private let year: Int64 = Limits.queueMilliseconds
    private var store = TimedStore()

    @Test mutating func `a message's delay, visibility and TTL may last a year`() {
        store.enqueue("hidden", "a")
        _ = store.receive("hidden", visibility: year)
        _ = store.enqueue("delayed", NewMessage(body: [], delay: year))
        _ = store.enqueue("expiring", NewMessage(body: [], timeToLive: year))
        let queues = ["hidden", "delayed", "expiring"]
        store.advance(year - 1)
        #expect(queues.map(store.counts) == ["0/1/0", "0/0/1", "1/0/0"])
        store.advance(1)
        #expect(queues.map(store.counts) == ["1/0/0", "1/0/0", "0/0/0"])
    }

    @Test mutating func `a queue retains a message for a year and at most a sixteenth more`() {
        store.queue(.configure("q", QueueSettings(retention: year)))
        store.enqueue("q", "a")
        store.advance(year)
        #expect(store.counts("q") == "1/0/0")
        store.advance(year / 16)
        #expect(store.counts("q") == "0/0/0" && store.nextDeadline == nil)
    }

    @Test mutating func `the number of a message's deliveries stops at its maximum`() throws {
        let id = try #require(store.enqueue("q", NewMessage(body: [])) as MessageID?)
        let queue = try #require(store.keyspace.coordination.queue("q"))
        var message = try #require(store.keyspace.coordination.message(id.number, in: queue))
        message.attempts = .max - 1
        store.keyspace.coordination.set(.message(queue, id.number), message)
        for _ in 1...2 {
            #expect(store.receive("q", visibility: 1).map(\.attempt) == [.max])
            store.advance(1)
        }
    }

    @Test mutating func `a task may start a year later`() {
        let id = store.add { $0.start = .after(Limits.queueMilliseconds) }
        store.advance(year - 1)
        #expect(store.claim().isEmpty)
        store.advance(1)
        #expect(store.claim().map(\.id) == [id])
    }

    @Test mutating func `a cancelled task is retained for a week and at most one tick more`() {
        let id = store.add()
        store.task(CancelTask(id))
        store.advance(7 * Self.day)
        #expect(store.state(id) == .cancelled)
        store.advance(Limits.finishedTaskMilliseconds / Int64(Limits.finishedTaskTicks))
        #expect(store.state(id) == .absent && store.nextDeadline == nil)
    }

    @Test mutating func `a schedule waits four years for a leap day`() throws {
        store.clockOffset = wallTime("2028-03-01 00:00").milliseconds - store.now
        store.task(PutSchedule("s", SchedulePlan(try Cron("0 0 29 2 *"), NewTask(kind: "k"))))
        // Skip the checks of each minute until the last two.
        store.clockOffset = wallTime("2032-02-28 23:58").milliseconds - store.now
        store.advance(119_999)
        #expect(store.claim().isEmpty)
        store.advance(1)
        #expect(store.claim().count == 1)
        #expect(store.keyspace.schedule("s")?.next == wallTime("2036-02-29 00:00"))
    }

    @Test(arguments: [day / 2, 30 * day, 3_650 * day])
    func `a token is valid until its last millisecond`(timeToLive: Int64) {
        var guarded = GuardedStore()
        var create = CreateToken { $0.user = "root" }
        create.token = GuardedStore.token("t1") { $0.timeToLive = timeToLive }
        _ = guarded.apply(.act(create), by: "root", at: 1_000)
        let sender: String = Principal(user: "root", token: "t1").text
        let write: Operation = .increment(key: [1], by: 1)
        #expect(guarded.apply(write, by: sender, at: 999 + timeToLive).denial == nil)
        #expect(guarded.apply(write, by: sender, at: 1_000 + timeToLive).denial == .unknownPrincipal)
    }

    @Test(arguments: [-1, 1] as [Int64])
    func `history may be kept for ten years`(offset: Int64) {
        var limits = Limits()
        limits.minimumRevisions = 1
        limits.historyAge = HistoryBounds.ages.upperBound
        var keyspace = Keyspace(limits: limits)
        for value in ["1", "2", "3"] { keyspace.put("a", value, time: 1_000) }
        for value in ["4", "5"] { keyspace.put("a", value, time: 1_000 + limits.historyAge + offset) }
        #expect((keyspace.compactRevision > Revision(2)) == (offset > 0))
    }
}
