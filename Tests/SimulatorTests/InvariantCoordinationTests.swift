import Consensus
import Primitives
import Replication
import Store
import Testing

@testable import Simulator

/// A log of commands about leases, locks and queues, applied one by one.
struct CoordinationScript {
    private var keyspace = Keyspace()
    private(set) var index = LogIndex.zero
    /// The leader's wall-clock time.
    var time = WallTime(milliseconds: 0)

    mutating func apply(_ operation: Store.Operation, once: IdempotencyKey? = nil) throws
        -> StoreGhost.Applied
    {
        index = index.next
        let id = RequestID(high: 0, low: index.rawValue)
        let command = Command(
            requestID: id, time: time, operation: operation, idempotencyKey: once)
        let outcome = keyspace.apply(command, index: index, term: Term(1))
        let entry = EntryRegistry.RecordedEntry(
            term: Term(1), previousTerm: .zero, content: 0, chain: 0, kind: .command,
            payload: command.encode(), createdAt: .zero)
        let ghost = try #require(CoordinationGhost(of: entry, keyspace.takeNotifications(), keyspace))
        return StoreGhost.Applied(
            state: Fingerprint(keyspace), request: id, outcome: outcome, kind: .command, coordination: ghost)
    }
}

/// Deliberately violates each invariant about leases, locks, queues and outcomes.
struct InvariantCoordinationTests {
    private let lock = LockID(.lock, "k")

    private func acquire(_ owner: String, _ mode: LockMode, wait: Int64 = 0) -> Store.Operation {
        .act(AcquireLock(LockRequest(lock, owner: owner, mode: mode, wait: wait)))
    }

    private func entry(_ index: UInt64, _ operation: Store.Operation) -> Entry {
        let command = Command(
            requestID: RequestID(high: 0, low: index), time: WallTime(milliseconds: 0), operation: operation)
        return Entry(
            index: LogIndex(index), term: Term(1), kind: .command, payload: command.encode())
    }

    /// Grants a one-second lease in entry 2 and fires its timer in entry 3, after the given delay.
    private func expire(after milliseconds: Int, _ listener: any SimulationEventListener) throws -> Scene {
        let scene = try Scene(listener)
        try scene.elect(0, term: 1)
        let opening = Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: [])
        try scene.commit([opening], by: 0)
        let grant = GrantLease(LeaseSettings(id: "L", timeToLive: 1_000))
        try scene.commit([entry(2, .act(grant))], by: 0)
        let timer = try #require(scene.observations.store.keyspace.lease("L")).timer
        scene.observations.time = scene.observations.time + .milliseconds(milliseconds)
        try scene.commit([entry(3, .coordinate(.timers(.fire(term: Term(1), [timer]))))], by: 0)
        #expect(scene.observations.store.keyspace.lease("L") == nil)
        return scene
    }

    @Test func `I37: detects a lease that expires early`() throws {
        _ = try expire(after: 960, NoEarlyExpiry())
        expectViolation("I37") { _ = try self.expire(after: 940, NoEarlyExpiry()) }
    }

    @Test func `I38: detects a node that does not track a lease timer`() throws {
        let invariant = TimersFire()
        let scene = try Scene(invariant)
        var keyspace = Keyspace()
        let grant = GrantLease(LeaseSettings(id: "L", timeToLive: 1_000))
        let command = Command(
            requestID: .none, time: WallTime(milliseconds: 0), operation: .act(grant))
        _ = keyspace.apply(command, index: LogIndex(1), term: Term(1))
        scene.source.timers = TimerQueue()
        try scene.tell(.ended)
        scene.source.keyspaces[0] = keyspace
        expectViolation("I38") { try scene.tell(.ended) }
    }

    @Test func `I42: detects two lock holders, a skipped waiter and a non-increasing token`() throws {
        var script = CoordinationScript()
        let invariant = LocksMatchModel()
        func judge(_ applied: StoreGhost.Applied, _ invariant: LocksMatchModel) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        let first = try script.apply(acquire("a", .read))
        try judge(first, invariant)
        try judge(try script.apply(acquire("w", .write, wait: 1_000)), invariant)
        var last = try script.apply(acquire("b", .read, wait: 1_000))
        // Pretend that the reader skipped ahead of the writer.
        let good = try #require(last.coordination)
        last.coordination?.locks[0].waiters.removeLast()
        expectViolation("I42") { try judge(last, invariant) }
        // Pretend that the first holder was granted the lock again with the same token.
        let other = LocksMatchModel()
        try judge(first, other)
        let token = try #require(first.coordination?.locks[0].holders.first?.token)
        var again = CoordinationScript()
        _ = try again.apply(acquire("a", .read))
        let released = try again.apply(.act(ReleaseLock(lock, token: token)))
        try judge(released, other)
        expectViolation("I42") { try judge(first, other) }
        #expect(good.locks[0].waiters.count == 2)
    }

    @Test func `I42: detects keys that outlive their lease`() throws {
        var script = CoordinationScript()
        let invariant = LocksMatchModel()
        let terms = LeaseSettings(id: "L", timeToLive: 1_000)
        let steps: [Store.Operation] = [
            .act(GrantLease(terms)),
            .leasedPut(
                key: Array("x1".utf8), value: [], guard: nil, returnPrevious: false, lease: .existing("L")),
        ]
        for step in steps {
            let applied = try script.apply(step)
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        let applied = try script.apply(.act(RevokeLease(id: "L")))
        var ghost = try #require(applied.coordination)
        #expect(ghost.keys.isEmpty && ghost.leases.isEmpty)
        ghost.keys[Array("x1".utf8)] = .some(nil)
        expectViolation("I42") { try invariant.check(applied, ghost, term: Term(1), script.index) }
    }

    @Test func `I47: detects a queue message that is lost, or redelivered after its ack`() throws {
        var script = CoordinationScript()
        let invariant = QueueDelivery()
        func judge(_ applied: StoreGhost.Applied) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        try judge(try script.apply(.act(Enqueue { ($0.queue, $0.message.body) = ("q", [1]) })))
        let receive = ReceiveMessages { ($0.queue, $0.visibility) = ("q", 1_000) }
        let received = try script.apply(.act(receive))
        try judge(received)
        guard let receipt = received.outcome?.output(ReceivedMessages.self)?.items.first?.receipt else {
            Issue.record("nothing was received")
            return
        }
        let done = try script.apply(
            .act(AcknowledgeMessage { ($0.queue, $0.receipt) = ("q", receipt) }))
        var lost = done
        lost.outcome = .rejected(.coordination(.queue(.receiptExpired(receipt))))
        expectViolation("I47") { try judge(lost) }
        try judge(done)
        expectViolation("I47") { try judge(received) }
    }

    @Test func `I48: detects a retried request that is applied again or gets a different response`() throws {
        var script = CoordinationScript()
        let invariant = IdempotencyHolds()
        let once = IdempotencyKey(key: "a", fingerprint: 1)
        let add = Store.Operation.increment(key: Array("xn".utf8), by: 1)
        func judge(_ applied: StoreGhost.Applied, _ outcome: Outcome?, after before: Fingerprint) throws {
            try invariant.check(once, try #require(outcome), applied, before, script.index)
        }
        let first = try script.apply(add, once: once)
        try judge(first, first.outcome, after: Fingerprint())
        let second = try script.apply(add, once: once)
        try judge(second, second.outcome, after: first.state)
        expectViolation("I48") { try judge(second, second.outcome, after: Fingerprint()) }
        expectViolation("I48") { try judge(second, first.outcome, after: first.state) }
        let other = Outcome.replayed(.rejected(.overflow), original: first.request)
        expectViolation("I48") { try judge(second, other, after: first.state) }
    }

    @Test func `I49: detects a cancelled request that is applied`() throws {
        let scene = try Scene(CancelledIsNeverApplied())
        try scene.elect(0, term: 1)
        let opening = Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: [])
        let id = RequestID(high: 9 << 16, low: 99)
        let cancel = entry(2, .coordinate(.cancel(.id(id))))
        try scene.commit([opening, cancel], by: 0)
        var applied = try #require(scene.observations.store.applied(at: LogIndex(2)))
        applied.request = id
        applied.outcome = .rejected(.cancelled)
        let invariant = CancelledIsNeverApplied()
        try invariant.handle(.firstCommitted(0, from: LogIndex(1), upTo: LogIndex(2)), scene.observations)
        try invariant.check(applied, LogIndex(3), scene.observations)
        applied.outcome = .rejected(.overflow)
        expectViolation("I49") { try invariant.check(applied, LogIndex(3), scene.observations) }
    }
}
