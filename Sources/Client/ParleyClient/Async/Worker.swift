import Primitives

extension AsyncParley {
    /// A task that a worker has claimed.
    public struct ClaimedTask: Sendable {
        /// The task's ID and kind.
        public let id, kind: String
        /// The JSON payload.
        public let payload: Value
        /// The number of attempts, including this one.
        public let attempt: Int
        /// The claim's fencing token.
        public let token: UInt64
        /// The W3C `traceparent` with which the task was added.
        public let traceparent: String?
    }

    /// Thrown by a handler to fail its task without further attempts.
    public struct FinalFailure: Error, CustomStringConvertible {
        /// The reason, which is stored with the task.
        public let description: String

        /// Creates a failure with this reason.
        public init(_ reason: String) { description = reason }
    }

    /// Runs tasks of these kinds, up to `concurrency` at a time, until the calling task is cancelled.
    ///
    /// The handler's value completes a task, and an error fails the attempt. The handler is cancelled if the
    /// task is cancelled or its claim is lost. A cancelled worker stops claiming, gives its handlers 5 s to
    /// finish, and then cancels them and releases their tasks.
    public func work(
        on kinds: [String], as name: String, concurrency: Int = 1,
        _ handler: @escaping @Sendable (ClaimedTask) async throws -> Value
    ) async throws {
        try await work(on: kinds, as: name, concurrency: concurrency, grace: TaskRunner.defaultGrace, handler)
    }

    /// Runs tasks, and gives their handlers `grace` to finish when the calling task is cancelled.
    public func work(
        on kinds: [String], as name: String, concurrency: Int = 1, grace: Duration,
        _ handler: @escaping @Sendable (ClaimedTask) async throws -> Value
    ) async throws {
        guard (1...1_000).contains(concurrency) else {
            throw UsageError("concurrency must be from 1 to 1000, not \(concurrency)")
        }
        guard !kinds.isEmpty, !kinds.contains(where: { $0.isEmpty || $0.utf8.contains(UInt8(ascii: ",")) })
        else {
            throw UsageError("a worker needs task kinds that are not empty and have no comma, not \(kinds)")
        }
        let claim = ParleyRequest(
            "POST", "/tasks/claim", query: [("worker", name), ("kinds", kinds.joined(separator: ","))],
            headers: [TaskIsolation.claimHeader])
        let worker = TaskRunner(client: self, claimRequest: fenced(claim), grace: grace, handler: handler)
        try await WorkerListing(name: name, sender: sender).run {
            try await withThrowingTaskGroup(of: Void.self) { group in
                // Busy handlers must not delay the reports. `Renewal` runs them on the cooperative pool.
                for _ in 0..<concurrency {
                    group.addTask(executorPreference: TransferThread.shared) { try await worker.run() }
                }
                try await group.next()
            }
        }
    }
}

/// Claims and runs one task after another.
private struct TaskRunner: Sendable {
    static let defaultGrace: Duration = .seconds(5)

    let client: AsyncParley
    let claimRequest: ParleyRequest
    let grace: Duration
    let handler: @Sendable (AsyncParley.ClaimedTask) async throws -> AsyncParley.Value
    let isolation: TaskIsolation = TaskIsolation()

    private var sender: RequestSender { client.sender }

    func run() async throws {
        var (hasConnected, isDisconnected) = (false, false)
        while true {
            try Task.checkCancellation()
            while !isolation.enter() {
                try await Task.sleep(for: .milliseconds(TaskIsolation.pollMilliseconds))
            }
            defer { isolation.leave() }
            let sentAt = ContinuousClock.now
            do {
                // The first claim does not wait, to distinguish wrong settings from a later outage.
                let wait: Duration = hasConnected ? RequestSender.pollTime : .zero
                // A poll that is abandoned may just have claimed a task.
                let response: ParleyResponse = try await delayingCancellation(by: RequestSender.pollTime * 2)
                { try await sender.send(claimRequest, wait: wait) }
                if isDisconnected { await sender.report(.restored(response.endpoint.url)) }
                (hasConnected, isDisconnected) = (true, false)
                if response.status != 204 { try await run(TaskClaim(response), sentAt: sentAt) }
            } catch ClientError.refused(let problem) where problem.code == "grant_ended" {
                continue
            } catch let error as ClientError where hasConnected && error.isTemporary {
                if !isDisconnected { await sender.report(.lost("\(error)")) }
                isDisconnected = true
                try await sender.pause(after: error)
            }
        }
    }

    private func run(_ claim: TaskClaim, sentAt: ContinuousClock.Instant) async throws {
        // The claim's token makes every report safe to repeat.
        func request(_ action: String, _ body: [UInt8] = []) -> ParleyRequest {
            .idempotentPost(ParleyRequest.path("/tasks", claim.id, action), token: claim.token, body: body)
        }
        let task = AsyncParley.ClaimedTask(
            id: claim.id, kind: claim.kind, payload: .binary(claim.payload),
            attempt: Int(clamping: claim.attempt), token: claim.token, traceparent: claim.traceparent)
        let ttl = claim.timeout.duration
        guard isolation.admit(needsIsolation: claim.needsIsolation) else {
            return try await report(request("/release"), until: sentAt + ttl)
        }
        defer { if claim.needsIsolation { isolation.finishIsolatedTask() } }
        let renewal = Renewal(
            of: "the task \(claim.id)", request("/heartbeat"), sender,
            timing: HoldTiming(lifetime: claim.timeout), sentAt: sentAt, timeLimit: claim.timeLimit)
        do { try await renewal.confirm(isProvisional: claim.needsIsolation) } catch {
            // The handler has not run, so the attempt must not count.
            return try await report(request("/release"), until: sentAt + ttl)
        }
        var outcome: ParleyRequest
        do {
            try Task.checkCancellation()
            let result: [UInt8] = try await delayingCancellation(by: grace) {
                try await renewal.run { try await handler(task) }
            }.bytes
            guard result.count <= TaskReport.maxResultBytes else {
                throw AsyncParley.FinalFailure(
                    "the result has \(result.count) bytes; the limit is \(TaskReport.maxResultBytes)")
            }
            outcome = client.fenced(request("/complete", result))
        } catch {
            // The cluster fails the attempt itself.
            if renewal.hasReachedTimeLimit { return }
            // If the claim has ended, the cluster rejects this report.
            outcome =
                Task.isCancelled && error is CancellationError
                ? request("/release")
                : request("/fail", Array("\(error)".utf8.prefix(TaskReport.maxReasonBytes)))
            // A result that can't be encoded would make each attempt repeat the work.
            if error is AsyncParley.FinalFailure || error is EncodingError {
                outcome.query.append(("final", nil))
            }
        }
        try await report(outcome, until: renewal.sentAt + ttl)
    }

    private func report(_ outcome: ParleyRequest, until deadline: ContinuousClock.Instant) async throws {
        while true {
            do {
                // A separate task also runs if the worker is cancelled.
                _ = try await Task(executorPreference: TransferThread.shared) {
                    try await sender.send(outcome)
                }.value
                return
            } catch ClientError.refused(let problem) where [404, 409].contains(problem.status) {
                // The task was cancelled or reassigned, or an earlier attempt was applied.
                return
            } catch let error as ClientError where error.isTemporary && .now < deadline {
                try await sender.pause(after: error)
            }
        }
    }
}

/// Runs `body`, and cancels it only `delay` after the caller. Any error after that is a `CancellationError`.
private func delayingCancellation<Output: Sendable>(
    by delay: Duration, _ body: @escaping @Sendable () async throws -> Output
) async throws -> Output {
    let work: Task<Output, any Error> = Task(executorPreference: TransferThread.shared) { try await body() }
    let result: Result<Output, any Error> = await withTaskCancellationHandler {
        await work.result
    } onCancel: {
        Task(executorPreference: TransferThread.shared) {
            try? await TransferThread.shared.sleep(until: .now + delay)
            work.cancel()
        }
    }
    if case .failure = result, work.isCancelled { throw CancellationError() }
    return try result.get()
}
