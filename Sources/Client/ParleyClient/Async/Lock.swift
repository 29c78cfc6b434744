import JSON

extension AsyncParley {
    /// A held lock, or the leadership of an election.
    public struct Lock: Sendable {
        /// The fencing token, which is greater than those of all earlier holders.
        public let token: UInt64
        /// A client whose writes of keys, messages and tasks are applied only while the token is current.
        public let fenced: AsyncParley
        let renewal: Renewal

        /// Whether the lock is still valid by the local clock, and not known to be broken.
        public var isHeld: Bool { renewal.isHeld }
    }

    /// Acquires a lock, renews it while `body` runs, and then releases it. If the lock is lost, this cancels
    /// `body` and throws ``LostError``. After `ttl` without a renewal, `body` has a third of `ttl`, and at
    /// most 5 s, to stop before another client can get the lock.
    ///
    /// The call is rejected with `lock_held` after `wait`; nil waits until the task is cancelled. A `shared`
    /// lock excludes only holders that are not shared.
    @discardableResult
    public func withLock<Output: Sendable>(
        _ name: String, owner: String? = nil, shared: Bool = false, ttl: Duration = .seconds(15),
        wait: Duration? = nil,
        _ body: @escaping @Sendable (Lock) async throws -> Output
    ) async throws -> Output {
        var request = ParleyRequest("POST", ParleyRequest.path("/locks", name, "/acquire"))
        request.add("owner", owner)
        request.add("mode", shared ? "read" : nil)
        return try await LockHolder(client: self, kind: .lock, name: name, request: request, ttl: ttl).run(
            wait: wait, body)
    }
}

/// Holds a lock or leadership under a lease of its own. Revoking the lease releases the lock, leaves the wait
/// queue, and defeats an acquisition that is still in flight.
struct LockHolder: Sendable {
    let client: AsyncParley
    let kind: LockKind
    let name: String
    /// The request that acquires the lock, without `lease` and `wait`.
    let request: ParleyRequest
    let ttl: Duration

    /// The server's limit for one request.
    private static let maxWait = Duration.seconds(86_400)

    private var timing: HoldTiming { HoldTiming(outlasting: ttl.span) }
    private var path: String { ParleyRequest.path(kind.path, name) }
    private var resource: String {
        "the \(kind == .lock ? "lock" : "leadership of") \(name.debugDescription)"
    }

    func run<Output: Sendable>(
        wait: Duration?, _ body: @escaping @Sendable (AsyncParley.Lock) async throws -> Output
    ) async throws -> Output {
        let start = ContinuousClock.now
        var (hasConnected, wasAcquired) = (false, false)
        while true {
            do {
                // The namespace may have been divided since the last attempt.
                let shard = try await shard()
                return try await shard.withGrantedLease(timing) { lease in
                    hasConnected = true
                    let remaining = wait.map { max(.zero, $0 - (.now - start)) } ?? Self.maxWait
                    let lock = try await acquire(
                        under: lease, shard.sender, wait: min(remaining, Self.maxWait))
                    wasAcquired = true
                    return try await hold(lock, body)
                }
            } catch  where hasConnected && !wasAcquired && Self.mayQueueAgain(after: error) {
                if let wait, .now - start >= wait {
                    throw error is AsyncParley.LostError ? ClientError.unavailable("\(error)", nil) : error
                }
                try await Task.sleep(for: .milliseconds(250))
            }
        }
    }

    /// Whether the wait ended through an outage, the end of its lease, or the server's limit.
    private static func mayQueueAgain(after error: any Error) -> Bool {
        guard let error = error as? ClientError else { return error is AsyncParley.LostError }
        return error.isTemporary
            || ["lease_not_found", "lock_held", "election_lost", "grant_ended"].contains(
                error.rejectionCode)
    }

    /// Returns a client of the lock's shard, because a lease holds only locks of its own shard.
    private func shard() async throws -> AsyncParley {
        guard client.sender.configuration.endpoints[0].namespace != nil,
            let shard = try await client.sender.perform(ParleyRequest("GET", path)).header("parley-shard")
        else { return client }
        return try client.namespace(shard)
    }

    private func acquire(under lease: AsyncParley.Lease, _ sender: RequestSender, wait: Duration) async throws
        -> AsyncParley.Lock
    {
        let token = try await lease.renewal.run {
            var request = request
            request.add("lease", lease.id)
            request.add("wait", wait.parameter)
            // Short attempts get past a paused node. The idempotency key keeps the position in the queue.
            return try await sender.send(
                request, timeout: wait + sender.configuration.timeout, attemptTimeout: RequestSender.pollTime
            )
            .object().number("token")
        }
        var fenced = client
        fenced.fences.append("\(path.dropFirst())=\(token)")
        // Renewing the lock renews its lease, and also detects that the lock was broken.
        let renewal = Renewal(
            of: resource, .idempotentPost(path + "/renew", token: token), sender, timing: timing,
            sentAt: lease.renewal.sentAt)
        return AsyncParley.Lock(token: token, fenced: fenced, renewal: renewal)
    }

    private func hold<Output: Sendable>(
        _ lock: AsyncParley.Lock, _ body: @escaping @Sendable (AsyncParley.Lock) async throws -> Output
    ) async throws -> Output {
        do {
            return try await lock.renewal.run { try await body(lock) }
        } catch ClientError.refused(let problem)
            where problem.code == "fence_stale"
            && (try? JSONValue(parsing: problem.body))?.number("token") == lock.token
        {
            throw AsyncParley.LostError(resource, cause: problem.detail)
        }
    }
}
