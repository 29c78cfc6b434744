import JSON
import Primitives
import Simulator

/// Competes for one lock on each API and in each namespace, with renewals and with holds.
final class LockWorkload: Workload {
    private static let ttl: Instant.TimeAmount = .seconds(RenewedLock.ttlSeconds)
    private static let renewalInterval: Instant.TimeAmount = .seconds(2)
    /// Many clients repeat a failed renewal only after a third of the TTL.
    private static let slowRetryInterval: Instant.TimeAmount = .seconds(3)
    private static let attemptTimeout: Instant.TimeAmount = .milliseconds(1_500)
    private static let maxTenure: Instant.TimeAmount = .seconds(15)
    /// A hold's line reports the time that was left when it was sent.
    private static let maxTransit: Instant.TimeAmount = .milliseconds(100)

    /// By lock, the client that may rely on it, and until when.
    private var holders: [String: (client: Client, until: Instant)] = [:]
    /// By lock, the highest token that a client has got.
    var newestGrants: [String: (token: Int64, receivedAt: Instant)] = [:]

    override func start() {
        for namespace in cluster.loadedNamespaces { startWaiters(in: namespace) }
        for access in cluster.accesses {
            for usesHold in [false, access.api == .native] {
                loop(pausingUpTo: .seconds(2)) { [self] client in
                    client.timeout = Self.attemptTimeout
                    client.node = scheduler.pick(cluster.members)
                    usesHold ? try await hold(client, access) : try await renew(client, access)
                }
            }
        }
    }

    private func name(_ access: KeyAccess) -> String {
        "lock-\(access.api)\(access.namespace.dropFirst("/ns/".count))"
    }

    func claim(_ lock: String, for client: Client, until: Instant) throws {
        guard until > scheduler.now else { return }
        if let other = holders[lock], other.client !== client {
            try Invariant.exclusion.require(other.until <= scheduler.now, "\(lock) has two holders")
        }
        holders[lock] = (client, until)
    }

    func abandon(_ lock: String, for client: Client) {
        if holders[lock]?.client === client { holders[lock] = nil }
    }

    private func renew(_ client: Client, _ access: KeyAccess) async throws {
        let name: String = name(access)
        guard let lock = try await RenewedLock.acquire(name, with: client, through: access) else { return }
        try claim(name, for: client, until: lock.requestedAt + Self.ttl)
        let end: Instant = scheduler.now + scheduler.random.duration(.zero, Self.maxTenure)
        let isPatient: Bool = scheduler.random.coinFlip()
        while scheduler.now < end, !isStopping {
            let response: Response =
                try await isPatient
                ? client.retry(lock.renewal, every: Self.slowRetryInterval) : client.retry(lock.renewal)
            try Invariant.leaseKept.require(lock.isRenewed(by: response), "\(lock.renewal) gets \(response)")
            try claim(name, for: client, until: client.sentAt + Self.ttl)
            try await scheduler.sleep(for: Self.renewalInterval)
        }
        abandon(name, for: client)
        try await client.retry(lock.release)
    }

    private func hold(_ client: Client, _ access: KeyAccess) async throws {
        let name: String = name(access)
        let (head, stream) = try await client.open(
            Request(
                "POST \(access.namespace)/locks/\(name)/acquire?ttl=\(RenewedLock.ttlSeconds)s&wait=1s&hold"))
        defer {
            abandon(name, for: client)
            stream.close()
        }
        let end: Instant = scheduler.now + scheduler.random.duration(.zero, Self.maxTenure)
        while head.isSuccess, !isStopping, let line = try await stream.nextLine(until: end) {
            guard let remaining = line["remaining_ms"]?.integer else { return }
            // A paused or partitioned node may have delayed the line.
            guard cluster.reconnectedAt < scheduler.now, scheduler.now - cluster.reconnectedAt > .seconds(1)
            else { continue }
            try claim(
                name, for: client, until: scheduler.now + (.milliseconds(Int(remaining)) - Self.maxTransit))
        }
    }

    override func verify() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        // A session lasts twice its TTL.
        let deadline: Instant = scheduler.now + Self.ttl * 3
        for access in cluster.accesses {
            while try await RenewedLock.acquire(name(access), with: client, through: access) == nil {
                try Invariant.leaseExpires.require(
                    scheduler.now < deadline, "\(name(access)) outlives its holder")
                try await scheduler.sleep(for: .seconds(1))
            }
        }
    }
}
