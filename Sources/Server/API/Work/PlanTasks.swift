// Parsing of task and worker requests.

import HTTP
import JSON
import Primitives
import Store

/// The request details needed to render or retry a task write.
struct TaskForm: Sendable {
    /// The parameters of a claim, and whether its response is a list.
    struct Claim: Sendable {
        var worker: String
        var kinds: [String]
        var wantsItems: Bool
        var wait: Instant.Span?
    }

    /// Nil unless the request is a claim.
    var claim: Claim?
    /// The client's names for the tasks of a batch.
    var names: [String?] = []
}

/// A query for tasks, workers or schedules.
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
    /// Lists only items after this ID or name.
    let after: String?
    let link: PageLink
}

extension NativeAPI {
    /// Plans `POST /tasks`, whose body is one task or a batch.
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

    /// Plans `POST /tasks/{task}/…`, by which a worker reports on its claim.
    func planTaskReport(_ route: RouteID, _ asked: Asked) throws(Problem) -> Plan {
        let (id, parameters) = (try taskID(asked), asked.parameters)
        let token = try parameters.demandedNumber(.token, "the token from the claim")
        let body = asked.request.body
        let most = route == .completeTask ? Store.Limits.taskResultBytes : Store.Limits.taskNoteBytes
        guard body.count <= most else {
            throw Problem(
                .contentTooLarge, "the body must be at most \(most) bytes; this one has \(body.count)")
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

    /// Plans the `GET` routes of tasks, workers and schedules.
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
                throw parameters.bad(.state, Array(text.utf8), "must be one of \(states)")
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
        let text = try asked.name("task id")
        guard let id = TaskID(text) else {
            throw Problem(
                .badRequest, "a task id must be t- followed by a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    /// Parses comma-separated names, and returns them sorted and without duplicates.
    private func names(
        _ name: Parameter, _ parameters: Parameters, most: Int
    ) throws(Problem) -> [String] {
        guard let text = try parameters.text(name), !text.isEmpty else { return [] }
        let names = Set(text.split(separator: ",", omittingEmptySubsequences: false).map(String.init))
        guard names.count <= most, names.allSatisfy(Store.Limits.isName) else {
            throw parameters.bad(
                name, Array(text.utf8), "must be at most \(most) comma-separated names of 1 to 255 bytes")
        }
        return names.sorted()
    }
}
