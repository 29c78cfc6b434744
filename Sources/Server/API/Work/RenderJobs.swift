// Responses about jobs and their parts.

import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Converts a rejected job operation to an HTTP error (`Problem`).
    static func problem(_ rejection: JobRejection) -> Problem {
        func jobProblem(_ code: ProblemCode, _ id: JobID, _ part: UInt32?, _ detail: String) -> Problem {
            let problem = Problem(code, detail).with("job", .text(id.description))
            return part.map { problem.with("part", .number(UInt64($0))) } ?? problem
        }
        switch rejection {
        case .notFound(let id):
            return jobProblem(
                .jobNotFound, id, nil, "there is no job \(id); it may have finished and been removed")
        case .partNotFound(let id, let part, let count):
            return jobProblem(.partNotFound, id, part, "job \(id) has parts from 0 to \(count - 1)")
        case .notHolder(let id, let part, let token):
            return jobProblem(
                .notHolder, id, part, "part \(part) of \(id) is not claimed with token \(token)")
        case .partDone(let id, let part):
            return jobProblem(
                .partDone, id, part,
                "part \(part) of \(id) was completed under another claim, whose result is kept")
        case .finished(let id, let state):
            return jobProblem(.jobFinished, id, nil, "job \(id) is already \(state)").with(
                "state", .text(state))
        case .incompatibleResult(let id, let part, let combination, let kind):
            let expected =
                switch combination {
                case .sum, .min, .max: "a number between -1e400 and 1e400"
                case .merge: "an object"
                case .concat: "an array or a string, whichever the first result was"
                case .count, .vote, .none: "any JSON"
                }
            return jobProblem(
                .unsuitedResult, id, part,
                "\(combination.name) needs \(expected), but the result is \(kind.text)")
        case .tooLarge(let id, let maximum):
            return jobProblem(
                .contentTooLarge, id, nil,
                "a job's parts and results must total at most \(maximum) bytes; store large results under "
                    + "keys and return the key names")
        case .tooMany(let count):
            return Problem(.quotaExceeded, "the limit of \(count) running jobs has been reached")
        }
    }
}

extension ResultKind {
    fileprivate var text: String {
        switch self {
        case .number: "a number"
        case .text: "a string"
        case .array: "an array"
        case .object: "an object"
        case .other: "null, true, false or a number out of range"
        }
    }
}

extension HTTPAPI {
    func render(_ outcome: JobOutcome, plan: WritePlan, context: ResponseContext) -> HTTP.Response {
        func respond(
            _ id: JobID, _ part: UInt32?, _ state: String, status: Int = 200,
            _ extraFields: (inout JSONWriter) -> Void = { _ in }
        ) -> HTTP.Response {
            writeResponse(plan, status: status, revision: context.revision, context: context) { json in
                json.field(part == nil ? "id" : "job", id.description)
                if let part { json.field("part", UInt64(part)) }
                json.field("state", state)
                extraFields(&json)
            }
        }
        switch outcome {
        case .started(let id, let parts):
            var response = respond(id, nil, "running", status: 201) { $0.field("parts", UInt64(parts)) }
            addLocation("/jobs/", id.description, to: &response)
            return response
        case .claimed(let part): return render(part, plan: plan, context: context)
        case .extended(let id, let part, let deadline):
            return respond(id, part, "claimed") { json in
                json.field("deadline", deadline.rfc3339)
                json.field(context.validity)
            }
        case .done(let id, let part): return respond(id, part, "done")
        case .failed(let id, let part, let left):
            return respond(id, part, left == 0 ? "failed" : "open") {
                $0.field("attempts_left", UInt64(left))
            }
        case .released(let id, let part): return respond(id, part, "open")
        case .cancelled(let id): return respond(id, nil, "cancelled")
        }
    }

    private func render(_ part: ClaimedPart?, plan: WritePlan, context: ResponseContext) -> HTTP.Response {
        var response: HTTP.Response
        if let part {
            response = json(revision: context.revision, traits: plan.traits, context: context) { json in
                json.beginObject()
                json.field("job", part.job.description)
                json.field("part", UInt64(part.part))
                json.name("payload")
                switch part.work {
                case .payload(let payload): json.raw(payload)
                case .range(let lower, let upper): json.raw("[\(lower),\(upper)]".utf8)
                }
                json.field("token", part.token)
                json.field("attempt", UInt64(part.failures) + 1)
                json.field("max_attempts", UInt64(part.maximumAttempts))
                if part.isBackup { json.field("backup", true) }
                json.field("deadline", part.deadline.rfc3339)
                json.field("timeout_ms", part.timeout)
                json.field(context.validity)
                json.endObject()
            }
        } else {
            response = HTTP.Response(status: 204)
            addStandardHeaders(
                to: &response, revision: context.revision, traits: plan.traits, context: context)
        }
        if let requestID = context.requestID {
            response.addField("Parley-Request-Id", requestID.description)
        }
        return response
    }

    // MARK: - Queries

    func render(
        _ query: JobQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext,
        canWait: Bool
    ) -> ReadResult {
        switch query.target {
        case .all:
            let jobs = keyspace.jobs(after: query.after.flatMap { JobID($0) }, limit: query.limit + 1)
            let last = jobs.count > query.limit ? jobs[query.limit - 1].id.description : nil
            let response = page(last, JobQuery.fingerprint, query.link, keyspace.revision, traits, context) {
                json in
                for job in jobs.prefix(query.limit) {
                    json.beginObject()
                    write(job, to: &json)
                    json.endObject()
                }
            }
            return .response(response)
        case .one(let id):
            guard let job = keyspace.job(id) else {
                return .response(
                    problem(Self.problem(JobRejection.notFound(id)), traits: traits, context: context))
            }
            if canWait, job.isRunning { return .wait }
            var results: [PartResult] = []
            keyspace.forEachResult(of: id) { results.append(PartResult(part: $0, json: $1)) }
            // `try?` is safe here: the results were validated as JSON when they were submitted.
            let combined =
                results.isEmpty ? nil : try? job.combination.combine(results, of: job.count)
            return .response(
                json(revision: keyspace.revision, traits: traits, context: context) { json in
                    json.beginObject()
                    write(job, to: &json)
                    json.name(job.status == .completed ? "result" : "partial")
                    json.raw(combined ?? Array("null".utf8))
                    json.endObject()
                })
        }
    }

    private func write(_ job: JobRecord, to json: inout JSONWriter) {
        json.field("id", job.id.description)
        json.field("state", job.status.name)
        json.field("done", UInt64(job.done))
        json.field("of", UInt64(job.count))
        if job.isRunning {
            json.field("claimed", UInt64(job.claimed))
            json.field("open", UInt64(job.open))
        }
        json.field("quorum", UInt64(job.quorum))
        json.field("combine", job.combination.name)
        if let range = job.range {
            json.name("split")
            json.raw("{\"range\":[\(range.lower),\(range.upper)],\"size\":\(range.size)}".utf8)
        }
        json.field("timeout_ms", job.timeout)
        json.field("backup_after_ms", job.backupAfter)
        json.field("max_attempts", UInt64(job.maximumAttempts))
        json.field("created_at", job.createdAt.rfc3339)
        if let finished = job.finishedAt { json.field("finished_at", finished.rfc3339) }
        if case .failed(let failure) = job.status {
            json.field("part", UInt64(failure.part))
            json.field("cause", failure.isTimeout ? "timed_out" : "reported")
            if !failure.reason.isEmpty { json.bytesField("reason", failure.reason) }
        }
    }
}
