import Consensus
import Primitives
import Store
import Testing

@testable import Simulator

/// Deliberately violates each invariant about groups, jobs, schedules, and the locks that clients believe
/// they hold.
struct InvariantGroupTests {
    /// The members of a four-partition group, with the invariant that observes them.
    private struct Members {
        let invariant = PartitionsHaveOneWorker()
        let scene: Scene
        var script = CoordinationScript()
        var now = Instant.zero

        init() throws {
            scene = try Scene(invariant)
            try ask(
                PutGroup {
                    ($0.group, $0.partitions, $0.strategy, $0.revocationTimeout) = ("g", 4, .sticky, 1_000)
                })
        }

        /// Sends a request and delivers its response a millisecond later.
        @discardableResult mutating func ask(_ action: any Action) throws -> GroupOutcome? {
            var record = OperationRecord(
                number: 0, client: 0, node: 0,
                action: .write(.act(action), forwards: true), invoked: now)
            try invariant.handle(.invoked(record), scene.observations)
            let outcome = try #require(try script.apply(.act(action)).outcome)
            now = now + .milliseconds(1)
            record.outcome = .written(outcome)
            record.returned = now
            try invariant.handle(.returned(record), scene.observations)
            return outcome.output()
        }

        mutating func join(_ worker: String, for milliseconds: Int64 = 3_000) throws -> GroupAssignment {
            let outcome = try ask(
                JoinGroup { ($0.group, $0.worker, $0.timeToLive) = ("g", worker, milliseconds) })
            guard case .joined(let assignment, _, _)? = outcome else { throw Missing() }
            return assignment
        }
    }

    private struct Missing: Error {}

    @Test func `I54: accepts members that release partitions before others take them over`() throws {
        var members = try Members()
        #expect(try members.join("a").partitions.count == 4)
        #expect(try members.join("b").partitions.isEmpty)
        let generation = try members.join("a").generation
        try members.ask(SyncGroup { ($0.group, $0.worker, $0.generation) = ("g", "a", generation) })
        #expect(try members.join("b").partitions.count == 2)
        try members.ask(LeaveGroup { ($0.group, $0.worker) = ("g", "a") })
        #expect(try members.join("b").partitions.count == 4)
    }

    @Test(arguments: [(900, true), (1_000, false)])
    func `I54: detects a partition reassigned while its owner may still be processing it`(
        milliseconds: Int, isEarly: Bool
    ) throws {
        var members = try Members()
        _ = try members.join("a")
        members.now = members.now + .milliseconds(milliseconds)
        // The store removes the member without the member's knowledge.
        _ = try members.script.apply(.act(LeaveGroup { ($0.group, $0.worker) = ("g", "a") }))
        if isEarly {
            expectViolation("I54") { _ = try members.join("b") }
        } else {
            #expect(try members.join("b").partitions.count == 4)
        }
    }

    @Test(arguments: [(900, true), (1_000, false)])
    func `I57: detects an election won while the previous holder may still believe it leads`(
        milliseconds: Int, isEarly: Bool
    ) throws {
        let invariant = HoldersStopInTime()
        let scene = try Scene(invariant)
        var script = CoordinationScript()
        let office = LockID(.election, "e")
        var now = Instant.zero
        func campaign(_ owner: String) throws -> UInt64 {
            let action = Store.Operation.act(
                AcquireLock(LockRequest(office, owner: owner, timeToLive: 1_000)))
            var record = OperationRecord(
                number: 0, client: 0, node: 0, action: .write(action, forwards: true), invoked: now)
            let outcome = try #require(try script.apply(action).outcome)
            record.outcome = .written(outcome)
            record.returned = now
            try invariant.handle(.returned(record), scene.observations)
            guard case .coordinated(.lock(.granted(let grant))) = outcome else { throw Missing() }
            return grant.token
        }
        let token = try campaign("a")
        now = now + .milliseconds(milliseconds)
        // The store releases the leadership without the holder's knowledge.
        _ = try script.apply(.act(ReleaseLock(office, token: token)))
        if isEarly {
            expectViolation("I57") { _ = try campaign("b") }
        } else {
            #expect(try campaign("b") > token)
        }
    }

    @Test func `I55: detects a completed job part that is reassigned, or whose result is replaced`() throws {
        var script = CoordinationScript()
        let invariant = JobsMatchModel()
        func judge(_ applied: StoreGhost.Applied) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        func apply(_ command: any JobAction) throws -> StoreGhost.Applied {
            try script.apply(.act(command))
        }
        let begun = try apply(BeginJob(NewJob(.list([[1], [2]]))))
        try judge(begun)
        guard case .coordinated(.job(.started(let id, _)))? = begun.outcome else { throw Missing() }
        let claim = try apply(ClaimPart(id, worker: "w"))
        try judge(claim)
        guard case .coordinated(.job(.claimed(let part?)))? = claim.outcome else { throw Missing() }
        let done = try apply(CompletePart(id, part: part.part, token: part.token, .other, [7]))
        var changed = done
        changed.coordination?.jobs?.results[id] = [part.part: [8]]
        try judge(done)
        expectViolation("I55") { try judge(changed) }
        expectViolation("I55") { try judge(claim) }
        var refused = try apply(CompletePart(id, part: part.part, token: part.token + 1, .other, [8]))
        try judge(refused)
        refused.outcome = .coordinated(.job(.done(id, part: part.part)))
        expectViolation("I55") { try judge(refused) }
    }

    @Test func `I56: detects a schedule that fires early, or twice in one minute`() throws {
        var script = CoordinationScript()
        let invariant = SchedulesKeepTime()
        func judge(_ applied: StoreGhost.Applied) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        let plan = SchedulePlan(try Cron("*/1 * * * *"), NewTask(kind: "a", payload: []))
        let made = try script.apply(.act(PutSchedule("every-minute", plan)))
        try judge(made)
        var timer: UInt64 = 0
        for case .armed(let number, _) in try #require(made.coordination).notifications { timer = number }
        script.time = WallTime(milliseconds: 61_000)
        let fired = try script.apply(.coordinate(.timers(.fire(term: Term(1), [timer]))))
        #expect(fired.coordination?.work?.tasks.count == 1)
        var early = fired
        early.coordination?.work?.time = WallTime(milliseconds: 59_000)
        expectViolation("I56") { try judge(early) }
        try judge(made)
        try judge(fired)
        // Pretend that a task was added before the next minute.
        var twice = fired
        twice.coordination?.work?.schedules[0] = try #require(made.coordination?.work?.schedules.first)
        expectViolation("I56") { try judge(twice) }
    }
}
