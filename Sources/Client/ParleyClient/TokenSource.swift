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

    /// How long requests wait for a credential that has stopped working to be replaced.
    package static let rotationGrace: Duration = .seconds(5)

    /// Supplies the tokens, if they come from an identity file.
    package let identity: IdentityLogin?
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

    convenience init(_ identity: IdentityLogin) {
        self.init(token: "", file: nil, identity: identity) { identity.token }
    }

    package init(
        token: String, file: String?, gracePeriod: Duration = TokenSource.rotationGrace,
        identity: IdentityLogin? = nil,
        load: @escaping @Sendable () -> String?
    ) {
        (self.file, self.gracePeriod, self.load) = (file, gracePeriod, load)
        self.identity = identity
        state = Mutex(State(token: token))
    }

    /// The current token. With an identity file, it is empty until the first login has finished.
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
        if let identity {
            // The next attempt waits for the login.
            identity.reject(rejected)
            return .found
        }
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

extension Endpoint {
    /// Whether the problem is a rejected token that has been replaced, or may be soon. With `blocks`, waits
    /// until that is certain.
    func expectsNewToken(after problem: Problem, sent token: String?, blocks: Bool = false) -> Bool {
        guard problem.status == 401, let token, let tokenSource else { return false }
        return tokenSource.replacement(for: token, until: blocks ? nil : .now) != .none
    }
}
