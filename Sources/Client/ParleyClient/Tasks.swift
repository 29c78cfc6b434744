import JSON
public import Primitives

/// A task as it is handed to a worker.
public struct TaskHandout: Sendable {
    /// Its id.
    public var id: String
    /// What kind of work it is.
    public var kind: String
    /// What is to be done: JSON, as it was sent.
    public var payload: [UInt8]
    /// How many times it was claimed, this time counted.
    public var attempt: UInt64
    /// After so many it is given up.
    public var maximumAttempts: UInt64
    /// What entitles its holder to it.
    public var token: UInt64
    /// For how long the claim lasts after each sign of life.
    public var timeout: Instant.Span
}

/// What became of the wish for a task.
public enum TaskAnswer: Sendable {
    /// It is claimed.
    case task(TaskHandout)
    /// None that suits was there until the wait was over.
    case none
    /// Nothing is known yet: the node did not answer, or could not. To be asked again, perhaps elsewhere.
    case open(String)
}

/// What the holder of a task says of it.
public enum TaskReport: Sendable {
    /// It is worked on.
    case heartbeat
    /// It is done, with this result.
    case complete([UInt8])
    /// It could not be done, for this reason.
    case fail([UInt8])
    /// The holder gives it back.
    case release

    /// No result is longer than this, in bytes: a limit of the nodes.
    public static let resultBytes = 128 << 10
    /// No reason is longer than this, in bytes: a limit of the nodes.
    public static let reasonBytes = 4_096
}

extension ClusterClient {
    /// Asks one endpoint for a task of these kinds, or of any. Whoever asks again with the same `key` and the
    /// same words, anywhere, is told the same, if a task was handed out.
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
        // The task that this key claimed is handed out again when its claim times out.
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
        else { throw .malformed("no task", answer.endpoint) }
        return TaskHandout(
            id: id, kind: kind, payload: payload, attempt: try json.need("attempt", in: answer),
            maximumAttempts: try json.need("max_attempts", in: answer),
            token: try json.need("token", in: answer),
            timeout: .milliseconds(Int(try json.need("timeout_ms", in: answer))))
    }

    /// A member of an object as it stands in the text: written anew its numbers could be others.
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

    /// Says something of a task that is held. May be said again, anywhere, with the same `key`.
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
        // A sign of life may come twice, and so may a result: the nodes need not remember them by a key.
        switch report {
        case .heartbeat, .complete: break
        case .fail, .release: call.fields = [("Idempotency-Key", key)]
        }
        call.body = body
        call.mayRepeat = true
        _ = try succeed(call)
    }

    /// The lease of a worker that is known under this name; nil if there is none.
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

    /// Makes a worker known, or begins its time anew: its lease, and whether it was not known before. With a
    /// key that is the first answer, also if it had to be asked for again.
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

    /// A worker goes, if it is known: what it has is ready for others.
    public mutating func remove(worker: String) throws(ClientError) {
        var call = Call("DELETE", Call.path("/workers", worker))
        call.mayRepeat = true
        let answer = try perform(call)
        guard answer.status < 300 || answer.status == 404 else { throw .refused(Problem(answer)) }
    }
}
