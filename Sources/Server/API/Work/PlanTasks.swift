// Parsing of task and worker requests.

import HTTP
import JSON
import Primitives
import Store

/// The request details needed to render or retry a task write.
struct TaskRequestInfo: Sendable {
    /// The parameters of a claim, and whether its response is a list.
    struct Claim: Sendable {
        var worker: String
        var kinds: [String]
        var wantsItems: Bool
        var wait: Instant.TimeAmount?
        var isProvisional: Bool
    }

    /// The claim's parameters, or nil if the request does not claim tasks.
    var claim: Claim?
    /// The client's names for the tasks of a batch.
    var names: [String?] = []
}

/// A query for tasks, workers or schedules.
public struct TaskQuery: Sendable {
    enum Target: Sendable {
        case one(TaskID)
        case all(state: TaskState?, kind: String?)
        case counts
        case workers
        case schedule(String)
        case schedules
    }

    static let fingerprint = fnv1a("tasks".utf8)
    static let counts = fnv1a("tasks/counts".utf8)
    static let workers = fnv1a("workers".utf8)
    static let schedules = fnv1a("schedules".utf8)

    let target: Target
    let limit: Int
    /// Lists only items after this ID or name.
    let after: String?
    let link: PageLink
}

extension HTTPAPI {
    /// Parses `POST /tasks`, whose body is one task or a list of tasks.
    func planAddTask(_ request: RequestContext) throws(Problem) -> Plan {
        try expectJSON(request.http)
        switch try NewTasks(request.http.body) {
        case .one(let new): return .write(tracing(try task(AddTask(new), request), request))
        case .many(let batch, let names):
            let plan: WritePlan = try task(AddTaskBatch(batch), request, TaskRequestInfo(names: names))
            return .write(tracing(plan, request))
        }
    }

    /// Parses `POST /tasks/claim`.
    func planClaimTasks(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let maximum = try parameters.number(.max, in: 1...UInt64(Store.Limits.taskClaims))
        let worker = try parameters.worker()
        let kinds = try names(.kinds, parameters, maximum: Store.Limits.taskKinds)
        let claim = TaskRequestInfo.Claim(
            worker: worker, kinds: kinds, wantsItems: maximum ?? 1 > 1,
            wait: try waitOrPreferredWait(parameters), isProvisional: parameters.prefersProvisionalClaim)
        let action = ClaimTasks(worker: worker, kinds: kinds, maximum: Int(maximum ?? 1))
        return .write(
            try write(.operation(.act(action)), .task(TaskRequestInfo(claim: claim)), request))
    }

    /// Parses `POST /tasks/{task}/…`, by which a worker reports on a task that it has claimed.
    func planTaskReport(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        let (id, parameters) = (try taskID(request), request.parameters)
        let token = try parameters.requiredNumber(.token, "the token from the claim")
        let body = request.http.body
        let maximum = route == .completeTask ? Store.Limits.taskResultBytes : Store.Limits.taskReportBytes
        guard body.count <= maximum else {
            throw Problem(
                .contentTooLarge, "the body must be at most \(maximum) bytes; this one has \(body.count)")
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
        return .write(try task(action, request))
    }

    /// Parses `GET /tasks/watch`, which streams the state transitions of tasks.
    func planWatchTasks(_ request: RequestContext) throws(Problem) -> Plan {
        try planTransitions(request, of: AlgorithmSpecification.task.name)
    }

    /// Parses `DELETE /tasks/{task}`, which cancels a task.
    func planCancelTask(_ request: RequestContext) throws(Problem) -> Plan {
        .write(try task(CancelTask(try taskID(request)), request))
    }

    /// Parses `POST /tasks/{task}/retry`.
    func planRetryTask(_ request: RequestContext) throws(Problem) -> Plan {
        .write(try task(RetryTask(try taskID(request)), request))
    }

    private func taskState(_ parameters: Parameters) throws(Problem) -> TaskState? {
        guard let text = try parameters.text(.state) else { return nil }
        guard let state = TaskState(rawValue: text), state != .absent else {
            let states: String = TaskState.allCases.dropFirst().map(\.rawValue).joined(separator: ", ")
            throw parameters.invalid(.state, Array(text.utf8), "must be one of \(states)")
        }
        return state
    }

    private func bulkSelection(_ request: RequestContext) throws(Problem) -> (String?, TaskCursor?) {
        let parameters: Parameters = request.parameters
        let kind: String? = try parameters.text(.kind)
        if let kind, !Store.Limits.isValidName(kind) {
            throw parameters.invalid(
                .kind, Array(kind.utf8), "must be a name of 1 to \(Store.Limits.nameBytes) bytes")
        }
        guard let text = try parameters.text(.cursor) else { return (kind, nil) }
        guard let cursor = TaskCursor(text) else {
            throw parameters.invalid(
                .cursor, Array(text.utf8), "must be the 'next' value of the last response")
        }
        return (kind, cursor)
    }

    /// Parses `POST /tasks/retry`.
    func planRetryFailedTasks(_ request: RequestContext) throws(Problem) -> Plan {
        var action: RetryFailedTasks = RetryFailedTasks()
        (action.kind, action.cursor) = try bulkSelection(request)
        action.since = try request.parameters.instant(.since)?.milliseconds ?? 0
        return .write(try task(action, request))
    }

    /// Parses `POST /tasks/cancel`.
    func planCancelTasks(_ request: RequestContext) throws(Problem) -> Plan {
        var action: CancelTasks = CancelTasks()
        (action.kind, action.cursor) = try bulkSelection(request)
        action.taskState = try taskState(request.parameters)
        guard try request.parameters.flag(.all) || action.kind != nil || action.taskState != nil else {
            throw request.parameters.missing(.kind, "name a kind or a state, or pass all")
        }
        return .write(try task(action, request))
    }

    /// Parses `PUT /workers/{worker}`, which registers a worker or renews its registration.
    func planRegisterWorker(_ request: RequestContext) throws(Problem) -> Plan {
        let (name, parameters) = (try resourceName("worker", request), request.parameters)
        let maximum = UInt64(Store.Limits.workerCapacity)
        let action = RegisterWorker(
            worker: name, timeToLive: try milliseconds(.ttl, parameters, from: 1) ?? 30_000,
            capacity: Int(try parameters.number(.capacity, in: 1...maximum) ?? maximum),
            labels: try names(.labels, parameters, maximum: Store.Limits.taskLabels))
        if try parameters.flag(.passive) {
            try parameters.reject(.capacity, .labels, .hold, with: .passive)
            return .write(
                try task(RegisterPassiveWorker(worker: name, timeToLive: action.timeToLive), request))
        }
        return .write(try applyingHoldParameter(try task(action, request), request))
    }

    /// Parses `DELETE /workers/{worker}`.
    func planRemoveWorker(_ request: RequestContext) throws(Problem) -> Plan {
        let name: String = try resourceName("worker", request)
        guard try request.parameters.flag(.force) else {
            return .write(try task(RevokeWorker(worker: name), request))
        }
        return .write(try task(RemoveWorker(worker: name), request))
    }

    /// Parses the `GET` requests for tasks, workers and schedules.
    func planTasks(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let target: TaskQuery.Target
        switch route {
        case .countTasks: target = .counts
        case .listWorkers: target = .workers
        case .listSchedules: target = .schedules
        case .getSchedule: target = .schedule(try resourceName("schedule", request))
        case .getTask: target = .one(try taskID(request))
        default:
            target = .all(state: try taskState(parameters), kind: try parameters.text(.kind))
        }
        let list =
            switch route {
            case .countTasks: TaskQuery.counts
            case .listWorkers: TaskQuery.workers
            case .listSchedules: TaskQuery.schedules
            default: TaskQuery.fingerprint
            }
        let query = TaskQuery(
            target: target, limit: try limit(parameters) ?? settings.limits.pageCount,
            after: try cursorName(parameters, in: list), link: PageLink(request.http))
        return .read(
            ReadPlan(
                target: .tasks(query), freshness: try freshness(parameters), wait: try wait(parameters),
                traits: request.traits))
    }

    func task(
        _ action: any TaskAction, _ request: RequestContext, _ form: TaskRequestInfo = TaskRequestInfo()
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .task(form), request)
    }

    private func taskID(_ request: RequestContext) throws(Problem) -> TaskID {
        let text = try request.name("task id")
        guard let id = TaskID(text) else {
            throw Problem(
                .badRequest, "a task id must be t- followed by a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    /// Parses comma-separated names, and returns them sorted and without duplicates.
    private func names(
        _ name: Parameter, _ parameters: Parameters, maximum: Int
    ) throws(Problem) -> [String] {
        guard let text = try parameters.text(name) else { return [] }
        if !text.utf8.contains(UInt8(ascii: ",")), Store.Limits.isValidName(text) { return [text] }
        let listed: [String] = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        let names = Set(listed)
        // Kinds are compared as bytes, but a command can't list two that are equal as strings.
        guard
            name != .kinds || names.count == listed.count
                || names.count == Set(listed.map { Array($0.utf8) }).count
        else {
            throw parameters.invalid(
                name, Array(text.utf8), "must not have names that differ only in Unicode normalization")
        }
        guard names.count <= maximum, names.allSatisfy(Store.Limits.isValidName) else {
            throw parameters.invalid(
                name, Array(text.utf8), "must be at most \(maximum) comma-separated names of 1 to 255 bytes")
        }
        return names.sorted()
    }
}
