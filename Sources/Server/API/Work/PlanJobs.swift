// Parsing of requests for jobs and their parts.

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

/// A query for one job or a page of jobs.
public struct JobQuery: Sendable {
    enum Target: Sendable {
        case one(JobID)
        case all
    }

    static let fingerprint = fnv1a("jobs".utf8)

    let target: Target
    let limit: Int
    /// Lists only jobs after this ID.
    let after: String?
    let link: PageLink
}

extension HTTPAPI {
    /// Parses `POST /jobs`, whose body specifies the parts and how to combine their results.
    func planBeginJob(_ request: RequestContext) throws(Problem) -> Plan {
        try expectJSON(request.http)
        return .write(try job(BeginJob(try JobReader.read(request.http.body)), request))
    }

    /// Parses `POST /jobs/{job}/parts/claim`.
    func planClaimPart(_ request: RequestContext) throws(Problem) -> Plan {
        let (id, parameters) = (try jobID(request), request.parameters)
        let claim = JobRequestInfo.Claim(
            job: id, worker: try parameters.worker(), wait: try waitOrPreferredWait(parameters))
        return .write(try job(ClaimPart(id, worker: claim.worker), request, JobRequestInfo(claim: claim)))
    }

    /// Parses `POST /jobs/{job}/parts/{part}` and its subpaths, by which a worker completes, fails, renews or
    /// releases its claim on a part.
    func planPartReport(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        let (id, part) = (try jobID(request), try partNumber(request))
        let token = try request.parameters.requiredNumber(.token, "the token from the claim")
        let body = request.http.body
        switch route {
        case .completePart:
            let result: (kind: ResultKind, json: [UInt8])
            do {
                result = try PartResult.read(body)
            } catch {
                throw Problem(
                    .badJSON, "a result must be JSON (null if there is none): \(error.description)"
                ).with("offset", .number(UInt64(error.offset)))
            }
            try limit(result.json.count, to: Store.Limits.partResultBytes, "a result")
            return .write(
                try job(CompletePart(id, part: part, token: token, result.kind, result.json), request))
        case .failPart:
            try limit(body.count, to: Store.Limits.taskReportBytes, "a reason")
            let isFinal = try request.parameters.flag(.final)
            return .write(
                try job(FailPart(id, part: part, token: token, reason: body, isFinal: isFinal), request))
        case .releasePart: return .write(try job(ReleasePart(id, part: part, token: token), request))
        default: return .write(try job(HeartbeatPart(id, part: part, token: token), request))
        }
    }

    /// Parses `DELETE /jobs/{job}`, which cancels a job.
    func planCancelJob(_ request: RequestContext) throws(Problem) -> Plan {
        .write(try job(CancelJob(try jobID(request)), request))
    }

    /// Parses `GET /jobs` and `GET /jobs/{job}`.
    func planJobs(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let query = JobQuery(
            target: route == .getJob ? .one(try jobID(request)) : .all,
            limit: try limit(parameters) ?? settings.limits.pageCount,
            after: try cursorName(parameters, in: JobQuery.fingerprint), link: PageLink(request.http))
        return .read(
            ReadPlan(
                target: .jobs(query), freshness: try freshness(parameters), wait: try wait(parameters),
                traits: request.traits))
    }

    private func job(
        _ action: any JobAction, _ request: RequestContext, _ form: JobRequestInfo = JobRequestInfo()
    ) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .job(form), request)
    }

    private func jobID(_ request: RequestContext) throws(Problem) -> JobID {
        let text = try request.name("job id")
        guard let id = JobID(text) else {
            throw Problem(
                .badRequest, "a job id must be j- followed by a number, not '\(readable(text.utf8))'")
        }
        return id
    }

    private func partNumber(_ request: RequestContext) throws(Problem) -> UInt32 {
        let text = try request.secondName("part number")
        guard let number = UInt32(text), text == "\(number)" else {
            throw Problem(
                .badRequest, "a part number must be a whole number of 0 or more, not '\(readable(text.utf8))'"
            )
        }
        return number
    }

    private func limit(_ count: Int, to maximum: Int, _ what: String) throws(Problem) {
        guard count > maximum else { return }
        throw Problem(.contentTooLarge, "\(what) must be at most \(maximum) bytes; this one has \(count)")
    }
}

/// Parses a new job.
private struct JobReader {
    private static let names = [
        "parts", "split", "combine", "quorum", "timeout_ms", "backup_after_ms", "max_attempts",
    ]

    private enum Quorum {
        case all, majority
        case number(Int64)
    }

    private var parts: NewJob.Parts?
    private var combination = Combination.none
    private var quorum = Quorum.all
    private var timeout: Int64 = 30_000
    private var backupAfter: Int64?
    private var maximumAttempts: UInt32 = 3

    static func read(_ json: [UInt8]) throws(Problem) -> NewJob {
        var reading = JobReader()
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextField() { try reading.read(name, &reader) }
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
        return try reading.job()
    }

    /// Validates the parsed fields and returns the job.
    private func job() throws(Problem) -> NewJob {
        guard let parts else {
            throw Problem.invalid("parts", "is missing: set it to a list of work items, or set split")
        }
        let count = parts.count
        guard count > 0 else { throw Problem.invalid("parts", "must not be empty") }
        guard count <= Store.Limits.jobParts else {
            throw Problem.invalid(
                "parts", "would have \(count) entries, but the limit is \(Store.Limits.jobParts)")
        }
        var job = NewJob(parts)
        switch quorum {
        case .all: break
        case .majority: job.quorum = UInt32(count / 2 + 1)
        case .number(let number):
            guard 1...Int64(count) ~= number else {
                throw Problem.invalid(
                    "quorum", "must be from 1 to the number of parts (\(count)), not \(number)")
            }
            job.quorum = UInt32(number)
        }
        job.combination = combination
        job.timeout = timeout
        job.backupAfter = backupAfter ?? max(1, timeout / 3)
        job.maximumAttempts = maximumAttempts
        return job
    }

    private mutating func read(_ name: String, _ reader: inout JSONReader) throws {
        func number(from minimum: Int64, to maximum: Int64) throws -> Int64 {
            let number = try reader.int64()
            guard minimum...maximum ~= number else {
                throw Problem.invalid(name, "must be from \(minimum) to \(maximum)")
            }
            return number
        }
        switch name {
        case "parts", "split":
            guard parts == nil else {
                throw Problem.invalid(name, "is not allowed here: parts and split are mutually exclusive")
            }
            parts = name == "parts" ? try Self.list(&reader) : try Self.range(&reader)
        case "combine":
            let text = try reader.string()
            guard let found = Combination(name: text) else {
                let names = Combination.allCases.map(\.name).joined(separator: ", ")
                throw Problem.invalid(name, "must be one of \(names), not '\(readable(text.utf8))'")
            }
            combination = found
        case "quorum":
            guard try reader.peek() == .string else { return quorum = .number(try reader.int64()) }
            switch try reader.string() {
            case "all": quorum = .all
            case "majority": quorum = .majority
            default: throw Problem.invalid(name, "must be all, majority or a number of parts")
            }
        case "timeout_ms": timeout = try number(from: 1, to: Store.Limits.queueMilliseconds)
        case "backup_after_ms": backupAfter = try number(from: 1, to: Store.Limits.queueMilliseconds)
        case "max_attempts":
            maximumAttempts = UInt32(try number(from: 1, to: Int64(Store.Limits.taskAttempts)))
        default: throw Problem.unknownMember(name, among: Self.names)
        }
    }

    /// Parses a list of arbitrary JSON values, keeping each as it was sent.
    private static func list(_ reader: inout JSONReader) throws -> NewJob.Parts {
        var (parts, byteCount): ([[UInt8]], Int) = ([], 0)
        try reader.beginArray()
        while try reader.nextElement() {
            let part = try reader.raw()
            byteCount += part.count
            guard parts.count < Store.Limits.jobParts else {
                throw Problem.invalid("parts", "may have at most \(Store.Limits.jobParts) entries")
            }
            guard byteCount <= Store.Limits.jobPayloadBytes else {
                throw Problem(
                    .contentTooLarge,
                    "the parts of a job must total at most \(Store.Limits.jobPayloadBytes) bytes")
            }
            parts.append(part)
        }
        return .list(parts)
    }

    /// Parses a job's `split` object, such as `{"range":[0,1000],"size":100}`.
    private static func range(_ reader: inout JSONReader) throws -> NewJob.Parts {
        var (bounds, size): ([Int64], UInt64) = ([], 1)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "range":
                try reader.beginArray()
                while bounds.count < 3, try reader.nextElement() { bounds.append(try reader.int64()) }
                guard bounds.count == 2 else { throw Problem.invalid("split.range", "must have two numbers") }
            case "size": size = try reader.uint64()
            default: throw Problem.unknownMember(name, under: "split.", among: ["range", "size"])
            }
        }
        guard bounds.count == 2 else { throw Problem.invalid("split.range", "is missing") }
        guard size > 0 else { throw Problem.invalid("split.size", "must be at least 1") }
        guard let range = SplitRange(from: bounds[0], to: bounds[1], size: size) else {
            throw Problem.invalid(
                "split.range", "is empty: its start, \(bounds[0]), must be less than its end, \(bounds[1])")
        }
        return .range(range)
    }
}
