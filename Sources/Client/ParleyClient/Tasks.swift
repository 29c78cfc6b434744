import JSON
public import Primitives

/// A task that a worker has claimed.
public struct TaskClaim: Sendable {
    /// The task's ID.
    public var id: String
    /// The task's kind.
    public var kind: String
    /// The JSON payload, exactly as it was submitted.
    public var payload: [UInt8]
    /// The number of claims so far, including this one.
    public var attempt: UInt64
    /// The number of attempts after which the task fails.
    public var maximumAttempts: UInt64
    /// The token that identifies this claim.
    public var token: UInt64
    /// How long the claim lasts after each heartbeat.
    public var timeout: Instant.TimeAmount
    /// How long the attempt may last despite heartbeats.
    public var timeLimit: Instant.TimeAmount?
    /// Whether the task may have crashed a worker, and should run alone.
    public var needsIsolation: Bool = false
    /// The W3C `traceparent` with which the task was added.
    public var traceparent: String?
}

extension TaskClaim {
    init(_ response: ParleyResponse) throws(ClientError) {
        let json = try response.json()
        guard let id = json.text("id"), let kind = json.text("kind"),
            let payload = Self.rawField("payload", of: response.body)
        else { throw .malformed("the claimed task lacks a required field", response.endpoint) }
        self.init(
            id: id, kind: kind, payload: payload, attempt: try json.requiredNumber("attempt", in: response),
            maximumAttempts: try json.requiredNumber("max_attempts", in: response),
            token: try json.requiredNumber("token", in: response),
            timeout: .milliseconds(Int(try json.requiredNumber("timeout_ms", in: response))),
            timeLimit: json.number("time_limit_ms").map { .milliseconds(Int(clamping: $0)) },
            needsIsolation: json["isolate"] == .bool(true), traceparent: json.text("traceparent"))
    }

    /// Returns the raw JSON text of an object's field. Parsing and re-encoding the value could change its
    /// numbers.
    private static func rawField(_ name: String, of json: [UInt8]) -> [UInt8]? {
        do throws(JSONError) {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let found = try reader.nextName() {
                let value = try reader.raw()
                if found == name { return value }
            }
        } catch { return nil }
        return nil
    }
}

/// The result of an attempt to claim a task.
public enum TaskClaimResult: Sendable {
    /// A task was claimed.
    case task(TaskClaim)
    /// No matching task became available before the wait timed out.
    case none
    /// The result is not known yet: the node did not respond, or could not serve the request. Retry at any
    /// endpoint.
    case open(String)
}

/// A worker's update about a claimed task.
public enum TaskReport: Sendable {
    /// The task is still running.
    case heartbeat
    /// The task completed with this result.
    case complete([UInt8])
    /// The task failed for this reason.
    case fail([UInt8])
    /// The worker releases the task.
    case release

    /// The server's limit on the size of a result, in bytes.
    public static let maxResultBytes = 128 << 10
    /// The server's limit on the size of a failure reason, in bytes.
    public static let maxReasonBytes = 4_096
}

extension ClusterClient {
    /// Claims a task at one endpoint; empty `kinds` match any task. If a task was claimed, a retry with the
    /// same `idempotencyKey` and arguments returns the same task, at any endpoint.
    public mutating func claimTask(
        for worker: String, kinds: [String], wait: Instant.TimeAmount, idempotencyKey: String,
        at endpoint: Endpoint
    ) throws(ClientError) -> TaskClaimResult {
        try claimTask(
            for: worker, kinds: kinds, wait: wait, headers: [("Idempotency-Key", idempotencyKey)],
            at: endpoint)
    }

    package mutating func claimTask(
        for worker: String, kinds: [String], wait: Instant.TimeAmount,
        headers: [(name: String, value: String)], at endpoint: Endpoint
    ) throws(ClientError) -> TaskClaimResult {
        var query: [(name: String, value: String?)] = [("worker", worker)]
        if !kinds.isEmpty { query.append(("kinds", kinds.joined(separator: ","))) }
        if wait > .zero { query.append(("wait", "\(wait.milliseconds)ms")) }
        let request = ParleyRequest("POST", "/tasks/claim", query: query, headers: headers)
        switch sendWithRetries(request, to: endpoint) {
        case .failed(let reason, _): return .open("\(endpoint): \(reason)")
        case .answered(let response) where response.status == 204: return .none
        case .answered(let response) where response.status == 200: return .task(try TaskClaim(response))
        // The cluster no longer has the response for this idempotency key, so report no task. If the original
        // request did claim a task, that task is reassigned when the claim times out.
        case .answered(let response) where response.isOutcomeExpired: return .none
        case .answered(let response):
            let problem = Problem(response)
            if problem.code == "grant_ended" { return .none }
            if let reason = try response.reasonToRepeat(at: endpoint) { return .open(reason) }
            throw .refused(problem)
        }
    }

    /// Sends an update about a claimed task. The update can be retried at any endpoint with the same
    /// `idempotencyKey`.
    public mutating func report(
        _ report: TaskReport, of task: TaskClaim, idempotencyKey: String
    ) throws(ClientError) {
        try self.report(report, of: task, isFinal: false, idempotencyKey: idempotencyKey)
    }

    /// With `isFinal`, a failed task is not retried.
    package mutating func report(
        _ report: TaskReport, of task: TaskClaim, isFinal: Bool, idempotencyKey: String
    ) throws(ClientError) {
        let (action, body): (String, [UInt8]?) =
            switch report {
            case .heartbeat: ("/heartbeat", nil)
            case .complete(let result): ("/complete", result)
            case .fail(let reason): ("/fail", reason)
            case .release: ("/release", nil)
            }
        var request = ParleyRequest(
            "POST", ParleyRequest.path("/tasks", task.id, action), query: [("token", "\(task.token)")])
        // Heartbeats and completions are idempotent, so they are sent without an idempotency key.
        switch report {
        case .heartbeat, .complete: break
        case .fail, .release: request.headers = [("Idempotency-Key", idempotencyKey)]
        }
        if isFinal { request.query.append(("final", nil)) }
        request.body = body
        request.isIdempotent = true
        _ = try sendChecked(request)
    }

    /// Returns the lease of the registered worker with this name; nil if there is none.
    public mutating func lease(ofWorker name: String) throws(ClientError) -> String? {
        var cursor: String?
        repeat {
            let response = try sendChecked(
                ParleyRequest(
                    "GET", "/workers", query: [("limit", "1000")] + (cursor.map { [("cursor", $0)] } ?? [])))
            let json = try response.json()
            if let found = json.items("items")?.first(where: { $0.text("worker") == name }) {
                return found["passive"] == nil ? found.text("lease") : nil
            }
            cursor = json.text("next")
        } while cursor != nil
        return nil
    }

    /// Registers a worker or renews its registration. Returns its lease and whether the registration is new.
    /// With an idempotency key, a retry returns the first response.
    @discardableResult
    public mutating func register(
        worker: String, timeToLive: Instant.TimeAmount, capacity: Int, labels: [String],
        idempotencyKey: String? = nil
    ) throws(ClientError) -> (lease: String, isNew: Bool) {
        var request = ParleyRequest("PUT", ParleyRequest.path("/workers", worker))
        request.query = [("ttl", "\(timeToLive.milliseconds)ms"), ("capacity", "\(capacity)")]
        if !labels.isEmpty { request.query.append(("labels", labels.joined(separator: ","))) }
        if let idempotencyKey { request.headers.append(("Idempotency-Key", idempotencyKey)) }
        request.isIdempotent = true
        let response = try sendChecked(request)
        return (try response.json().text("lease") ?? "", response.status == 201)
    }

    /// Removes a worker if it is registered. Its claims can no longer be extended.
    public mutating func remove(worker: String) throws(ClientError) {
        var request = ParleyRequest("DELETE", ParleyRequest.path("/workers", worker))
        request.isIdempotent = true
        let response = try perform(request)
        guard response.status < 300 || response.status == 404 else { throw .refused(Problem(response)) }
    }
}
