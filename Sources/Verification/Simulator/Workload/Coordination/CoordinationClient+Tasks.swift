// The workload for tasks: a client adds tasks, and works on those of other clients.

import Primitives
import Store

/// A client's knowledge of tasks, jobs, messages and its group. Lists have the newest element last.
struct WorkState: Sendable {
    /// The tasks that the client knows of.
    var tasks: [TaskID] = []
    /// The client's task claims. Old claims are kept, because the client deliberately uses them too.
    var claims: [(task: TaskID, token: UInt64)] = []
    /// The messages that the client has seen in an inbox.
    var seen: (inbox: String, numbers: [UInt64])?
    /// A job that the client believes to be running.
    var job: JobID?
    /// The job parts that the client has claimed. Old claims are kept, because the client deliberately uses
    /// them too.
    var parts: [PartClaimRecord] = []
    var membership = GroupMembership()
}

extension CoordinationClient {
    /// Returns a random task command.
    mutating func task() -> any TaskAction {
        if !work.claims.isEmpty, random.happens(350_000) { return continueTask() }
        switch random.below(20) {
        case 0...6: return AddTask(newTask())
        case 7...13: return claimTasks()
        case 14...17:
            return RegisterWorker(
                worker: worker(), timeToLive: longSpan(),
                capacity: random.coinFlip() ? 1 : random.number(in: 2...3),
                labels: random.coinFlip() ? ["big"] : [])
        case 18: return RemoveWorker(worker: worker())
        default: return work.tasks.isEmpty ? AddTask(newTask()) : CancelTask(random.pick(work.tasks))
        }
    }

    /// Returns the next action on a claimed task: on the last one claimed, or on an older one whose claim may
    /// have expired.
    mutating func continueTask() -> any TaskAction {
        guard let last = work.claims.last else { return claimTasks() }
        let (task, token) = random.happens(250_000) ? random.pick(work.claims) : last
        let choice = random.below(20)
        if choice < 6 {
            // Return to this task soon.
            followUp = .continueTask
            return choice == 0
                ? ReportTaskProgress(task, token: token, Array(uniqueName().utf8))
                : HeartbeatTask(task, token: token)
        }
        if !random.happens(200_000) { work.claims.removeAll { $0.token == token } }
        switch choice {
        case 6...14: return CompleteTask(task, token: token, result: Array(uniqueName().utf8))
        case 15...16: return FailTask(task, token: token, reason: [], isFinal: random.happens(200_000))
        case 17...18: return ReleaseTask(task, token: token)
        default: return CancelTask(task)
        }
    }

    mutating func newTask() -> NewTask {
        var task = NewTask(kind: random.happens(700_000) ? "a" : "b", payload: Array(uniqueName().utf8))
        if random.happens(200_000) { task.labels = ["big"] }
        if random.happens(200_000) { task.priority = 1 }
        if random.happens(150_000) { task.start = .after(span()) }
        if random.happens(300_000), !work.tasks.isEmpty {
            // Often depend on the two newest tasks, because they are probably both still unfinished.
            let others =
                random.coinFlip()
                ? Array(work.tasks.suffix(2)) : [random.pick(work.tasks), random.pick(work.tasks)]
            task.after = Set(others).sorted()
        }
        if random.happens(150_000) { task.dedupe = "t\(random.below(6))" }
        task.maximumAttempts = UInt32(random.number(in: 1...3))
        task.timeout = span()
        if task.priority > 0 { task.timeLimit = task.timeout * 3 / 2 }
        return task
    }

    mutating func claimTasks() -> any TaskAction {
        ClaimTasks(worker: worker(), kinds: random.coinFlip() ? [] : ["a"], maximum: random.number(in: 1...2))
    }

    private mutating func worker() -> String {
        random.happens(800_000) ? "w\(client)" : "w\(random.below(3))"
    }

    /// Records the outcome of a task command.
    mutating func record(_ outcome: TaskOutcome) {
        switch outcome {
        case .added(let id, _, _):
            Self.remember(id, in: &work.tasks)
            if random.happens(250_000) { followUp = .send(.act(AddTask(newTask()))) }
        case .claimed(let tasks):
            for task in tasks { Self.remember((task.id, task.token), in: &work.claims) }
            guard !tasks.isEmpty, random.happens(800_000) else { return }
            // Sometimes claim more tasks before working on any.
            followUp = random.happens(250_000) ? .send(.act(claimTasks())) : .continueTask
        case .registered:
            if random.happens(700_000) { followUp = .send(.act(claimTasks())) }
        default: break
        }
    }
}
