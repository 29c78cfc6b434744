package import Primitives
import Store
import Synchronization

/// The client to which usage is attributed.
package enum RateLimitKey: Hashable, Sendable {
    case user(String)
    /// All anonymous requests from one address.
    case address(String)

    package var name: String {
        switch self {
        case .user(let name): "'\(name)'"
        case .address(let address): "anonymous clients at \(address)"
        }
    }
}

/// A port's counters for each account. Any event loop may read them.
package protocol ConnectionMeter: Sendable {
    func connections(of account: Int) -> Int
    /// The bytes that the account's connections have ever transferred; 0 if the port charges its tickets.
    func bytes(of account: Int) -> UInt64
}

/// The accounts of the clients that have limits. A node has one, so limits count across ports, replicas and
/// event loops. Clients without limits never take its lock.
package final class RateLimiter: Sendable {
    /// Idle clients are evicted once this many are tracked.
    static let maxClients: Int = 10_000

    private let table: Mutex<UsageTable> = Mutex(UsageTable())

    package init() {}

    var count: Int { table.withLock { $0.accounts.count } }

    package func add(_ meter: any ConnectionMeter) { table.withLock { $0.meters.append(meter) } }

    /// Charges the bytes of streams, so that an hour's traffic does not fall due at the next request. Call it
    /// at the end of each turn.
    package func settle(at now: Instant, hasLimits: @autoclosure () -> Bool) {
        table.withLock { $0.settle(at: now, hasLimits: hasLimits) }
    }

    /// Returns a client's account, with everything settled under its previous limits.
    func account(of consumer: RateLimitKey, _ limits: RateLimits, at now: Instant) -> ClientUsage {
        table.withLock { table in
            let usage: ClientUsage = table.accounts[consumer] ?? table.openAccount(of: consumer, at: now)
            usage.use(limits, meteredBytes: table.bytes(of: usage.number), at: now)
            return usage
        }
    }

    func connectionLimit(exceededBy usage: ClientUsage) -> LimitExceeded? {
        guard let maximum = usage.limits.connections,
            table.withLock({ $0.connections(of: usage.number) }) > maximum
        else { return nil }
        return LimitExceeded(limit: .connections, maximum: maximum)
    }
}

private struct UsageTable {
    private static let idleTimeout: Instant.TimeAmount = .seconds(10)
    private static let evictionInterval: Instant.TimeAmount = .seconds(1)
    private static let settlementInterval: Instant.TimeAmount = .milliseconds(100)

    var meters: [any ConnectionMeter] = []
    private(set) var accounts: [RateLimitKey: ClientUsage] = [:]
    private var freeNumbers: [Int] = []
    private var nextEviction: Instant = .zero
    private var nextSettlement: Instant = .zero

    func connections(of number: Int) -> Int { meters.reduce(0) { $0 + $1.connections(of: number) } }
    func bytes(of number: Int) -> UInt64 { meters.reduce(0) { $0 + $1.bytes(of: number) } }

    mutating func settle(at now: Instant, hasLimits: () -> Bool) {
        guard !accounts.isEmpty, nextSettlement <= now else { return }
        nextSettlement = now + Self.settlementInterval
        let isLimited: Bool = hasLimits()
        for usage in accounts.values where usage.limits.bytes != nil {
            // Connections stay in their accounts after the last limit is removed, and must not run up a debt.
            if !isLimited { usage.removeLimits() }
            usage.settle(meteredBytes: bytes(of: usage.number), at: now)
        }
    }

    mutating func openAccount(of consumer: RateLimitKey, at now: Instant) -> ClientUsage {
        if accounts.count >= RateLimiter.maxClients, nextEviction <= now { evictIdleClients(at: now) }
        let number: Int = freeNumbers.popLast() ?? accounts.count + 1
        let usage: ClientUsage = ClientUsage(number: number, meteredBytes: bytes(of: number))
        accounts[consumer] = usage
        return usage
    }

    private mutating func evictIdleClients(at now: Instant) {
        nextEviction = now + Self.evictionInterval
        for (consumer, usage) in accounts {
            guard let since = usage.idleSince, now - since > Self.idleTimeout,
                connections(of: usage.number) == 0
            else { continue }
            accounts[consumer] = nil
            freeNumbers.append(usage.number)
        }
        // The numbers must not depend on the dictionary's order.
        freeNumbers.sort()
    }
}
