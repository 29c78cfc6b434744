import JSON
import Primitives

extension AsyncParley {
    /// The state and outcome of a task.
    public struct TaskStatus: Sendable {
        /// The stages of a task.
        public enum State: String, Sendable { case waiting, ready, claimed, completed, failed, cancelled }

        /// The current stage.
        public let state: State
        /// The number of attempts so far.
        public let attempts: Int
        /// The result of a completed task.
        public let result: Value?
        /// The reason for the last failure.
        public let failure: String?

        /// Whether the task is completed, failed or cancelled.
        public var isFinished: Bool { state == .completed || state == .failed || state == .cancelled }

        init(_ fields: Fields) throws {
            state = try fields.require(State(rawValue: fields.text("state")), "state")
            attempts = try fields.count("attempts")
            result = fields.json.bytes("result").map(Value.init(bytes:))
            failure = fields.json.bytes("reason").map { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// The result of adding a task.
    public struct AddedTask: Sendable {
        /// The task's ID.
        public let id: String
        /// Whether `dedupe` matched an earlier task. The ID is then that task's, and nothing was added.
        public let isDuplicate: Bool
    }

    /// Adds a task and returns its ID. It starts after `delay`, and after the tasks with the IDs in `after`
    /// have completed. Another worker gets it after `timeout` without a heartbeat.
    @discardableResult
    public func addTask(
        _ kind: String, payload: some Encodable, priority: Int? = nil, delay: Duration? = nil,
        after: [String] = [],
        maxAttempts: Int? = nil, timeout: Duration? = nil, dedupe: String? = nil
    ) async throws -> String {
        try await addTask(
            kind, payload: payload, priority: priority, delay: delay, after: after, maxAttempts: maxAttempts,
            timeout: timeout, dedupe: dedupe, timeLimit: nil)
    }

    /// Adds a task whose attempts are cancelled and fail after `timeLimit`.
    @discardableResult
    public func addTask(
        _ kind: String, payload: some Encodable, priority: Int? = nil, delay: Duration? = nil,
        after: [String] = [], maxAttempts: Int? = nil, timeout: Duration? = nil, dedupe: String? = nil,
        timeLimit: Duration?
    ) async throws -> String {
        try await addTask(
            kind, payload: payload, priority: priority, delay: delay, after: after, maxAttempts: maxAttempts,
            timeout: timeout, dedupe: dedupe, timeLimit: timeLimit, backoff: nil)
    }

    /// Adds a task whose delay between failed attempts doubles from one end of `backoff` to the other.
    @discardableResult
    public func addTask(
        _ kind: String, payload: some Encodable, priority: Int? = nil, delay: Duration? = nil,
        after: [String] = [], maxAttempts: Int? = nil, timeout: Duration? = nil, dedupe: String? = nil,
        timeLimit: Duration? = nil, backoff: ClosedRange<Duration>?
    ) async throws -> String {
        try await addTask(
            kind, payload: payload, priority: priority, delay: delay, after: after, maxAttempts: maxAttempts,
            timeout: timeout, dedupe: dedupe, timeLimit: timeLimit, backoff: backoff
        ).id
    }

    /// Adds a task, and reports whether it is a duplicate. Select this overload by its result type.
    @_disfavoredOverload
    public func addTask(
        _ kind: String, payload: some Encodable, priority: Int? = nil, delay: Duration? = nil,
        after: [String] = [], maxAttempts: Int? = nil, timeout: Duration? = nil, dedupe: String?,
        timeLimit: Duration? = nil, backoff: ClosedRange<Duration>? = nil
    ) async throws -> AddedTask {
        let payload = try Value.json(payload)
        let request = ParleyRequest("POST", "/tasks") { json in
            json.field("kind", kind)
            json.name("payload")
            json.raw(payload.bytes)
            json.name("after")
            json.value(.array(after.map { .string($0) }))
            if let priority { json.field("priority", priority) }
            if let delay { json.field("delay_ms", delay.span.milliseconds) }
            if let maxAttempts { json.field("max_attempts", maxAttempts) }
            if let timeout { json.field("timeout_ms", timeout.span.milliseconds) }
            if let timeLimit { json.field("time_limit_ms", timeLimit.span.milliseconds) }
            if let backoff {
                json.field("backoff_ms", backoff.lowerBound.span.milliseconds)
                json.field("max_backoff_ms", backoff.upperBound.span.milliseconds)
            }
            if let dedupe { json.field("dedupe", dedupe) }
        }
        let fields: Fields = try await write(request)
        return AddedTask(id: try fields.text("id"), isDuplicate: fields.json["duplicate"] == .bool(true))
    }

    /// Returns a task's status when it has finished, or after `wait`.
    public func task(_ id: String, wait: Duration = .zero) async throws -> TaskStatus {
        let request = ParleyRequest("GET", ParleyRequest.path("/tasks", id))
        let response = try await sender.poll(request, for: wait) { try TaskStatus($0.object()).isFinished }
        return try TaskStatus(response.object())
    }

    /// Cancels a task. Its worker notices at the next heartbeat.
    public func cancelTask(_ id: String) async throws {
        try await write(ParleyRequest("DELETE", ParleyRequest.path("/tasks", id)))
    }

    /// Cancels the unfinished tasks of a kind, in a state, or `all`, and returns their number. After an
    /// error, some may have been cancelled.
    @discardableResult
    public func cancelTasks(kind: String? = nil, state: TaskStatus.State? = nil, all: Bool = false)
        async throws -> Int
    {
        var count: Int = 0
        var cursor: String?
        repeat {
            var request: ParleyRequest = ParleyRequest(
                "POST", "/tasks/cancel", query: all ? [("all", nil)] : [])
            request.add("kind", kind)
            request.add("state", state?.rawValue)
            request.add("cursor", cursor)
            let page: Fields = try await write(request)
            count += try page.count("cancelled")
            cursor = page.json.text("next")
        } while cursor != nil
        return count
    }
}
