/// The kinds of lock. Elections and semaphores are treated as kinds of lock.
public enum LockKind: Sendable {
    /// A read-write lock: one writer or many readers.
    case lock
    /// An election, held by its leader.
    case election
    /// A counting semaphore.
    case semaphore

    /// The URL path under which locks of this kind are served.
    public var path: String {
        switch self {
        case .lock: "/locks"
        case .election: "/elections"
        case .semaphore: "/semaphores"
        }
    }

    fileprivate var acquireAction: String { self == .election ? "/campaign" : "/acquire" }
}

/// The result of an attempt to acquire a lock.
public enum LockAcquireResult: Sendable {
    /// The lock is held, with this fencing token.
    case held(token: UInt64, body: [UInt8])
    /// Another client held the lock until the wait timed out, or the place in the queue has expired.
    case inVain(Problem)
    /// The result is not known yet: the request is still waiting, or the node did not respond. Retry at any
    /// endpoint.
    case open(String)
}

extension ClusterClient {
    /// Tries to acquire a lock at one endpoint, for at most this client's timeout. A retry with the same
    /// `idempotencyKey` and query, at any endpoint, keeps its position in the wait queue.
    public mutating func acquire(
        _ kind: LockKind, _ name: String, query: [(name: String, value: String?)], idempotencyKey: String,
        at endpoint: Endpoint
    ) throws(ClientError) -> LockAcquireResult {
        let request = ParleyRequest(
            "POST", ParleyRequest.path(kind.path, name, kind.acquireAction), query: query,
            headers: [("Idempotency-Key", idempotencyKey)])
        switch sendWithRetries(request, to: endpoint) {
        case .failed(let reason, _): return .open("\(endpoint): \(reason)")
        case .answered(let response) where response.status == 200:
            return .held(
                token: try response.json().requiredNumber("token", in: response), body: response.body)
        case .answered(let response):
            let problem = Problem(response)
            if response.isOutcomeExpired {
                throw .unknownOutcome(problem.detail, requestID: problem.requestID)
            }
            if let reason = try response.reasonToRepeat(at: endpoint) { return .open(reason) }
            guard ["lock_held", "election_lost", "no_permits", "grant_ended"].contains(problem.code) else {
                throw .refused(problem)
            }
            return .inVain(problem)
        }
    }

    /// Renews a held lock. This is idempotent.
    public mutating func renew(_ kind: LockKind, _ name: String, token: UInt64) throws(ClientError) {
        var request = ParleyRequest(
            "POST", ParleyRequest.path(kind.path, name, "/renew"), query: [("token", "\(token)")])
        request.isIdempotent = true
        _ = try sendChecked(request)
    }
}
