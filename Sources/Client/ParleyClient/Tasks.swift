import JSON
public import Primitives

/// A task that a worker has claimed.
public struct TaskHandout: Sendable {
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
    public var timeout: Instant.Span
}

/// The result of an attempt to claim a task.
public enum TaskAnswer: Sendable {
    /// A task was claimed.
    case task(TaskHandout)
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
    public static let resultBytes = 128 << 10
    /// The server's limit on the size of a failure reason, in bytes.
    public static let reasonBytes = 4_096
}

extension ClusterClient {
    /// Claims a task at one endpoint; empty `kinds` match any task. If a task was claimed, a retry with the
    /// same `idempotencyKey` and arguments returns it again, at any endpoint.
    public mutating func claimTask(
        for worker: String, kinds: [String], wait: Instant.Span, key: String, at endpoint: Endpoint
    ) throws(ClientError) -> TaskAnswer {
        var query: [(name: String, value: String?)] = [("worker", worker)]
        if !kinds.isEmpty { query.append(("kinds", kinds.joined(separator: ","))) }
        if wait > .zero { query.append(("wait", "\(wait.milliseconds)ms")) }
        let call = Call("POST", "/tasks/claim", query: query, fields: [("Idempotency-Key", key)])
        switch askWithRetries(call, at: endpoint) {
        case .failed(let reason, _): return .open("\(endpoint): \(reason)")
        case .answered(let answer) where answer.status == 204: return .none
        case .answered(let answer) where answer.status == 200: return .task(try Self.handout(answer))
        // The task that this key claimed is reassigned when its claim times out.
        case .answered(let answer) where answer.isOutcomeExpired: return .none
        case .answered(let answer):
            let problem = Problem(answer)
            if answer.status >= 500 || answer.status == 429 { return .open("\(endpoint): \(problem)") }
            throw .refused(problem)
        }
    }

    private static func handout(_ answer: Answer) throws(ClientError) -> TaskHandout {
        let json = try answer.json()
        guard let id = json.text("id"), let kind = json.text("kind"),
            let payload = member("payload", of: answer.body)
        else { throw .malformed("the task is incomplete", answer.endpoint) }
        return TaskHandout(
            id: id, kind: kind, payload: payload, attempt: try json.need("attempt", in: answer),
            maximumAttempts: try json.need("max_attempts", in: answer),
            token: try json.need("token", in: answer),
            timeout: .milliseconds(Int(try json.need("timeout_ms", in: answer))))
    }

    /// Returns the raw text of an object's field; re-encoding it could change its numbers.
    private static func member(_ name: String, of json: [UInt8]) -> [UInt8]? {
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

    /// Sends an update about a claimed task. It can be retried at any endpoint with the same
    /// `idempotencyKey`.
    public mutating func report(
        _ report: TaskReport, of task: TaskHandout, key: String
    ) throws(ClientError) {
        let (verb, body): (String, [UInt8]?) =
            switch report {
            case .heartbeat: ("/heartbeat", nil)
            case .complete(let result): ("/complete", result)
            case .fail(let reason): ("/fail", reason)
            case .release: ("/release", nil)
            }
        var call = Call("POST", Call.path("/tasks", task.id, verb), query: [("token", "\(task.token)")])
        // Heartbeats and completions are idempotent, so the nodes need not store a key for them.
        switch report {
        case .heartbeat, .complete: break
        case .fail, .release: call.fields = [("Idempotency-Key", key)]
        }
        call.body = body
        call.mayRepeat = true
        _ = try succeed(call)
    }

    /// Returns the lease of the registered worker with this name; nil if there is none.
    public mutating func lease(ofWorker name: String) throws(ClientError) -> String? {
        var cursor: String?
        repeat {
            let answer = try succeed(
                Call("GET", "/workers", query: [("limit", "1000")] + (cursor.map { [("cursor", $0)] } ?? [])))
            let json = try answer.json()
            if let found = json.items("items")?.first(where: { $0.text("worker") == name }) {
                return found.text("lease")
            }
            cursor = json.text("next")
        } while cursor != nil
        return nil
    }

    /// Registers a worker or renews its registration. Returns its lease and whether the registration is new.
    /// With an idempotency key, a retry returns the first response.
    @discardableResult
    public mutating func register(
        worker: String, timeToLive: Instant.Span, capacity: Int, labels: [String], key: String? = nil
    ) throws(ClientError) -> (lease: String, isNew: Bool) {
        var call = Call("PUT", Call.path("/workers", worker))
        call.query = [("ttl", "\(timeToLive.milliseconds)ms"), ("capacity", "\(capacity)")]
        if !labels.isEmpty { call.query.append(("labels", labels.joined(separator: ","))) }
        if let key { call.fields.append(("Idempotency-Key", key)) }
        call.mayRepeat = true
        let answer = try succeed(call)
        return (try answer.json().text("lease") ?? "", answer.status == 201)
    }

    /// Removes a worker if it is registered, which releases its tasks.
    public mutating func remove(worker: String) throws(ClientError) {
        var call = Call("DELETE", Call.path("/workers", worker))
        call.mayRepeat = true
        let answer = try perform(call)
        guard answer.status < 300 || answer.status == 404 else { throw .refused(Problem(answer)) }
    }
}
