// Plans for tasks and workers.

import HTTP
import JSON
import Primitives
import Store

/// How the answer to a request about a task is told.
struct TaskForm: Sendable {
    /// What a claim asks for, and whether it comes as a list.
    struct Claim: Sendable {
        var worker: String
        var kinds: [String]
        var wantsItems: Bool
        var wait: Instant.Span?
    }

    /// Nil for everything but claims.
    var claim: Claim?
    /// What the client calls the tasks of a list.
    var names: [String?] = []
}

/// A question about tasks or workers.
public struct TaskQuery: Sendable {
    enum Target: Sendable {
        case one(TaskID)
        case all(state: TaskState?, kind: String?)
        case workers
        case schedule(String)
        case schedules
    }

    static let fingerprint = fnv1a("tasks".utf8)
    static let workers = fnv1a("workers".utf8)
    static let schedules = fnv1a("schedules".utf8)

    let target: Target
    let limit: Int
    /// Only those after this one.
    let after: String?
    let link: PageLink
}

extension NativeAPI {
    /// `POST /tasks`: the body says what is to be done, once or in a list.
    func planAddTask(_ asked: Asked) throws(Problem) -> Plan {
        try expectJSON(asked.request)
        switch try NewTasks(asked.request.body) {
        case .one(let new): return .write(try task(AddTask(new), asked))
        case .many(let batch, let names):
            return .write(try task(AddTaskBatch(batch), asked, TaskForm(names: names)))
        }
    }

    /// `POST /tasks/claim`.
    func planClaimTasks(_ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        let maximum = try parameters.number(.max, in: 1...UInt64(Store.Limits.taskClaims))
        let worker = try parameters.worker()
        let kinds = try names(.kinds, parameters, most: Store.Limits.taskKinds)
        let claim = TaskForm.Claim(
            worker: worker, kinds: kinds, wantsItems: maximum ?? 1 > 1,
            wait: try patience(parameters))
        let action = ClaimTasks(worker: worker, kinds: kinds, maximum: Int(maximum ?? 1))
        return .write(
            try write(.operation(.act(action)), .task(TaskForm(claim: claim)), asked))
    }

    /// `POST /tasks/{task}/…`: what the holder of a claim says.
    func planTaskReport(_ route: RouteID, _ asked: Asked) throws(Problem) -> Plan {
        let (id, parameters) = (try taskID(asked), asked.parameters)
        let token = try parameters.demandedNumber(.token, "what the claim said")
        let body = asked.request.body
        let most = route == .completeTask ? Store.Limits.taskResultBytes : Store.Limits.taskNoteBytes
        guard body.count <= most else {
            throw Problem(
                .contentTooLarge, "what is said here has up to \(most) bytes, this has \(body.count)")
        }
        let action: any TaskAction =
            switch route {
            case .progressTask: ReportTaskProgress(id, token: token, body)
            case .completeTask: CompleteTask(id, token: token, result: body)
            case .failTask:
                FailTask(id, token: token, reason: body, isFinal: try parameters.flag(.final))
            case .releaseTask: ReleaseTask(id, token: token)
            default: HeartbeatTask(id, token: token)
            }
        return .write(try task(action, asked))
    }

    /// `GET /tasks/watch`.
    func planWatchTasks(_ asked: Asked) throws(Problem) -> Plan {
        try planTransitions(asked, of: AlgorithmSpecification.task.name)
    }

    /// `DELETE /tasks/{task}`.
    func planCancelTask(_ asked: Asked) throws(Problem) -> Plan {
        .write(try task(CancelTask(try taskID(asked)), asked))
    }

    /// `PUT /workers/{worker}`.
    func planRegisterWorker(_ asked: Asked) throws(Problem) -> Plan {
        let (name, parameters) = (try thing("worker", asked), asked.parameters)
        let most = UInt64(Store.Limits.workerCapacity)
        let action = RegisterWorker(
            worker: name, timeToLive: try milliseconds(.ttl, parameters, from: 1) ?? 30_000,
            capacity: Int(try parameters.number(.capacity, in: 1...most) ?? most),
            labels: try names(.labels, parameters, most: Store.Limits.taskLabels))
        return .write(try heldIfAsked(try task(action, asked), asked))
    }

    /// `DELETE /workers/{worker}`.
    func planRemoveWorker(_ asked: Asked) throws(Problem) -> Plan {
        .write(try task(RemoveWorker(worker: try thing("worker", asked)), asked))
    }

    /// `GET` of tasks, workers and schedules, and of one of them.
    func planTasks(_ route: RouteID, _ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        let target: TaskQuery.Target
        switch route {
        case .listWorkers: target = .workers
        case .listSchedules: target = .schedules
        case .getSchedule: target = .schedule(try thing("schedule", asked))
        case .getTask: target = .one(try taskID(asked))
        default:
            let kind = try parameters.text(.kind)
            guard let text = try parameters.text(.state) else {
                target = .all(state: nil, kind: kind)
                break
            }
            guard let state = TaskState(rawValue: text), state != .absent else {
                let states = TaskState.allCases.dropFirst().map(\.rawValue).joined(separator: ", ")
                throw parameters.bad(.state, Array(text.utf8), "is one of \(states)")
            }
            target = .all(state: state, kind: kind)
        }
        let list =
            switch route {
            case .listWorkers: TaskQuery.workers
            case .listSchedules: TaskQuery.schedules
            default: TaskQuery.fingerprint
            }
        let query = TaskQuery(
            target: target, limit: try limit(parameters) ?? settings.limits.pageCount,
            after: try place(parameters, in: list), link: PageLink(asked.request))
        return .read(
            ReadPlan(
                target: .tasks(query), freshness: try freshness(parameters), wait: try wait(parameters),
                traits: asked.traits))
    }

    func task(
        _ action: any TaskAction, _ asked: Asked, _ form: TaskForm = TaskForm()
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .task(form), asked)
    }

    private func taskID(_ asked: Asked) throws(Problem) -> TaskID {
        let text = try asked.name("id of a task")
        guard let id = TaskID(text) else {
            throw Problem(.badRequest, "a task's id is t- and a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    /// Names between commas, sorted, each once.
    private func names(
        _ name: Parameter, _ parameters: Parameters, most: Int
    ) throws(Problem) -> [String] {
        guard let text = try parameters.text(name), !text.isEmpty else { return [] }
        let names = Set(text.split(separator: ",", omittingEmptySubsequences: false).map(String.init))
        guard names.count <= most, names.allSatisfy(Store.Limits.isName) else {
            throw parameters.bad(
                name, Array(text.utf8), "is up to \(most) names of 1 to 255 bytes between commas")
        }
        return names.sorted()
    }
}
