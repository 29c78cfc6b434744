import JSON
import Primitives
import Simulator

// Clients that queue for a native lock in every possible way. Some rely on their grants for exactly
// `valid_ms`, and the others vanish while they wait.

extension LockWorkload {
    private enum Style: CaseIterable {
        case plain, idempotent, hold, lease, idempotentLease
    }

    private struct Attempt {
        let owner: String
        let request: Request
        /// Until when the client may rely on its own lease, if it has one.
        let leasedUntil: Instant?
    }

    private static let waiterTTL: Instant.TimeAmount = .seconds(6)
    /// Covers the transit of a closed connection, and the differences between the nodes' clocks.
    private static let slack: Instant.TimeAmount = .seconds(1)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(500)

    func startWaiters(in namespace: String) {
        let lock: String = "\(namespace)/locks/queued"
        for _ in 0..<2 {
            loop(pausingUpTo: .seconds(2)) { [self] in try await contend(for: lock, in: namespace, $0) }
            loop(pausingUpTo: .seconds(6)) { [self] in try await vanish(from: lock, in: namespace, $0) }
        }
    }

    private func prepare(_ lock: String, in namespace: String, wait: String, _ client: Client) async throws
        -> Attempt?
    {
        let style: Style = scheduler.pick(Style.allCases)
        let owner: String = "w\(scheduler.random.next())"
        var terms: String = "ttl=\(Self.waiterTTL.milliseconds)ms"
        var leasedUntil: Instant?
        client.node = scheduler.pick(cluster.members)
        if style == .lease || style == .idempotentLease {
            let response: Response = try await client.send(Request("POST \(namespace)/leases?\(terms)"))
            guard response.isSuccess, let id = response.json["id"]?.string else { return nil }
            leasedUntil = try client.validUntil(response.json)
            terms = "lease=\(id)"
        }
        var request: Request = Request(
            "POST \(lock)/acquire?owner=\(owner)&\(terms)&wait=\(wait)\(style == .hold ? "&hold" : "")")
        if style == .idempotent || style == .idempotentLease { request.idempotencyKey = owner }
        return Attempt(owner: owner, request: request, leasedUntil: leasedUntil)
    }

    /// Acquires the lock, renews it a few times, and then releases it or lets it expire.
    private func contend(for lock: String, in namespace: String, _ client: Client) async throws {
        guard let attempt = try await prepare(lock, in: namespace, wait: "20s", client),
            let grant = try await acquire(attempt, client), let token = grant["token"]?.integer
        else { return }
        if let newest = newestGrants[lock], newest.token > token {
            try Invariant.exclusion.require(
                client.sentAt <= newest.receivedAt, "\(attempt.request) gets the ended grant \(token)")
        } else if newestGrants[lock]?.token != token {
            newestGrants[lock] = (token, scheduler.now)
        }
        var until: Instant = try attempt.leasedUntil ?? client.validUntil(grant)
        try claim(lock, for: client, until: until)
        for _ in 0..<scheduler.random.below(3) where !isStopping {
            try await scheduler.sleep(upTo: .seconds(2))
            let response: Response = try await client.send(Request("POST \(lock)/renew?token=\(token)"))
            guard response.isSuccess else { break }
            until = try client.validUntil(response.json)
            try claim(lock, for: client, until: until)
        }
        guard scheduler.random.happens(700_000) else {
            return try await scheduler.sleep(for: max(.zero, until - scheduler.now))
        }
        abandon(lock, for: client)
        try await client.send(Request("POST \(lock)/release?token=\(token)"))
    }

    private func acquire(_ attempt: Attempt, _ client: Client) async throws -> JSONValue? {
        let request: Request = attempt.request
        let usualTimeout: Instant.TimeAmount = client.timeout
        defer { client.timeout = usualTimeout }
        client.timeout = .seconds(25)
        if request.line.hasSuffix("&hold") {
            // The holder goes on after its connection has closed.
            let (head, stream) = try await client.open(request)
            defer { stream.close() }
            guard head.isSuccess else { return nil }
            return try await stream.nextLine(until: scheduler.now + usualTimeout)
        }
        let mayRetry: Bool = request.idempotencyKey != nil
        if mayRetry { client.timeout = scheduler.random.duration(.seconds(1), client.timeout) }
        var response: Response = try await client.send(request)
        try Invariant.leaseKept.require(
            response.code != "grant_ended" || cluster.healedAt >= client.sentAt,
            "\(request) loses its place without a fault")
        // A client may also lose a successful response, and repeat its request long afterwards.
        for _ in 0..<8 where mayRetry && !isStopping {
            guard response.isTransient || scheduler.random.happens(200_000) else { break }
            try await scheduler.sleep(upTo: scheduler.random.coinFlip() ? .seconds(1) : Self.waiterTTL * 2)
            response = try await client.send(request)
        }
        return response.isSuccess ? response.json : nil
    }

    /// Queues for the lock, leaves, and follows what becomes of the request.
    private func vanish(from lock: String, in namespace: String, _ client: Client) async throws {
        guard let attempt = try await prepare(lock, in: namespace, wait: "10m", client) else { return }
        let connection: Connection = Connection(
            from: cluster.workstation, to: client.node, port: attempt.request.port, in: cluster.network)
        _ = try await connection.begin(
            attempt.request.encoded(token: client.token),
            until: scheduler.now + scheduler.random.duration(Self.pollInterval, Self.waiterTTL))
        let read: Request = Request("GET \(lock)")
        func isQueued(in state: JSONValue) -> Bool {
            state["queue"]?.elements?.contains { $0["owner"]?.string == attempt.owner } == true
        }
        let before: Response = try await client.send(read)
        connection.close()
        guard isQueued(in: before.json) else { return }
        let goneAt: Instant = scheduler.now
        var queuedAt: Instant = goneAt
        while !isStopping {
            try await scheduler.sleep(for: Self.pollInterval)
            let response: Response = try await client.send(read)
            guard response.isSuccess else { continue }
            if isQueued(in: response.json) {
                queuedAt = client.sentAt
                try Invariant.leaseExpires.require(
                    queuedAt < cluster.recoveryDeadline(since: goneAt), "\(attempt.request) never expires")
                continue
            }
            // A node that is paused or cut off learns only afterwards that its client has left.
            guard response.json["holder"]?["owner"]?.string == attempt.owner, cluster.reconnectedAt < queuedAt
            else { return }
            let absence: Instant.TimeAmount = queuedAt - max(goneAt, cluster.reconnectedAt)
            return try Invariant.deadWaiter.require(
                absence < Self.waiterTTL + Self.slack,
                "\(attempt.request) is granted \(absence.milliseconds) ms after its client has left")
        }
    }
}
