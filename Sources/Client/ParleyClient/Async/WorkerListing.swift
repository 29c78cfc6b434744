/// Keeps a worker in `/workers`. No claim depends on that, so failures are ignored.
struct WorkerListing: Sendable {
    private static let interval: Duration = .seconds(5)
    private static let timeout: Duration = .seconds(1)

    let name: String
    let sender: RequestSender

    func run(_ body: () async throws -> Void) async throws {
        // Not a child task, because the worker is listed until its grace period ends.
        let renewing: Task<Void, Never> = Task { await renewUntilCancelled() }
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        renewing.cancel()
        await renewing.value
        if let failure { throw failure }
    }

    private func renewUntilCancelled() async {
        while !Task.isCancelled {
            // Each denial would be an audit record.
            guard await register(ttl: "15s") != 403 else { return }
            try? await Task.sleep(for: Self.interval)
        }
        await register(ttl: "1ms")
    }

    /// Returns the response's status.
    @discardableResult private func register(ttl: String) async -> Int? {
        var request: ParleyRequest = ParleyRequest(
            "PUT", ParleyRequest.path("/workers", name), query: [("passive", nil), ("ttl", ttl)])
        request.isIdempotent = true
        return await Task { [request] in try? await sender.perform(request, timeout: Self.timeout).status }
            .value
    }
}
