import Consensus
import Primitives
import Store
import Testing

@testable import Simulator

/// Deliberately violates each invariant about tasks, workers and logged messages.
struct InvariantWorkTests {
    private let claim: any TaskAction = ClaimTasks(worker: "w", kinds: [], maximum: 1)

    private func add(after: [TaskID] = []) -> any TaskAction {
        var task = NewTask(kind: "a", payload: [1])
        task.after = after
        task.timeout = 1_000
        return AddTask(task)
    }

    private func judge(
        _ invariant: TasksMatchModel, _ applied: StoreGhost.Applied, _ script: CoordinationScript
    ) throws {
        let ghost = try #require(applied.coordination)
        try invariant.check(applied, ghost, term: Term(1), script.index)
    }

    /// Adds, claims and completes a task, and returns the result of each entry.
    private func finish(
        _ script: inout CoordinationScript
    ) throws -> (id: TaskID, token: UInt64, steps: [StoreGhost.Applied]) {
        var steps: [StoreGhost.Applied] = []
        for command in [add(), claim] { steps.append(try script.apply(.act(command))) }
        guard case .coordinated(.task(.claimed(let claimed)))? = steps[1].outcome else { throw Missing() }
        let task = try #require(claimed.first)
        steps.append(
            try script.apply(.act(CompleteTask(task.id, token: task.token, result: [2]))))
        return (task.id, task.token, steps)
    }

    private struct Missing: Error {}

    @Test func `I51: detects a finished task that is reassigned, or completed with another token`() throws {
        var script = CoordinationScript()
        let invariant = TasksMatchModel()
        let (id, token, steps) = try finish(&script)
        for step in steps { try judge(invariant, step, script) }
        expectViolation("I51") { try judge(invariant, steps[1], script) }
        // A second completion with the same token gets the same response; one with another token is rejected.
        let again = try script.apply(.act(CompleteTask(id, token: token, result: [])))
        try judge(invariant, again, script)
        var late = try script.apply(.act(CompleteTask(id, token: token - 1, result: [])))
        try judge(invariant, late, script)
        late.outcome = .coordinated(.task(.completed(id)))
        expectViolation("I51") { try judge(invariant, late, script) }
    }

    @Test func `I51: detects a task that becomes ready before its dependency completes`() throws {
        var script = CoordinationScript()
        let invariant = TasksMatchModel()
        let first = try script.apply(.act(add()))
        try judge(invariant, first, script)
        guard case .coordinated(.task(.added(let id, _, _)))? = first.outcome else { throw Missing() }
        let second = try script.apply(.act(add(after: [id])))
        try judge(invariant, second, script)
        // Pretend that the dependency was a different, completed task.
        var other = CoordinationScript()
        _ = try finish(&other)
        let ready = try other.apply(.act(add(after: [id])))
        let blind = TasksMatchModel()
        try judge(blind, first, script)
        expectViolation("I51") { try judge(blind, ready, other) }
    }

    @Test func `I51: detects a worker that keeps its tasks after its lease expires`() throws {
        var script = CoordinationScript()
        let invariant = TasksMatchModel()
        let register: any TaskAction = RegisterWorker(worker: "w", timeToLive: 500, capacity: 2, labels: [])
        for command in [register, add(), claim] {
            try judge(invariant, try script.apply(.act(command)), script)
        }
        let before = try script.apply(.act(add()))
        try judge(invariant, before, script)
        let lease = try #require(before.coordination?.leases.first)
        let fired = try script.apply(.coordinate(.timers(.fire(term: Term(1), [lease.timer]))))
        var kept = fired
        kept.coordination?.work?.tasks = before.coordination?.work?.tasks ?? []
        expectViolation("I51") { try judge(invariant, kept, script) }
    }

    @Test(arguments: [1, 2]) func `I51: a rewind that leaves a ready task in the future`(stale: Int) throws {
        var script = CoordinationScript()
        let (correct, faulty) = (TasksMatchModel(), TasksMatchModel())
        var before: [TaskRecord] = []
        for milliseconds: Int64 in [45_000, 100_000, 110_000] {
            script.time = WallTime(milliseconds: milliseconds)
            let added = try script.apply(.act(add()))
            for invariant in [correct, faulty] { try judge(invariant, added, script) }
            before = added.coordination?.work?.tasks ?? []
        }
        script.time = WallTime(milliseconds: 50_000)
        let rewind = Store.Operation.coordinate(.timers(.rewind(term: Term(1), to: script.time)))
        let rewound = try script.apply(rewind)
        // The second task moves to 40 s and overtakes the first, which is allowed.
        try judge(correct, rewound, script)
        var wrong = rewound
        wrong.coordination?.work?.tasks[stale] = before[stale]
        expectViolation("I51") { try judge(faulty, wrong, script) }
    }

    @Test func `I52: detects a task claim or a message that expires early`() throws {
        for (milliseconds, isEarly) in [(960, false), (940, true)] {
            var script = CoordinationScript()
            let letter = OutgoingMessage {
                ($0.to, $0.timeToLive) = ([.init(inbox: "n1", isNode: true)], 1_000)
            }
            let tasks = [Store.Operation.act(add()), .act(claim)]
            for steps in [tasks, [.act(SendLoggedMessage(letter))]] {
                let invariant = NoEarlyWorkExpiry()
                var timer: UInt64 = 0
                func look(_ operation: Store.Operation, after milliseconds: Int) throws {
                    let applied = try script.apply(operation)
                    let ghost = try #require(applied.coordination)
                    for case .armed(let number, _) in ghost.notifications { timer = number }
                    let made = Instant.zero + .milliseconds(milliseconds)
                    try invariant.check(applied, ghost, EntryTime(index: script.index, createdAt: made))
                }
                for step in steps { try look(step, after: 0) }
                let fire = Store.Operation.coordinate(.timers(.fire(term: Term(1), [timer])))
                if isEarly {
                    expectViolation("I52") { try look(fire, after: milliseconds) }
                } else {
                    try look(fire, after: milliseconds)
                }
            }
        }
    }

    @Test func `I53: detects a message that is lost, reappears or is reordered`() throws {
        var script = CoordinationScript()
        let invariant = MessagesInOneOrder()
        func judge(_ applied: StoreGhost.Applied) throws {
            let ghost = try #require(applied.coordination)
            try invariant.check(applied, ghost, term: Term(1), script.index)
        }
        func send() throws -> StoreGhost.Applied {
            let letter = OutgoingMessage {
                ($0.to, $0.timeToLive) = (
                    [.init(inbox: "n1", isNode: true), .init(inbox: "p0", isNode: false)], 1_000
                )
            }
            return try script.apply(.act(SendLoggedMessage(letter)))
        }
        let register = RegisterParticipant(name: "p0", home: "n1", moves: false, timeToLive: 1_000)
        try judge(try script.apply(.act(register)))
        try judge(try send())
        let second = try send()
        let inboxes = try #require(second.coordination?.inboxes)
        #expect(inboxes.messages["n1"]?.count == 2 && inboxes.messages["p0"]?.count == 2)
        try judge(second)
        let number = try #require(inboxes.messages["p0"]?.first?.offset)
        let take = try script.apply(.act(AcknowledgeInbox(inbox: "p0", [number])))
        try judge(take)
        expectViolation("I53") { try judge(take) }
        var third = try send()
        third.coordination?.inboxes?.messages["n1"]?.swapAt(0, 1)
        expectViolation("I53") { try judge(third) }
        var lost = try send()
        lost.coordination?.inboxes?.messages["p0"]?.removeFirst()
        expectViolation("I53") { try judge(lost) }
    }
}
