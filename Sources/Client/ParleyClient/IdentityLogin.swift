import Curl
import JSON
import Synchronization

/// Exchanges an identity file for tokens. That happens on the ``TransferThread``, one exchange at a time, so
/// that a slow login delays no request while the previous token is valid.
package final class IdentityLogin: Sendable {
    private struct State {
        var schedule: RefreshSchedule = RefreshSchedule(at: .now)
        var isExchanging: Bool = false
        var timer: Task<Void, any Error>?
    }

    private static let pollInterval: Duration = .milliseconds(10)

    package let file: IdentityFile
    private let sender: RequestSender
    private let state: Mutex<State> = Mutex(State())

    init(_ file: IdentityFile, _ configuration: AsyncParley.Configuration, tlsFiles: ClientFiles? = nil) {
        var anonymous: AsyncParley.Configuration = configuration
        anonymous.endpoints = configuration.endpoints.map { $0.with(namespace: nil).with(token: nil) }
        self.file = file
        sender = RequestSender(anonymous, tlsFiles: tlsFiles)
    }

    deinit { state.withLock { $0.timer?.cancel() } }

    /// The latest token. Does not wait.
    package var token: String { refreshIfDue().token }

    package func reject(_ token: String) { state.withLock { $0.schedule.reject(token, at: .now) } }

    /// Blocks until there is a valid token, by default for as long as one exchange may take.
    package func blockUntilReady(deadline: ContinuousClock.Instant? = nil) throws(ClientError) {
        let deadline: ContinuousClock.Instant = deadline ?? .now + sender.configuration.timeout
        while try !isReady(deadline: deadline) { RetryPolicy.sleep(until: .now + Self.pollInterval) }
    }

    func waitUntilReady(deadline: ContinuousClock.Instant? = nil) async throws {
        let deadline: ContinuousClock.Instant = deadline ?? .now + sender.configuration.timeout
        while try !isReady(deadline: deadline) {
            try await TransferThread.shared.sleep(until: .now + Self.pollInterval)
        }
    }

    private func isReady(deadline: ContinuousClock.Instant) throws(ClientError) -> Bool {
        let schedule: RefreshSchedule = refreshIfDue()
        if try schedule.isReady(at: .now) { return true }
        guard deadline <= .now else { return false }
        let cause: String = schedule.failure?.description ?? "no node accepted the login in time"
        throw .unavailable("cannot log in with the identity file: \(cause)", nil)
    }

    @discardableResult
    private func refreshIfDue() -> RefreshSchedule {
        state.withLock { state in
            if !state.isExchanging, state.schedule.dueAt <= .now {
                state.isExchanging = true
                Task(executorPreference: TransferThread.shared) { await self.refresh() }
            }
            return state.schedule
        }
    }

    private func refresh() async {
        do {
            let response: ParleyResponse = try await sender.send(file.loginRequest())
            let json: JSONValue = try response.json()
            guard let token = json.text("token"), let ttl = json.number("ttl_ms") else {
                throw ClientError.malformed("the login has no token or lifetime", response.endpoint)
            }
            finish { $0.succeeded(with: token, ttl: .milliseconds(ttl), at: .now) }
        } catch {
            let failure: ClientError =
                switch error as? ClientError {
                // The outcome of the caller's own request is not in doubt.
                case .unknownOutcome(let reason, _)?: .unavailable(reason, nil)
                case let error?: error
                case nil:
                    .refused(Problem(status: 401, code: "unauthenticated", detail: "\(error)", body: []))
                }
            finish { $0.failed(with: failure, at: .now) }
        }
    }

    private func finish(_ record: (inout RefreshSchedule) -> Void) {
        state.withLock { state in
            record(&state.schedule)
            state.isExchanging = false
            state.timer?.cancel()
            // Without a valid token, only requests cause further attempts.
            if state.schedule.dueAt < state.schedule.validUntil {
                state.timer = startTimer(until: state.schedule.dueAt)
            }
        }
    }

    private func startTimer(until time: ContinuousClock.Instant) -> Task<Void, any Error> {
        Task(executorPreference: TransferThread.shared) { [weak self] in
            try await TransferThread.shared.sleep(until: time)
            self?.refreshIfDue()
        }
    }
}

extension TokenSource {
    /// Logs in at `endpoints` with the JWT in a file, and again before each token expires. The TLS files are
    /// those of ``CurlTransport``. `timeout` limits each login.
    public convenience init(
        identityFile: String, binding: String? = nil, endpoints: [Endpoint], timeout: Duration = .seconds(10)
    ) throws {
        var configuration: AsyncParley.Configuration = try .init(endpoints: endpoints.map(\.url))
        configuration.timeout = timeout
        let file: IdentityFile = try IdentityFile(identityFile, binding: binding)
        self.init(IdentityLogin(file, configuration, tlsFiles: ClientFiles.ofProcess.checkingRevocation()))
    }
}
