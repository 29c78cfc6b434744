// What a client does with tasks: it adds them, and works on those of others.

import Primitives
import Store

/// What a client knows of work and of the messages for it; of each the newest last.
struct WorkMemory: Sendable {
    /// Tasks that it has heard of.
    var tasks: [TaskID] = []
    /// Claims that it was given: it goes on with old ones, too.
    var claims: [(task: TaskID, token: UInt64)] = []
    /// Messages that it has seen in an inbox.
    var seen: (inbox: String, numbers: [UInt64])?
    /// A job that runs, as far as it knows.
    var job: JobID?
    /// Parts of jobs that it was given: it goes on with old ones, too.
    var parts: [HeldPart] = []
    var membership = Membership()
}

extension CoordinationClient {
    /// Something that is done with tasks.
    mutating func task() -> any TaskAction {
        if !work.claims.isEmpty, random.chance(350_000) { return goOn() }
        switch random.below(20) {
        case 0...6: return AddTask(newTask())
        case 7...13: return claimTasks()
        case 14...17:
            return RegisterWorker(
                worker: worker(), timeToLive: longSpan(),
                capacity: random.coin() ? 1 : random.number(in: 2...3),
                labels: random.coin() ? ["big"] : [])
        case 18: return RemoveWorker(worker: worker())
        default: return work.tasks.isEmpty ? AddTask(newTask()) : CancelTask(random.pick(work.tasks))
        }
    }

    /// Goes on with the task that it was given last, or with one that it may have lost since.
    mutating func goOn() -> any TaskAction {
        guard let last = work.claims.last else { return claimTasks() }
        let (task, token) = random.chance(250_000) ? random.pick(work.claims) : last
        let place = random.below(20)
        if place < 6 {
            // It comes back to it.
            followUp = .goOn
            return place == 0
                ? ReportTaskProgress(task, token: token, Array(name().utf8))
                : HeartbeatTask(task, token: token)
        }
        if !random.chance(200_000) { work.claims.removeAll { $0.token == token } }
        switch place {
        case 6...14: return CompleteTask(task, token: token, result: Array(name().utf8))
        case 15...16: return FailTask(task, token: token, reason: [], isFinal: random.chance(200_000))
        case 17...18: return ReleaseTask(task, token: token)
        default: return CancelTask(task)
        }
    }

    mutating func newTask() -> NewTask {
        var task = NewTask(kind: random.chance(700_000) ? "a" : "b", payload: Array(name().utf8))
        if random.chance(200_000) { task.labels = ["big"] }
        if random.chance(200_000) { task.priority = 1 }
        if random.chance(150_000) { task.start = .after(span()) }
        if random.chance(300_000), !work.tasks.isEmpty {
            // Of the two newest neither is likely to be finished.
            let others =
                random.coin()
                ? Array(work.tasks.suffix(2)) : [random.pick(work.tasks), random.pick(work.tasks)]
            task.after = Set(others).sorted()
        }
        if random.chance(150_000) { task.dedupe = "t\(random.below(6))" }
        task.maximumAttempts = UInt32(random.number(in: 1...3))
        task.timeout = span()
        return task
    }

    mutating func claimTasks() -> any TaskAction {
        ClaimTasks(worker: worker(), kinds: random.coin() ? [] : ["a"], maximum: random.number(in: 1...2))
    }

    private mutating func worker() -> String {
        random.chance(800_000) ? "w\(client)" : "w\(random.below(3))"
    }

    /// Remembers what it was told of tasks.
    mutating func learn(_ outcome: TaskOutcome) {
        switch outcome {
        case .added(let id, _, _):
            Self.note(id, in: &work.tasks)
            if random.chance(250_000) { followUp = .say(.act(AddTask(newTask()))) }
        case .claimed(let tasks):
            for task in tasks { Self.note((task.id, task.token), in: &work.claims) }
            guard !tasks.isEmpty, random.chance(800_000) else { return }
            // Some want more before they have done anything.
            followUp = random.chance(250_000) ? .say(.act(claimTasks())) : .goOn
        case .registered:
            if random.chance(700_000) { followUp = .say(.act(claimTasks())) }
        default: break
        }
    }
}
