import API
import Consensus
import HTTP
import Primitives
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct WaitersTests {
    private let waiters = Waiters()
    private var store = Keyspace()
    private let api = HTTPAPI(
        settings: HTTPAPI.Settings(
            nodeName: "n1", advertisedURL: "http://n1:1", clusterName: "test", version: "0.1.0"))

    init() { _ = waiters.due(in: store, at: .zero) }

    private mutating func write(_ key: String) {
        let index = store.appliedIndex.next
        _ = store.apply(
            put(key, "v", number: index.rawValue), index: index, term: max(store.appliedTerm, Term(1)))
    }

    private func plan(_ method: HTTP.Method, _ target: String) -> Plan {
        api.plan(for: HTTP.Request(method: method, target: target, fields: [(name: "Host", value: "n1:1")]))
    }

    private func read(_ target: String) throws -> ReadPlan {
        guard case .read(let read) = plan(.get, target) else { throw Reports.Missing() }
        return read
    }

    private func local(_ target: String) throws -> LocalPlan {
        guard case .local(let local) = plan(.get, target) else { throw Reports.Missing() }
        return local
    }

    private func transfer() throws -> TransferPlan {
        guard case .transfer(let transfer) = plan(.post, "/leader/transfer") else { throw Reports.Missing() }
        return transfer
    }

    private mutating func hold(_ slot: UInt32, _ cause: Waiter.Cause, until milliseconds: Int = 1_000) {
        waiters.insert(
            Waiter(handle: handle(slot), cause: cause, deadline: .milliseconds(milliseconds)))
    }

    /// Returns the slots of the due connections in order, negated for those that timed out.
    private mutating func due(at milliseconds: Int = 0) -> [Int] {
        waiters.due(in: store, at: .milliseconds(milliseconds)).map { waiter, isOver in
            isOver ? -Int(waiter.handle.slot) : Int(waiter.handle.slot)
        }
    }

    @Test mutating func `waiters on a key are woken when the key changes`() throws {
        write("before")
        #expect(due() == [])
        hold(1, .change(try read("/kv/a?wait=1s&after=1")))
        hold(2, .change(try read("/kv/b?wait=1s&after=1")))
        hold(3, .change(try read("/kv/a?wait=1s&after=1")))
        #expect(due() == [])
        write("c")
        #expect(due() == [])
        write("a")
        write("a")
        #expect(due() == [1, 3])
        #expect(waiters.count == 1)
        write("a")
        #expect(due() == [])
        write("b")
        #expect(due() == [2])
        #expect(waiters.isEmpty)
        #expect(waiters.deadline == .never)
    }

    @Test mutating func `a write wakes only the polls of ranges that contain its key`() throws {
        hold(1, .change(try read("/kv?prefix=a&wait=1s&after=1")))
        hold(2, .change(try read("/kv?prefix=ab&wait=1s&after=1")))
        hold(3, .change(try read("/kv?start=b&end=d&wait=1s&after=1")))
        hold(4, .change(try read("/kv?prefix=a&wait=1s&after=1")))
        write("d")
        #expect(due() == [])
        write("ac")
        #expect(due() == [1, 4])
        hold(1, .change(try read("/kv?prefix=a&wait=1s&after=1")))
        write("ab")
        write("c")
        #expect(due() == [2, 3, 1])
    }

    @Test mutating func `an expired poll of a range does not scan the changes that were checked`() throws {
        hold(1, .change(try read("/kv?prefix=a&wait=1s&after=1")))
        for key in ["x", "y", "z"] { write(key) }
        #expect(due() == [])
        let checked = store.revision
        write("a")
        let woken = waiters.due(in: store, at: .milliseconds(1_000))
        guard case .change(let plan)? = woken.first?.0.cause else { throw Reports.Missing() }
        #expect(plan.knownRevision == checked)
    }

    @Test mutating func `polls of tasks, jobs, groups and inboxes are woken only by their own resource`()
        throws
    {
        hold(1, .change(try read("/tasks/\(TaskID(7))?wait=1s")))
        hold(2, .change(try read("/jobs/\(JobID(7))?wait=1s")))
        hold(3, .change(try read("/groups/g?wait=1s")))
        hold(4, .change(try read("/groups/g/assignment?worker=w&after=1&wait=1s")))
        hold(5, .message(try local("/inbox/n1?wait=1s"), needsQuorum: false))
        hold(6, .transition(try local("/raft/transitions?wait=1s"), known: 3))
        write("a")
        waiters.needsRecheck = true
        waiters.wake(.polled(RowKey(.task, 8)))
        waiters.wake(.inbox("n2"))
        #expect(due() == [])
        let signs: [Waiters.Trigger] = [
            .polled(RowKey(.task, 7)), .polled(RowKey(.job, 7)), .polled(RowKey(.group, "g")),
            .polled(.member("w", of: "g")), .inbox("n1"), .transition,
        ]
        for (index, sign) in signs.enumerated() {
            waiters.wake(sign)
            #expect(waiters.deadline == .zero)
            #expect(due() == [index + 1])
        }
    }

    @Test mutating func `all key waiters are woken when unchecked changes have been compacted`() throws {
        hold(1, .change(try read("/kv/a?wait=1s&after=1")))
        hold(2, .change(try read("/kv/b?wait=1s&after=1")))
        write("c")
        write("d")
        let index = store.appliedIndex.next
        let command = Command(
            requestID: RequestID(high: 0, low: 9), time: WallTime(milliseconds: 9),
            operation: .compact(store.revision))
        _ = store.apply(command, index: index, term: Term(1))
        write("e")
        #expect(due() == [1, 2])
    }

    @Test mutating func `a waiter for a revision is woken when that revision is reached`() throws {
        hold(1, .revision(store.revision.next.next, try read("/kv/a")))
        write("a")
        #expect(due() == [])
        write("a")
        #expect(due() == [1])
    }

    @Test mutating func `a reinserted waiter is not woken again until the next event`() throws {
        hold(1, .transition(try local("/raft/transitions?wait=1s"), known: 3))
        waiters.wake(.transition)
        for (waiter, _) in waiters.due(in: store, at: .zero) { waiters.insert(waiter) }
        #expect(waiters.count == 1)
        #expect(due() == [])
        waiters.wakeAll()
        #expect(due() == [1])
    }

    @Test mutating func `a new leader's first entry wakes a transfer waiter without a revision change`()
        throws
    {
        write("a")
        #expect(due() == [])
        hold(1, .transfer(try transfer(), from: "n1", term: Term(1)))
        #expect(due() == [])
        store.skip(index: store.appliedIndex.next, term: Term(2))
        #expect(due() == [1])
    }

    @Test mutating func `each waiter expires at its deadline`() throws {
        hold(1, .change(try read("/kv/a?wait=1s&after=1")), until: 30)
        hold(2, .message(try local("/inbox/n1?wait=1s"), needsQuorum: false), until: 10)
        hold(3, .change(try read("/kv?wait=1s&after=1")), until: 20)
        #expect(waiters.deadline == .milliseconds(10))
        #expect(due(at: 9) == [])
        #expect(due(at: 10) == [-2])
        #expect(waiters.deadline == .milliseconds(20))
        write("a")
        #expect(due(at: 25) == [1, -3])
        #expect(waiters.isEmpty)
        #expect(waiters.deadline == .never)
    }

    @Test mutating func `closing a connection removes its waiter`() throws {
        hold(1, .change(try read("/kv/a?wait=1s&after=1")))
        hold(2, .change(try read("/kv/a?wait=1s&after=1")))
        hold(3, .message(try local("/inbox/n1?wait=1s"), needsQuorum: false))
        hold(4, .change(try read("/kv?wait=1s&after=1")))
        for slot in [1, 3, 4, 9] as [UInt32] { waiters.remove(handle(slot)) }
        // A later connection in the same slot is a different one.
        waiters.remove(RequestHandle(slot: 2, generation: 2))
        #expect(waiters.count == 1)
        write("a")
        waiters.wake(.inbox("n1"))
        #expect(due() == [2])
    }

    @Test mutating func `shutdown ends all waiters, including those added later`() throws {
        hold(1, .change(try read("/kv/a?wait=1s&after=1")))
        hold(2, .message(try local("/inbox/n1?wait=1s"), needsQuorum: false))
        waiters.endAll()
        #expect(due() == [-1, -2])
        hold(3, .revision(Revision(9), try read("/kv/a")))
        #expect(due() == [-3])
        #expect(waiters.deadline == .never)
    }

    @Test mutating func `the number of waiters is bounded`() throws {
        let plan = try read("/kv/a?wait=1s&after=1")
        for slot in 1..<UInt32(Waiters.limit) { hold(slot, .change(plan)) }
        #expect(!waiters.isFull)
        hold(UInt32(Waiters.limit), .change(plan))
        #expect(waiters.isFull)
        waiters.remove(handle(77))
        #expect(!waiters.isFull)
    }

    // MARK: Requests that wait in the state

    private func writePlan(_ target: String) throws -> WritePlan {
        guard case .write(let write) = plan(.post, target) else { throw Reports.Missing() }
        return write
    }

    private func request(_ number: UInt64) -> RequestID { RequestID(high: 1, low: number) }

    private mutating func wait(_ slot: UInt32, for number: UInt64, isRepeat: Bool = false) throws {
        let plan = try writePlan("/locks/a/acquire?wait=5s")
        waiters.insert(
            Waiter(
                handle: handle(slot),
                cause: .completion(of: request(number), plan, isRepeat: isRepeat), deadline: .never))
    }

    @Test mutating func `all waiters on a request are returned in arrival order when it ends`() throws {
        try wait(1, for: 2)
        try wait(2, for: 1)
        try wait(3, for: 2, isRepeat: true)
        waiters.needsRecheck = true
        write("any")
        #expect(due(at: 1_000_000) == [])
        #expect(waiters.requests == [request(1), request(2)])
        #expect(waiters.take(endOf: request(2)).map(\.handle) == [handle(1), handle(3)])
        #expect(waiters.take(endOf: request(2)).isEmpty)
        #expect(waiters.count == 1)
        waiters.endAll()
        #expect(due() == [-2])
    }

    @Test mutating func `removing one waiter on a request leaves the others waiting`() throws {
        try wait(1, for: 2)
        try wait(3, for: 2, isRepeat: true)
        waiters.remove(handle(1))
        #expect(waiters.requests == [request(2)])
        #expect(waiters.take(endOf: request(2)).map(\.handle) == [handle(3)])
        #expect(waiters.isEmpty && waiters.requests.isEmpty)
    }

    // MARK: Requests that are retried

    private let jobs = RowKey(.queue, "jobs")

    private mutating func wait(_ slot: UInt32, at row: RowKey, until end: Int = 50) throws -> RetryPlan {
        let plan = try writePlan("/queues/\(row == jobs ? "jobs" : "mails")/receive?wait=5s")
        waiters.insert(
            Waiter(
                handle: handle(slot), cause: .retry(plan), deadline: .milliseconds(end)))
        return try #require(plan.retry)
    }

    @Test mutating func `the oldest waiter on a row is retried first`() throws {
        let mails = RowKey(.queue, "mails")
        for slot: UInt32 in 1...4 { _ = try wait(slot, at: slot == 2 ? mails : jobs) }
        #expect(waiters.rows == [jobs, mails])
        waiters.remove(handle(1))
        #expect(waiters.takeOldest(at: jobs, asOf: .zero)?.handle == handle(3))
        #expect(waiters.takeOldest(at: jobs, asOf: .zero)?.handle == handle(4))
        #expect(waiters.takeOldest(at: jobs, asOf: .zero) == nil)
        #expect(waiters.takeOldest(at: mails, asOf: .zero)?.handle == handle(2))
        #expect(waiters.isEmpty && waiters.rows.isEmpty)
    }

    @Test mutating func `ineligible waiters are checked again only after a new entry or waiter`() throws {
        let mails = RowKey(.queue, "mails")
        for slot: UInt32 in 1...3 { _ = try wait(slot, at: slot == 3 ? mails : jobs) }
        var checks = 0
        func refuse(_: WritePlan) -> Bool {
            checks += 1
            return false
        }
        for _ in 0..<10 { _ = waiters.takeOldest(at: jobs, asOf: LogIndex(1), where: refuse) }
        #expect(checks == 2)
        #expect(waiters.takeOldest(at: mails, asOf: LogIndex(1))?.handle == handle(3))
        _ = try wait(4, at: jobs)
        _ = waiters.takeOldest(at: jobs, asOf: LogIndex(1), where: refuse)
        #expect(checks == 5)
        #expect(waiters.takeOldest(at: jobs, asOf: LogIndex(2))?.handle == handle(1))
    }

    @Test mutating func `a claim for several task kinds waits on those kinds and its worker`() throws {
        let plan = try writePlan("/tasks/claim?worker=w&kinds=b,a,b&wait=5s")
        hold(1, .retry(plan))
        #expect(Set(waiters.rows) == [RowKey(.taskLane, "a"), RowKey(.taskLane, "b"), RowKey(.worker, "w")])
        #expect(waiters.takeOldest(at: RowKey(.taskLane, "b"), asOf: .zero)?.handle == handle(1))
        #expect(waiters.rows.isEmpty)
    }

    @Test mutating func `a retried waiter keeps its original deadline`() throws {
        let options = try wait(1, at: jobs)
        _ = waiters.takeOldest(at: jobs, asOf: .zero)
        #expect(waiters.waitDeadline(of: handle(1), options, since: .milliseconds(40)) == .milliseconds(50))
        #expect(
            waiters.waitDeadline(of: handle(1), options, since: .milliseconds(40)) == .milliseconds(5_040))
    }

    @Test mutating func `a rejected retry does not pass its deadline to the connection's next request`()
        throws
    {
        let options = try wait(1, at: jobs)
        _ = waiters.takeOldest(at: jobs, asOf: .zero)
        #expect(waiters.finishRetry(handle(1)) == true)
        #expect(waiters.finishRetry(handle(1)) == false)
        #expect(
            waiters.waitDeadline(of: handle(1), options, since: .milliseconds(40)) == .milliseconds(5_040))
    }

    @Test mutating func `a postponed retry fires on time, but only if the row has waiters`() throws {
        waiters.postpone(jobs, to: .milliseconds(10))
        #expect(waiters.deadline == .never)
        _ = try wait(1, at: jobs)
        waiters.postpone(jobs, to: .milliseconds(10))
        #expect(waiters.deadline == .milliseconds(10))
        #expect(waiters.takePostponed(at: .milliseconds(9)).isEmpty)
        #expect(waiters.takePostponed(at: .milliseconds(10)) == [jobs])
        #expect(waiters.takePostponed(at: .milliseconds(10)).isEmpty)
        #expect(waiters.deadline == .milliseconds(50))
        #expect(due(at: 49) == [])
        #expect(due(at: 50) == [-1])
        #expect(waiters.deadline == .never)
    }

    @Test mutating func `waiters retried many times expire once, by deadline and then arrival order`()
        throws
    {
        for (slot, end) in [60, 50, 60, 70].enumerated() {
            _ = try wait(UInt32(slot + 1), at: jobs, until: end)
        }
        for _ in 0..<1_000 {
            let taken = waiters.takeOldest(at: jobs, asOf: .zero)
            let (oldest, plan) = try #require(taken)
            let end = waiters.waitDeadline(of: oldest, try #require(plan.retry), since: .zero)
            waiters.insert(Waiter(handle: oldest, cause: .retry(plan), deadline: end))
        }
        #expect(due(at: 49) == [])
        #expect(due(at: 55) == [-2])
        #expect(waiters.deadline == .milliseconds(60))
        #expect(due(at: 60) == [-1, -3])
        waiters.endAll()
        #expect(due() == [-4])
        #expect(waiters.isEmpty && waiters.deadline == .never)
    }
}
