// Responses to the writes of tasks, workers and schedules, which share one type of outcome.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Converts a rejected task operation to an HTTP error (`Problem`).
    static func problem(_ rejection: TaskRejection) -> Problem {
        switch rejection {
        case .notFound(let id):
            Problem(.taskNotFound, "there is no task \(id); it may have finished and been removed")
                .with("task", .text(id.description))
        case .notHolder(let id, let token):
            Problem(.notHolder, "task \(id) is not claimed with token \(token)")
                .with("task", .text(id.description))
        case .finished(let id, let state):
            Problem(.taskFinished, "task \(id) is already \(state.rawValue)")
                .with("task", .text(id.description)).with("state", .text(state.rawValue))
        case .notRetryable(let id, let state):
            Problem(.taskNotRetryable, "task \(id) is \(state.rawValue), not failed or cancelled")
                .with("task", .text(id.description)).with("state", .text(state.rawValue))
        case .unmetDependency(let id, let dependency, let state):
            Problem(
                .taskNotRetryable,
                "task \(id) depends on \(dependency), which is "
                    + (state == .absent ? "no longer retained: add a new task" : "\(state): retry that first")
            ).with("task", .text(id.description))
        case .superseded(let id, let holder):
            Problem(.taskNotRetryable, "task \(id) was added again as \(holder), with the same dedupe id")
                .with("task", .text(id.description))
        case .unknownDependency(let id): .invalid("after", "names the unknown task \(id)")
        case .startTooLate: .invalid("run_at", "is more than a year ahead")
        case .tooMany(let count):
            Problem(.quotaExceeded, "the limit of \(count) unfinished tasks has been reached")
        case .tooManyLanes(let count):
            Problem(
                .quotaExceeded,
                "unfinished tasks have reached the limit of \(count) combinations of kind and labels")
        case .workerNotFound(let name):
            Problem(.workerNotFound, "there is no worker '\(name)'").with("worker", .text(name))
        case .tooManyWorkers(let count):
            Problem(.quotaExceeded, "the limit of \(count) workers has been reached")
        case .scheduleNotFound(let name):
            Problem(.scheduleNotFound, "there is no schedule '\(name)'").with("schedule", .text(name))
        case .tooManySchedules(let count):
            Problem(.quotaExceeded, "the limit of \(count) schedules has been reached")
        case .neverFires: problem(Cron.CronParseError.neverFires)
        }
    }
}

extension HTTPAPI {
    func render(
        _ outcome: TaskOutcome, of form: TaskRequestInfo, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        func respond(_ status: Int = 200, _ fields: (inout JSONWriter) -> Void) -> HTTP.Response {
            writeResponse(plan, status: status, revision: context.revision, context: context, fields)
        }
        switch outcome {
        case .added(let id, let state, let isNew):
            var response = respond(isNew ? 201 : 200) { json in
                json.field("id", id.description)
                json.field("state", state.rawValue)
                if !isNew { json.field("duplicate", true) }
            }
            if isNew { addLocation("/tasks/", id.description, to: &response) }
            return response
        case .claimed(let tasks): return render(tasks, of: form, plan: plan, context: context)
        case .extended(let id, let deadline):
            return respond { json in
                json.field("id", id.description)
                json.field("deadline", deadline.rfc3339)
                json.field(context.validity)
            }
        case .completed(let id): return respond { Self.write(id, .completed, to: &$0) }
        case .released(let id): return respond { Self.write(id, .ready, to: &$0) }
        case .cancelled(let id): return respond { Self.write(id, .cancelled, to: &$0) }
        case .requeued(let id, let state): return respond { Self.write(id, state, to: &$0) }
        case .requeuedMany(let count, let skipped, let next):
            return respond { json in
                json.field("retried", count)
                json.field("skipped", skipped)
                if let next { json.field("next", next.description) }
            }
        case .cancelledMany(let count, let next):
            return respond { json in
                json.field("cancelled", count)
                if let next { json.field("next", next.description) }
            }
        case .failed(let id, let retryAfter):
            return respond { json in
                Self.write(id, retryAfter == nil ? .failed : .waiting, to: &json)
                if let retryAfter { json.field("retry_after_ms", retryAfter) }
            }
        case .registered(let worker, let isNew):
            return respond(isNew ? 201 : 200) { json in
                worker.write(to: &json)
                json.field(context.validity)
            }
        case .removed(let name, let claims):
            return respond { json in
                json.field("worker", name)
                json.field("claims", claims)
            }
        case .addedMany(let tasks):
            return respond(tasks.contains(where: \.isNew) ? 201 : 200) { json in
                json.name("tasks")
                json.beginArray()
                for (index, task) in tasks.enumerated() {
                    json.beginObject()
                    if index < form.names.count, let name = form.names[index] { json.field("name", name) }
                    Self.write(task.id, task.state, to: &json)
                    if !task.isNew { json.field("duplicate", true) }
                    json.endObject()
                }
                json.endArray()
            }
        case .scheduled(let schedule, let isNew):
            var response = respond(isNew ? 201 : 200) { schedule.write(to: &$0) }
            if isNew { addLocation("/schedules/", schedule.name, to: &response) }
            return response
        case .unscheduled(let name): return respond { $0.field("deleted", name) }
        }
    }

    private static func write(_ id: TaskID, _ state: TaskState, to json: inout JSONWriter) {
        json.field("id", id.description)
        json.field("state", state.rawValue)
    }

    private func render(
        _ tasks: [ClaimedTask], of form: TaskRequestInfo, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        var response: HTTP.Response
        if tasks.isEmpty {
            response = HTTP.Response(status: 204)
            addStandardHeaders(
                to: &response, revision: context.revision, traits: plan.traits, context: context)
        } else {
            let wantsItems = form.claim?.wantsItems ?? true
            response = json(revision: context.revision, traits: plan.traits, context: context) { json in
                guard wantsItems else { return write(tasks[0], context.validity, to: &json) }
                json.beginObject()
                json.name("items")
                json.beginArray()
                for task in tasks { write(task, context.validity, to: &json) }
                json.endArray()
                json.endObject()
            }
        }
        if let requestID = context.requestID {
            response.addField("Parley-Request-Id", requestID.description)
        }
        return response
    }

    private func write(_ task: ClaimedTask, _ validity: GrantValidity?, to json: inout JSONWriter) {
        json.beginObject()
        json.field("id", task.id.description)
        json.field("kind", task.kind)
        json.name("payload")
        json.raw(task.payload)
        json.field("attempt", UInt64(task.attempt))
        json.field("max_attempts", UInt64(task.maximumAttempts))
        json.field("token", task.token)
        json.field("deadline", task.deadline.rfc3339)
        json.field("timeout_ms", task.timeout)
        if let limit = task.timeLimit { json.field("time_limit_ms", limit) }
        json.field(validity, ofDuration: task.timeout)
        if task.needsIsolation { json.field("isolate", true) }
        if let traceparent = task.traceparent { json.field("traceparent", traceparent) }
        json.endObject()
    }
}

extension TaskBackoff {
    func write(to json: inout JSONWriter) {
        json.field("backoff_ms", initial)
        json.field("max_backoff_ms", maximum)
    }
}
