// Task routes.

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

extension RouteEntry {
    static let tasks: [RouteEntry] = [
        read("listTasks", "/tasks", .read(.tasks, .parameter(.kind)), [.state, .kind, .limit, .cursor]) {
            api, request throws(Problem) in
            let (state, kind): (TaskState?, String?) = (
                try taskState(request.parameters), try request.parameters.text(.kind)
            )
            return try api.page(of: fnv1a("tasks".utf8), request, write: { write($0, to: &$2) }) {
                let (tasks, last) = $0.tasks(
                    in: state, kind: kind, after: $1.flatMap { TaskID($0) }, limit: $2)
                return Page(items: tasks, last: last?.description)
            }
        },
        write("addTask", .post, "/tasks", .of(AddTask.self, .some), Parameter.fenced) {
            api, request throws(Problem) in
            try api.expectJSON(request.http)
            switch try NewTasks(request.http.body) {
            case .one(let new): return api.tracing(try api.task(AddTask(new), request), request)
            case .many(let batch, let names):
                return api.tracing(
                    try api.task(AddTaskBatch(batch), request, TaskRequestInfo(names: names)), request)
            }
        }
        .readingBody()
        .errors(.badJSON, .invalid, .taskNotFound, .circularDependency),
        // These routes must precede `/tasks/{task}`, which would also match them.
        RouteEntry(
            "watchTasks", .get, "/tasks/watch", .watch(.tasks), [.subject, .from, .after, .max, .wait]
        ) { api, request throws(Problem) in
            try api.planTransitions(request, of: AlgorithmSpecification.task.name)
        }
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .parameter(.after, .streamPosition)
        .errors(.compacted, .tooManyWatchers),
        list(
            "countTasks", "/tasks/counts", .read(.tasks, .some), named: \.kind, write: { write($0, to: &$1) }
        ) {
            $0.taskKinds(after: $1, limit: $2)
        },
        write(
            "claimTasks", .post, "/tasks/claim", .of(ClaimTasks.self, .some),
            [.worker, .kinds, .max, .wait] + Parameter.fenced
        ) { api, request throws(Problem) in
            let parameters: Parameters = request.parameters
            let maximum: UInt64 = try parameters.number(.max, in: 1...UInt64(Store.Limits.taskClaims)) ?? 1
            let claim: TaskRequestInfo.Claim = .init(
                worker: try parameters.worker(),
                kinds: try parameters.names(.kinds, maximum: Store.Limits.taskKinds), wantsItems: maximum > 1,
                wait: try api.waitOrPreferredWait(parameters),
                isProvisional: parameters.prefersProvisionalClaim)
            let action: ClaimTasks = ClaimTasks(
                worker: claim.worker, kinds: claim.kinds, maximum: Int(maximum))
            return try api.task(action, request, TaskRequestInfo(claim: claim))
        }
        .errors(.grantEnded)
        .parameter(.max, .init(.count(upTo: Store.Limits.taskClaims), default: "1")),
        write(
            "retryTasks", .post, "/tasks/retry", .of(RetryFailedTasks.self, .parameter(.kind)),
            [.kind, .since, .cursor] + Parameter.fenced
        ) { api, request throws(Problem) in
            var action: RetryFailedTasks = RetryFailedTasks()
            (action.kind, action.cursor) = try bulkSelection(request)
            action.since = try request.parameters.instant(.since)?.milliseconds ?? 0
            return try api.task(action, request)
        }
        .parameter(.since, .init(.instant)),
        write(
            "cancelTasks", .post, "/tasks/cancel", .of(CancelTasks.self, .parameter(.kind)),
            [.kind, .state, .all, .cursor] + Parameter.fenced
        ) { api, request throws(Problem) in
            var action: CancelTasks = CancelTasks()
            (action.kind, action.cursor) = try bulkSelection(request)
            action.taskState = try taskState(request.parameters)
            guard try request.parameters.flag(.all) || action.kind != nil || action.taskState != nil else {
                throw request.parameters.missing(.kind, "name a kind or a state, or pass all")
            }
            return try api.task(action, request)
        },
        read("getTask", "/tasks/{task}", .read(.tasks, .task), [.wait]) { _, request throws(Problem) in
            let id: TaskID = try taskID(request)
            return ReadQuery.lookup { keyspace, canWait in
                guard let task = keyspace.task(id) else { return .rejected(.task(.notFound(id))) }
                if canWait, !task.state.isFinal { return .wait }
                let (payload, progress) = (keyspace.payload(of: id), keyspace.progress(of: id))
                let (reason, result) = (keyspace.reason(of: id), keyspace.result(of: id))
                return .json { json in
                    write(task, to: &json)
                    if !payload.isEmpty {
                        json.name("payload")
                        json.raw(payload)
                    }
                    if let progress { json.bytesField("progress", progress) }
                    if let reason { json.bytesField("reason", reason) }
                    if let result { json.bytesField("result", result) }
                }
            }.awaiting(RowKey(.task, id.number))
        }
        .errors(.taskNotFound),
        write("cancelTask", .delete, "/tasks/{task}", .of(CancelTask.self, .task), Parameter.fenced) {
            api, request throws(Problem) in
            try api.task(CancelTask(try taskID(request)), request)
        }
        .errors(.taskNotFound, .taskFinished),
        write("retryTask", .post, "/tasks/{task}/retry", .of(RetryTask.self, .task), Parameter.fenced) {
            api, request throws(Problem) in
            try api.task(RetryTask(try taskID(request)), request)
        }
        .errors(.taskNotFound, .taskNotRetryable),
        write(
            "heartbeatTask", .post, "/tasks/{task}/heartbeat", .of(HeartbeatTask.self, .task),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, token) = try report(request)
            return try api.task(HeartbeatTask(id, token: token), request)
        }
        .renewing()
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        write(
            "progressTask", .post, "/tasks/{task}/progress", .of(ReportTaskProgress.self, .task),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, token) = try report(request)
            return try api.task(ReportTaskProgress(id, token: token, request.http.body), request)
        }
        .readingBody()
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        write(
            "completeTask", .post, "/tasks/{task}/complete", .of(CompleteTask.self, .task),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, token) = try report(request, maxBytes: Store.Limits.taskResultBytes)
            return try api.task(CompleteTask(id, token: token, result: request.http.body), request)
        }
        .releasing()
        .readingBody()
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        write(
            "failTask", .post, "/tasks/{task}/fail", .of(FailTask.self, .task),
            [.token, .final] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, token) = try report(request)
            let isFinal: Bool = try request.parameters.flag(.final)
            return try api.task(
                FailTask(id, token: token, reason: request.http.body, isFinal: isFinal), request)
        }
        .releasing()
        .readingBody()
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        write(
            "releaseTask", .post, "/tasks/{task}/release", .of(ReleaseTask.self, .task),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, token) = try report(request)
            return try api.task(ReleaseTask(id, token: token), request)
        }
        .releasing()
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
    ]
    .scope(.namespace)
    .sharded(.never(resources: "tasks"))
    .plannedOnAnyThread()

    /// Returns the claim on which a worker reports.
    private static func report(_ request: RequestContext, maxBytes: Int = Store.Limits.taskReportBytes)
        throws(Problem) -> (TaskID, token: UInt64)
    {
        let id: TaskID = try taskID(request)
        let token: UInt64 = try request.parameters.requiredNumber(.token, "the token from the claim")
        let count: Int = request.http.body.count
        guard count <= maxBytes else {
            throw Problem(
                .contentTooLarge, "the body must be at most \(maxBytes) bytes; this one has \(count)")
        }
        return (id, token)
    }

    private static func taskID(_ request: RequestContext) throws(Problem) -> TaskID {
        let text = try request.name("task id")
        guard let id = TaskID(text) else {
            throw Problem(
                .badRequest, "a task id must be t- followed by a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    private static func taskState(_ parameters: Parameters) throws(Problem) -> TaskState? {
        guard let text = try parameters.text(.state) else { return nil }
        guard let state = TaskState(rawValue: text), state != .absent else {
            let states: String = TaskState.allCases.dropFirst().map(\.rawValue).joined(separator: ", ")
            throw parameters.invalid(.state, Array(text.utf8), "must be one of \(states)")
        }
        return state
    }

    private static func bulkSelection(_ request: RequestContext) throws(Problem) -> (String?, TaskCursor?) {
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

    private static func write(_ counts: TaskKindCounts, to json: inout JSONWriter) {
        json.field("kind", counts.kind)
        for state in TaskState.stored { json.field(state.rawValue, counts[state]) }
    }

    private static func write(_ task: TaskRecord, to json: inout JSONWriter) {
        json.field("id", task.id.description)
        json.field("state", task.state.rawValue)
        json.field("kind", task.kind)
        if !task.labels.isEmpty { json.field("labels", task.labels) }
        if task.priority > 0 { json.field("priority", UInt64(task.priority)) }
        json.field("attempts", UInt64(task.attempts))
        json.field("max_attempts", UInt64(task.maximumAttempts))
        json.field("timeout_ms", task.timeout)
        if let limit = task.timeLimit { json.field("time_limit_ms", limit) }
        task.backoff?.write(to: &json)
        if !task.after.isEmpty { json.field("after", task.after.map(\.description)) }
        if let dedupe = task.dedupe { json.field("dedupe", dedupe) }
        json.field("created_at", task.createdAt.rfc3339)
        json.field("run_at", task.due.rfc3339)
        switch task.status {
        case .claimed(let claim):
            json.field("worker", claim.worker)
            json.field("token", claim.token)
            json.field("deadline", claim.deadline.rfc3339)
        case .failed(.reported): json.field("cause", "reported")
        case .failed(.timedOut): json.field("cause", "timed_out")
        case .failed(.workerGone): json.field("cause", "worker_gone")
        case .failed(.dependency(let id)):
            json.field("cause", "dependency_failed")
            json.field("dependency", id.description)
        case .waiting, .ready, .completed, .cancelled: break
        }
        if let finished = task.finishedAt { json.field("finished_at", finished.rfc3339) }
    }
}

extension HTTPAPI {
    func task(
        _ action: any TaskAction, _ request: RequestContext, _ form: TaskRequestInfo = TaskRequestInfo()
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .task(form), request)
    }
}

extension Parameters {
    /// Parses comma-separated names, and returns them sorted and without duplicates.
    func names(_ name: Parameter, maximum: Int) throws(Problem) -> [String] {
        guard let text = try text(name) else { return [] }
        if !text.utf8.contains(UInt8(ascii: ",")), Store.Limits.isValidName(text) { return [text] }
        let listed: [String] = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        let names = Set(listed)
        // Kinds are compared as bytes, but a command can't list two that are equal as strings.
        guard
            name != .kinds || names.count == listed.count
                || names.count == Set(listed.map { Array($0.utf8) }).count
        else {
            throw invalid(
                name, Array(text.utf8), "must not have names that differ only in Unicode normalization")
        }
        guard names.count <= maximum, names.allSatisfy(Store.Limits.isValidName) else {
            throw invalid(
                name, Array(text.utf8), "must be at most \(maximum) comma-separated names of 1 to 255 bytes")
        }
        return names.sorted()
    }
}
