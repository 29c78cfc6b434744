/// The kinds of lock. Elections and semaphores are treated as kinds of lock.
public enum SeatKind: Sendable {
    /// A read-write lock: one writer or many readers.
    case lock
    /// An election, held by its leader.
    case election
    /// A counting semaphore.
    case semaphore

    /// The collection's path.
    public var path: String {
        switch self {
        case .lock: "/locks"
        case .election: "/elections"
        case .semaphore: "/semaphores"
        }
    }

    fileprivate var wish: String { self == .election ? "/campaign" : "/acquire" }
}

/// The result of an attempt to acquire a lock.
public enum SeatAnswer: Sendable {
    /// The lock is held, with this fencing token.
    case held(token: UInt64, body: [UInt8])
    /// Another client held the lock until the wait timed out.
    case inVain(Problem)
    /// The result is not known yet: the request is still waiting, or the node did not respond. Retry at any
    /// endpoint.
    case open(String)
}

extension ClusterClient {
    /// Tries to acquire a lock at one endpoint, for at most this client's timeout. A retry with the same
    /// `idempotencyKey` and query, at any endpoint, keeps its position in the wait queue.
    public mutating func acquire(
        _ kind: SeatKind, _ name: String, query: [(name: String, value: String?)], key: String,
        at endpoint: Endpoint
    ) throws(ClientError) -> SeatAnswer {
        let call = Call(
            "POST", Call.path(kind.path, name, kind.wish), query: query, fields: [("Idempotency-Key", key)])
        switch askWithRetries(call, at: endpoint) {
        case .failed(let reason, _): return .open("\(endpoint): \(reason)")
        case .answered(let answer) where answer.status == 200:
            return .held(token: try answer.json().need("token", in: answer), body: answer.body)
        case .answered(let answer):
            let problem = Problem(answer)
            if answer.isOutcomeExpired { throw .unknownOutcome(problem.detail, requestID: problem.requestID) }
            if answer.status >= 500 || answer.status == 429 { return .open("\(endpoint): \(problem)") }
            guard ["lock_held", "election_lost", "no_permits"].contains(problem.code) else {
                throw .refused(problem)
            }
            return .inVain(problem)
        }
    }

    /// Renews a held lock. This is idempotent.
    public mutating func renew(_ kind: SeatKind, _ name: String, token: UInt64) throws(ClientError) {
        var call = Call("POST", Call.path(kind.path, name, "/renew"), query: [("token", "\(token)")])
        call.mayRepeat = true
        _ = try succeed(call)
    }
}
