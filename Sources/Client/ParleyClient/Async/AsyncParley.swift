/// An asynchronous client of a Parley cluster. Share one among all tasks; it needs no shutdown.
///
/// Each call fails over between the endpoints until ``Configuration/timeout``, and a write is applied at most
/// once. Calls throw ``ClientError``, or `CancellationError` on cancellation. A cancelled write may
/// still be applied.
public struct AsyncParley: Sendable {
    var sender: RequestSender
    /// The fencing tokens of every write, as in the `Parley-Fence` header.
    var fences: [String] = []
    private var traceparent: String?

    /// Creates a client with the settings of the command line's environment variables.
    public init() throws { try self.init(.fromEnvironment()) }

    /// Creates a client without connecting.
    public init(_ configuration: Configuration) throws {
        try configuration.validate()
        sender = RequestSender(try configuration.usingIdentity())
    }

    /// Returns a client whose tasks and messages carry this W3C `traceparent` to their handlers.
    public func traced(_ traceparent: String?) -> AsyncParley {
        var client: AsyncParley = self
        client.traceparent = traceparent
        return client
    }

    /// Sends a write with this client's fencing tokens.
    @discardableResult
    func write(_ request: ParleyRequest) async throws -> Fields {
        try await sender.send(fenced(request)).object()
    }

    func fenced(_ request: ParleyRequest) -> ParleyRequest {
        var request = request
        if !fences.isEmpty { request.headers.append(("Parley-Fence", fences.joined(separator: ","))) }
        if let traceparent { request.headers.append(("traceparent", traceparent)) }
        return request
    }

    /// Sends a read. Returns nil if it fails with the error code `absent`.
    func read(_ request: ParleyRequest, absent: String) async throws -> Fields? {
        do {
            return try await sender.send(request).object()
        } catch ClientError.refused(let problem) where problem.code == absent {
            return nil
        }
    }
}
