import JSON
import Primitives

extension AsyncParley {
    /// Registers an instance, sends heartbeats while `body` runs, and then deregisters it.
    ///
    /// Without heartbeats, the instance is critical after `ttl`, and removed after a further
    /// `deregisterAfter`. It is then registered again. Failures do not cancel `body`; they are reported to
    /// ``Configuration/onConnectionEvent``.
    @discardableResult
    public func withRegistration<Output: Sendable>(
        of instance: ServiceInstance, ttl: Duration = .seconds(15), deregisterAfter: Duration = .seconds(60),
        _ body: @Sendable () async throws -> Output
    ) async throws -> Output {
        let check = JSONValue.object([
            .init("ttl_ms", .integer(ttl.span.milliseconds)),
            .init("deregister_after_ms", .integer(deregisterAfter.span.milliseconds)),
        ])
        let requests = RegistrationRequests(instance, checks: [check])
        try await sender.send(requests.register)
        let heartbeats = Task(executorPreference: TransferThread.shared) {
            try? await sendHeartbeats(ttl: ttl.span) { try await heartbeat(requests, timeout: $0) }
            // A new task is not cancelled. If the request fails, the instance expires.
            _ = await Task { try await sender.send(requests.deregister) }.result
        }
        let result: Result<Output, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        heartbeats.cancel()
        await heartbeats.value
        return try result.get()
    }

    /// Calls `heartbeat` with a timeout, several times in each TTL, and reports its failures.
    func sendHeartbeats(ttl: Instant.TimeAmount, _ heartbeat: (Duration) async throws -> ParleyResponse)
        async throws
    {
        let interval: Duration = RegistrationRequests.heartbeatInterval(ttl: ttl).duration
        let timeout: Duration = RegistrationRequests.heartbeatTimeout(ttl: ttl).duration
        var (next, isFailing) = (ContinuousClock.now + interval, false)
        while true {
            try await TransferThread.shared.sleep(until: next)
            next = .now + interval
            do {
                let response = try await heartbeat(timeout)
                if isFailing { await sender.report(.restored(response.endpoint.url)) }
                isFailing = false
            } catch let error as ClientError {
                if !isFailing { await sender.report(.lost("\(error)")) }
                isFailing = true
            }
        }
    }

    private func heartbeat(_ requests: RegistrationRequests, timeout: Duration) async throws -> ParleyResponse
    {
        do {
            return try await sender.renew(requests.heartbeat, within: timeout)
        } catch ClientError.refused(let problem) where problem.status == 404 {
            return try await sender.renew(requests.register, within: timeout)
        }
    }
}
