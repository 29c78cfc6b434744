import Consensus
import Primitives
import Replication
import Store
import Testing

@testable import Simulator

/// Deliberately violates each invariant about fences, barriers, and retries of waiting requests.
struct InvariantFenceTests {
    private let lock = LockID(.lock, "k")
    private let put = Store.Operation.put(
        key: Array("x1".utf8), value: [1], guard: nil, returnPrevious: false)

    private func acquire(_ owner: String, wait: Int64 = 0) -> Store.Operation {
        .act(AcquireLock(LockRequest(lock, owner: owner, wait: wait)))
    }

    private func release(_ token: UInt64) -> Store.Operation {
        .act(ReleaseLock(lock, token: token))
    }

    private func arrive(_ member: String, lease: String? = nil) -> Store.Operation {
        arrive { ($0.member, $0.wait, $0.lease, $0.parties) = (member, 1_000, lease, 3) }
    }

    private func arrive(_ say: (inout Arrival) -> Void) -> Store.Operation {
        .act(
            ArriveAtBarrier {
                $0.barrier = "b"
                say(&$0.arrival)
            })
    }

    private func token(_ applied: StoreGhost.Applied) throws -> UInt64 {
        try #require(applied.coordination?.locks.first?.holders.first?.token)
    }

    @Test
    func `I43: detects a write applied with a stale fence, or rejected with a valid one`()
        throws
    {
        var script = CoordinationScript()
        let invariant = FencesHold()
        func judge(_ applied: StoreGhost.Applied, _ before: Fingerprint?) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, before: before, script.index)
        }
        let first = try script.apply(acquire("a"))
        try judge(first, nil)
        let old = Fence(lock, token: try token(first))
        let good = try script.apply(.fenced([old], put))
        guard case .put? = good.outcome else {
            Issue.record("a valid fence was refused: \(good)")
            return
        }
        try judge(good, first.state)
        var refused = good
        refused.outcome = .rejected(.fenceStale(old, current: old.token))
        expectViolation("I43") { try judge(refused, first.state) }
        try judge(try script.apply(release(old.token)), nil)
        // The write is rejected even though the lock is now free.
        let late = try script.apply(.fenced([old], put))
        #expect(late.outcome == .rejected(.fenceStale(old, current: nil)))
        try judge(late, good.state)
        expectViolation("I43") { try judge(late, first.state) }
        var done = late
        done.outcome = good.outcome
        expectViolation("I43") { try judge(done, good.state) }
        let second = try script.apply(acquire("b"))
        try judge(second, nil)
        let stale = try script.apply(.fenced([old], put))
        try judge(stale, late.state)
        var wrong = stale
        wrong.outcome = .rejected(.fenceStale(old, current: old.token))
        expectViolation("I43") { try judge(wrong, late.state) }
        wrong.outcome = good.outcome
        expectViolation("I43") { try judge(wrong, late.state) }
    }

    @Test func `I43: detects a fenced write whose fence was dropped before it reached the log`() throws {
        let invariant = FencesHold()
        let scene = try Scene(invariant)
        try scene.elect(0, term: 1)
        let id = RequestID(high: 9 << 16, low: 3)
        let command = Command(
            requestID: id, time: WallTime(milliseconds: 0), operation: put)
        let opening = Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: [])
        let entry = Entry(index: LogIndex(2), term: Term(1), kind: .command, payload: command.encode())
        try scene.commit([opening, entry], by: 0)
        let outcome = try #require(scene.observations.store.applied(at: LogIndex(2))?.outcome)
        func reported(_ outcome: Outcome) -> OperationRecord {
            let fenced = Store.Operation.fenced([Fence(lock, token: 7)], put)
            var record = OperationRecord(
                number: 0, client: 0, node: 0, action: .write(fenced, forwards: true), invoked: .zero)
            record.requestID = id
            record.outcome = .written(outcome)
            return record
        }
        let rejection = Outcome.rejected(.fenceStale(Fence(lock, token: 7), current: nil))
        try invariant.handle(.returned(reported(rejection)), scene.observations)
        expectViolation("I43") { try invariant.handle(.returned(reported(outcome)), scene.observations) }
    }

    @Test func `I48: a retry of a waiting request must return the final outcome once there is one`() throws {
        var script = CoordinationScript()
        let invariant = IdempotencyHolds()
        let once = IdempotencyKey(key: "a", fingerprint: 1)
        func judge(_ applied: StoreGhost.Applied, _ outcome: Outcome?, after before: Fingerprint) throws {
            try invariant.check(once, try #require(outcome), applied, before, script.index)
            invariant.settle(try #require(applied.coordination).notifications)
        }
        let holder = try script.apply(acquire("h"))
        let first = try script.apply(acquire("w", wait: 1_000), once: once)
        try judge(first, first.outcome, after: holder.state)
        let parked = try script.apply(acquire("w", wait: 1_000), once: once)
        #expect(parked.outcome == .replayed(try #require(first.outcome), original: first.request))
        try judge(parked, parked.outcome, after: first.state)
        let given = try script.apply(release(try token(holder)))
        invariant.settle(try #require(given.coordination).notifications)
        let reported = try script.apply(acquire("w", wait: 1_000), once: once)
        guard case .replayed(.coordinated(.lock(.granted)), _)? = reported.outcome else {
            Issue.record("\(reported)")
            return
        }
        try judge(reported, reported.outcome, after: given.state)
        expectViolation("I48") { try judge(reported, parked.outcome, after: given.state) }
    }

    @Test func `I50: detects a barrier that opens early, or does not break when a party is lost`() throws {
        var script = CoordinationScript()
        let invariant = BarriersMatchModel()
        func judge(_ applied: StoreGhost.Applied, by invariant: BarriersMatchModel) throws {
            try invariant.check(applied, try #require(applied.coordination), term: Term(1), script.index)
        }
        let grant = GrantLease(LeaseSettings(id: "L", timeToLive: 1_000))
        let other = BarriersMatchModel()
        for operation in [.act(grant), arrive("p")] {
            let applied = try script.apply(operation)
            try judge(applied, by: invariant)
            try judge(applied, by: other)
        }
        let second = try script.apply(arrive("q", lease: "L"))
        var early = second
        early.outcome = .done(BarrierOutcome.released(generation: 1, index: 2, parties: 3))
        expectViolation("I50") { try judge(early, by: other) }
        try judge(second, by: invariant)
        try judge(try script.apply(arrive("p")), by: invariant)
        let broken = try script.apply(.act(RevokeLease(id: "L")))
        #expect(broken.coordination?.barriers.first?.state.broken == .leaseEnded(member: "q"))
        var unreported = broken
        unreported.coordination?.notifications.removeAll()
        expectViolation("I50") { try judge(unreported, by: invariant) }
    }

    @Test func `I50: the barrier model covers generations, leaving together and one-shot barriers`() throws {
        var script = CoordinationScript()
        let invariant = BarriersMatchModel()
        func leave(_ member: String, wait: Int64 = 0) -> Store.Operation {
            .act(LeaveBarrier { ($0.barrier, $0.member, $0.wait) = ("b", member, wait) })
        }
        func put(_ parties: Int, _ generations: BarrierSettings.Generations = .cyclic) -> Store.Operation {
            .act(
                PutBarrier {
                    ($0.barrier, $0.settings.parties, $0.settings.generations) = ("b", parties, generations)
                })
        }
        let operations: [Store.Operation] = [
            arrive("p"), arrive("q"), arrive("r"), leave("p", wait: 500), leave("q", wait: 500), leave("r"),
            arrive("p"), leave("p"), arrive("p"), arrive("q"), arrive("r"), leave("q", wait: 500),
            arrive("r"), arrive("p"), arrive("q"), leave("x"), .act(ResetBarrier { $0.barrier = "b" }),
            put(2, .once),
            arrive { ($0.member, $0.wait) = ("p", 5) },
            arrive { ($0.member, $0.wait) = ("q", 5) },
            arrive { ($0.member, $0.wait) = ("r", 5) }, arrive("p"), leave("q"),
            arrive { ($0.member, $0.generation) = ("q", 9) },
            put(3),
            .act(DeleteBarrier { $0.barrier = "b" }), leave("q"),
        ]
        var reported: Set<String> = []
        for operation in operations {
            let applied = try script.apply(operation)
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
            if let fate = applied.outcome.flatMap({ BarrierModel.ExpectedResult($0) }) {
                reported.insert("\(fate)".prefix { $0 != "(" }.description)
            }
        }
        #expect(
            reported.isSuperset(of: [
                "waiting", "released", "leaving", "left", "withdrawn", "reset", "refused",
            ]))
    }
}
