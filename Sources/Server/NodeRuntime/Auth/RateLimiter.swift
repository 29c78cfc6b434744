// Per-client rate limiting on this node, using the cluster's limits. Nothing is counted while no limits are
// set.
import HTTPServer
import Primitives
import Store

/// The client to which usage is attributed.
enum RateLimitKey: Hashable {
    case user(String)
    /// All anonymous requests from one address.
    case address(String)

    var name: String {
        switch self {
        case .user(let name): "'\(name)'"
        case .address(let address): "anonymous clients at \(address)"
        }
    }
}

/// A rate limit that a client has exceeded.
struct LimitExceeded: Equatable {
    /// The limit's name and value.
    let limit: String, maximum: Int
    /// The number of seconds after which the client should retry.
    var retryAfter = 1
}

/// A token bucket that holds at most one second's worth of tokens.
private struct TokenBucket {
    private var balance = 0.0
    /// The time of the last refill; nil while the bucket is unused and full.
    private var refilledAt: Instant?

    /// Refills the bucket, deducts `spent` and returns the balance, which may be negative.
    mutating func spend(_ spent: Double, of rate: Int, at now: Instant) -> Double {
        let refill = refilledAt.map { Double((now - $0).nanoseconds) / 1e9 * Double(rate) } ?? .infinity
        balance = min(Double(rate), balance + refill) - spent
        refilledAt = now
        return balance
    }
}

/// Tracks the usage of each client, keyed by the number of its account in the HTTP server.
struct RateLimiter {
    /// A kind of long-lived request.
    enum LongRequestKind { case watch, waiter }

    private struct ClientUsage {
        let consumer: RateLimitKey
        var requests = TokenBucket(), bytes = TokenBucket()
        /// The part of the account's byte count that was already charged against the limit.
        var countedBytes: UInt64
        var watches: Set<ConnectionID> = [], waiters: Set<ConnectionID> = []
        var usedAt: Instant

        /// Charges `spent` earlier bytes and a request of `size` bytes.
        mutating func admit(size: Int, spent: Int, _ limits: RateLimits, at now: Instant) -> LimitExceeded? {
            if let rate = limits.bytes {
                let balance = bytes.spend(Double(spent), of: rate, at: now)
                // A request of any size is accepted while the balance is positive, and is charged afterwards.
                _ = bytes.spend(Double(size), of: rate, at: now)
                if balance <= 0 {
                    return LimitExceeded(
                        limit: "bytes_per_s", maximum: rate, retryAfter: Int(-balance / Double(rate)) + 1)
                }
            }
            if let rate = limits.requests {
                if requests.spend(0, of: rate, at: now) < 1 {
                    return LimitExceeded(limit: "requests_per_s", maximum: rate)
                }
                _ = requests.spend(1, of: rate, at: now)
            }
            return nil
        }
    }

    /// Idle clients are evicted once this many are tracked.
    static let maxClients = 10_000
    private static let idleTimeout = Instant.TimeAmount.seconds(10)

    private var numbers: [RateLimitKey: Int] = [:]
    private var usageByAccount: [Int: ClientUsage] = [:]
    private var free: [Int] = []
    /// The earliest time of the next eviction, which scans all clients.
    private var nextEviction = Instant.zero

    var count: Int { usageByAccount.count }

    /// Returns a client's account number, allocating one if needed.
    mutating func account(of consumer: RateLimitKey, _ accounts: [HTTPServer.Account], at now: Instant) -> Int
    {
        if let number = numbers[consumer] {
            usageByAccount[number]?.usedAt = now
            return number
        }
        if usageByAccount.count >= Self.maxClients, nextEviction <= now {
            evictIdleClients(accounts, at: now)
        }
        let number = free.popLast() ?? usageByAccount.count + 1
        numbers[consumer] = number
        let bytes = number < accounts.count ? accounts[number].bytes : 0
        usageByAccount[number] = ClientUsage(consumer: consumer, countedBytes: bytes, usedAt: now)
        return number
    }

    private mutating func evictIdleClients(_ accounts: [HTTPServer.Account], at now: Instant) {
        nextEviction = now + .seconds(1)
        for (number, usage) in usageByAccount
        where now - usage.usedAt > Self.idleTimeout
            && (number >= accounts.count || accounts[number].connections == 0)
        {
            usageByAccount[number] = nil
            numbers[usage.consumer] = nil
            free.append(number)
        }
    }

    /// Charges a request of `size` bytes and returns the exceeded limit, or nil if the request is allowed.
    /// `isCounted` is true if the account's byte count already includes the request.
    mutating func begin(
        on connection: ConnectionID, _ number: Int, _ account: HTTPServer.Account, size: Int, isCounted: Bool,
        _ limits: RateLimits, at now: Instant
    ) -> LimitExceeded? {
        // Take the entry out of the dictionary while changing it, to avoid a copy-on-write of its sets.
        guard var usage = usageByAccount.removeValue(forKey: number) else { return nil }
        defer { usageByAccount[number] = usage }
        usage.watches.remove(connection)
        usage.waiters.remove(connection)
        let spent = Int(account.bytes - usage.countedBytes) - (isCounted ? size : 0)
        usage.countedBytes = account.bytes
        if let maxClients = limits.connections, account.connections > maxClients {
            return LimitExceeded(limit: "connections", maximum: maxClients)
        }
        return usage.admit(size: size, spent: max(0, spent), limits, at: now)
    }

    /// Charges a request that did not arrive on one of the account's connections.
    mutating func begin(_ number: Int, size: Int, _ limits: RateLimits, at now: Instant) -> LimitExceeded? {
        usageByAccount[number]?.admit(size: size, spent: 0, limits, at: now)
    }

    /// Charges the response to such a request.
    mutating func charge(_ number: Int, size: Int, _ limits: RateLimits, at now: Instant) {
        if let rate = limits.bytes {
            _ = usageByAccount[number]?.bytes.spend(Double(size), of: rate, at: now)
        }
    }

    /// Counts a long-lived request and returns the exceeded limit, if any. `isOpen` reports whether a
    /// connection's request is still open.
    mutating func begin(
        _ kind: LongRequestKind, on connection: ConnectionID, _ number: Int, _ limits: RateLimits,
        isOpen: (ConnectionID) -> Bool
    ) -> LimitExceeded? {
        guard var usage = usageByAccount.removeValue(forKey: number) else { return nil }
        defer { usageByAccount[number] = usage }
        // A long poll that has become a stream counts against the watch limit, and no longer against the
        // waiter limit.
        if kind == .watch { usage.waiters.remove(connection) }
        let (name, maxClients) =
            kind == .watch ? ("watches", limits.watches) : ("waiters", limits.waiters)
        guard let maxClients else { return nil }
        let set = kind == .watch ? \ClientUsage.watches : \ClientUsage.waiters
        if usage[keyPath: set].contains(connection) { return nil }
        // Finished requests are pruned only when the limit appears to be reached.
        if usage[keyPath: set].count >= maxClients {
            usage[keyPath: set] = usage[keyPath: set].filter(isOpen)
        }
        guard usage[keyPath: set].count < maxClients else {
            return LimitExceeded(limit: name, maximum: maxClients)
        }
        usage[keyPath: set].insert(connection)
        return nil
    }
}
