// Job routes.

import HTTP
import JSON
import Primitives
import Store

/// The request details needed to render or retry a job write.
struct JobRequestInfo: Sendable {
    /// The parameters of a request to claim a job part.
    struct Claim: Sendable {
        var job: JobID
        var worker: String
        var wait: Instant.TimeAmount?
    }

    /// The claim's parameters, or nil if the request does not claim a job part.
    var claim: Claim?
}

extension RouteEntry {
    static let jobs: [RouteEntry] = [
        list("listJobs", "/jobs", .read(.jobs), named: \.id.description, write: { write($0, to: &$1) }) {
            $0.jobs(after: $1.flatMap { JobID($0) }, limit: $2)
        },
        write("beginJob", .post, "/jobs", .of(BeginJob.self), Parameter.fenced) {
            api, request throws(Problem) in
            try api.expectJSON(request.http)
            return try api.job(BeginJob(try JobReader.read(request.http.body)), request)
        }
        .readingBody()
        .errors(.badJSON, .invalid),
        read("getJob", "/jobs/{job}", .read(.jobs), [.wait]) { _, request throws(Problem) in
            let id: JobID = try jobID(request)
            return ReadQuery.lookup { keyspace, canWait in
                guard let job = keyspace.job(id) else { return .rejected(.job(.notFound(id))) }
                if canWait, job.isRunning { return .wait }
                var results: [PartResult] = []
                keyspace.forEachResult(of: id) { results.append(PartResult(part: $0, json: $1)) }
                // `try?` is safe here: the results were validated as JSON when they were submitted.
                let combined =
                    results.isEmpty ? nil : try? job.combination.combine(results, of: job.count)
                return .json { json in
                    write(job, to: &json)
                    json.name(job.status == .completed ? "result" : "partial")
                    json.raw(combined ?? Array("null".utf8))
                }
            }.awaiting(RowKey(.job, id.number))
        }
        .errors(.jobNotFound),
        write("cancelJob", .delete, "/jobs/{job}", .of(CancelJob.self), Parameter.fenced) {
            api, request throws(Problem) in
            try api.job(CancelJob(try jobID(request)), request)
        }
        .errors(.jobNotFound, .jobFinished),
        // This route must precede `/jobs/{job}/parts/{part}`, which would also match it.
        write(
            "claimPart", .post, "/jobs/{job}/parts/claim", .of(ClaimPart.self),
            [.worker, .wait] + Parameter.fenced
        ) { api, request throws(Problem) in
            let claim: JobRequestInfo.Claim = .init(
                job: try jobID(request), worker: try request.parameters.worker(),
                wait: try api.waitOrPreferredWait(request.parameters))
            return try api.job(
                ClaimPart(claim.job, worker: claim.worker), request, JobRequestInfo(claim: claim))
        }
        .errors(.jobNotFound, .jobFinished, .grantEnded),
        write(
            "completePart", .post, "/jobs/{job}/parts/{part}", .of(CompletePart.self),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, part, token) = try partClaim(request)
            let result: (kind: ResultKind, json: [UInt8]) = try partResult(request.http.body)
            try limit(result.json.count, to: Store.Limits.partResultBytes, "a result")
            return try api.job(CompletePart(id, part: part, token: token, result.kind, result.json), request)
        }
        .releasing()
        .readingBody()
        .parameter(.token, .claimToken)
        .errors(.badJSON, .jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone, .unsuitedResult),
        write(
            "heartbeatPart", .post, "/jobs/{job}/parts/{part}/heartbeat", .of(HeartbeatPart.self),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, part, token) = try partClaim(request)
            return try api.job(HeartbeatPart(id, part: part, token: token), request)
        }
        .renewing()
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
        write(
            "failPart", .post, "/jobs/{job}/parts/{part}/fail", .of(FailPart.self),
            [.token, .final] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, part, token) = try partClaim(request)
            try limit(request.http.body.count, to: Store.Limits.taskReportBytes, "a reason")
            let isFinal: Bool = try request.parameters.flag(.final)
            return try api.job(
                FailPart(id, part: part, token: token, reason: request.http.body, isFinal: isFinal), request)
        }
        .releasing()
        .readingBody()
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
        write(
            "releasePart", .post, "/jobs/{job}/parts/{part}/release", .of(ReleasePart.self),
            [.token] + Parameter.fenced
        ) { api, request throws(Problem) in
            let (id, part, token) = try partClaim(request)
            return try api.job(ReleasePart(id, part: part, token: token), request)
        }
        .releasing()
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
    ]
    .scope(.namespace)
    .sharded(.never(resources: "jobs"))
    .plannedOnAnyThread()

    private static func partClaim(_ request: RequestContext) throws(Problem) -> (
        JobID, part: UInt32, token: UInt64
    ) {
        (
            try jobID(request), try partNumber(request),
            try request.parameters.requiredNumber(.token, "the token from the claim")
        )
    }

    private static func partResult(_ body: [UInt8]) throws(Problem) -> (kind: ResultKind, json: [UInt8]) {
        do { return try PartResult.read(body) } catch {
            throw Problem(.badJSON, "a result must be JSON (null if there is none): \(error.description)")
                .with("offset", .number(UInt64(error.offset)))
        }
    }

    private static func jobID(_ request: RequestContext) throws(Problem) -> JobID {
        let text = try request.name("job id")
        guard let id = JobID(text) else {
            throw Problem(
                .badRequest, "a job id must be j- followed by a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    private static func partNumber(_ request: RequestContext) throws(Problem) -> UInt32 {
        let text = try request.secondName("part number")
        guard let number = UInt32(text), text == "\(number)" else {
            throw Problem(
                .badRequest, "a part number must be a whole number of 0 or more, not '\(readable(text.utf8))'"
            )
        }
        return number
    }

    private static func limit(_ count: Int, to maximum: Int, _ what: String) throws(Problem) {
        guard count > maximum else { return }
        throw Problem(.contentTooLarge, "\(what) must be at most \(maximum) bytes; this one has \(count)")
    }

    private static func write(_ job: JobRecord, to json: inout JSONWriter) {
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

extension HTTPAPI {
    fileprivate func job(
        _ action: any JobAction, _ request: RequestContext, _ form: JobRequestInfo = JobRequestInfo()
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .job(form), request)
    }
}
