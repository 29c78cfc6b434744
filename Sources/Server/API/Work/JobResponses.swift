// Responses to the writes of jobs.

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
}
