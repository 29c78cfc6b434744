import Glibc
import Synchronization

/// A token that can be replaced while a client runs, such as one in a file that an agent rotates.
public final class TokenSource: Sendable {
    private struct State {
        var token: String
        /// Whether the cluster has accepted any token of this source.
        var wasAccepted = false
        /// When the cluster first rejected the current token.
        var rejectedAt: ContinuousClock.Instant?
    }

    /// The result of waiting for a rejected token to be replaced.
    enum Replacement { case found, pending, none }

    /// The absolute path of the file that holds the token, if there is one.
    package let file: String?
    private let load: @Sendable () -> String?
    private let gracePeriod: Duration
    private let state: Mutex<State>

    /// Starts with `token`, and calls `load` before each request. While `load` returns nil, the last token
    /// stays in use. If a token stops working, requests wait up to five seconds for its replacement.
    public convenience init(token: String, load: @escaping @Sendable () -> String?) {
        self.init(token: token, file: nil, load: load)
    }

    package init(
        token: String, file: String?, gracePeriod: Duration = .seconds(5),
        load: @escaping @Sendable () -> String?
    ) {
        (self.file, self.gracePeriod, self.load) = (file, gracePeriod, load)
        state = Mutex(State(token: token))
    }

    /// The current token.
    public var token: String {
        state.withLock { state in
            if let token = load(), token != state.token { (state.token, state.rejectedAt) = (token, nil) }
            return state.token
        }
    }

    func markAccepted() { state.withLock { ($0.wasAccepted, $0.rejectedAt) = (true, nil) } }

    /// Waits for a token other than `rejected`, because token rotation may revoke the old token before the
    /// new one is written. Does not wait if the cluster has never accepted a token from this source.
    func replacement(for rejected: String, until deadline: ContinuousClock.Instant?) -> Replacement {
        while token == rejected {
            let now = ContinuousClock.now
            let isExpected = state.withLock { state in
                let since = state.rejectedAt ?? now
                state.rejectedAt = since
                return state.wasAccepted && now < since + gracePeriod
            }
            guard isExpected else { return .none }
            if let deadline, now >= deadline { return .pending }
            usleep(50_000)
        }
        return .found
    }
}
