// Per-client rate limiting on this node, using the cluster's limits. Nothing is counted while no limits are
// set.
import HTTPServer
import Primitives
import Store

/// The client to which usage is attributed.
enum Consumer: Hashable {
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
struct Excess: Equatable {
    /// The limit's name and value.
    let limit: String, most: Int
    /// The number of seconds after which the client should retry.
    var pause = 1
}

/// A token bucket that holds at most one second's worth of tokens.
private struct Allowance {
    private var left = 0.0
    /// The time of the last refill; nil while the bucket is unused and full.
    private var since: Instant?

    /// Refills the bucket, deducts `spent` and returns the balance, which may be negative.
    mutating func spend(_ spent: Double, of rate: Int, at now: Instant) -> Double {
        let grown = since.map { Double((now - $0).nanoseconds) / 1e9 * Double(rate) } ?? .infinity
        left = min(Double(rate), left + grown) - spent
        since = now
        return left
    }
}

/// Tracks the usage of each client, keyed by the number of its account in the HTTP server.
struct Meters {
    /// A kind of long-lived request.
    enum Task { case watch, waiter }

    private struct Meter {
        let consumer: Consumer
        var requests = Allowance(), bytes = Allowance()
        /// The account's bytes that were already charged against the limit.
        var countedBytes: UInt64
        var watches: Set<ConnectionID> = [], waiters: Set<ConnectionID> = []
        var usedAt: Instant
    }

    /// Idle clients are evicted once this many are tracked.
    static let most = 10_000
    private static let memory = Instant.Span.seconds(10)

    private var numbers: [Consumer: Int] = [:]
    private var meters: [Int: Meter] = [:]
    private var free: [Int] = []
    /// The earliest time of the next eviction, which scans all clients.
    private var forgetsAt = Instant.zero

    var count: Int { meters.count }

    /// Returns a client's account number, allocating one if needed.
    mutating func account(of consumer: Consumer, _ accounts: [HTTPServer.Account], at now: Instant) -> Int {
        if let number = numbers[consumer] {
            meters[number]?.usedAt = now
            return number
        }
        if meters.count >= Self.most, forgetsAt <= now { forget(accounts, at: now) }
        let number = free.popLast() ?? meters.count + 1
        numbers[consumer] = number
        let bytes = number < accounts.count ? accounts[number].bytes : 0
        meters[number] = Meter(consumer: consumer, countedBytes: bytes, usedAt: now)
        return number
    }

    private mutating func forget(_ accounts: [HTTPServer.Account], at now: Instant) {
        forgetsAt = now + .seconds(1)
        for (number, meter) in meters
        where now - meter.usedAt > Self.memory
            && (number >= accounts.count || accounts[number].connections == 0)
        {
            meters[number] = nil
            numbers[meter.consumer] = nil
            free.append(number)
        }
    }

    /// Charges a request of `size` bytes and returns the exceeded limit, or nil if the request is allowed.
    /// `isCounted` is true if the account's byte count already includes the request.
    mutating func begin(
        on connection: ConnectionID, _ number: Int, _ account: HTTPServer.Account, size: Int, isCounted: Bool,
        _ limits: UseLimits, at now: Instant
    ) -> Excess? {
        // Removed from the dictionary to avoid copying its sets.
        guard var meter = meters.removeValue(forKey: number) else { return nil }
        defer { meters[number] = meter }
        meter.watches.remove(connection)
        meter.waiters.remove(connection)
        let spent = Int(account.bytes - meter.countedBytes) - (isCounted ? size : 0)
        meter.countedBytes = account.bytes
        if let most = limits.connections, account.connections > most {
            return Excess(limit: "connections", most: most)
        }
        if let most = limits.bytes {
            let left = meter.bytes.spend(Double(max(0, spent)), of: most, at: now)
            // A request of any size is accepted while the balance is positive, and is charged afterwards.
            _ = meter.bytes.spend(Double(size), of: most, at: now)
            if left <= 0 {
                return Excess(limit: "bytes_per_s", most: most, pause: Int(-left / Double(most)) + 1)
            }
        }
        if let most = limits.requests {
            if meter.requests.spend(0, of: most, at: now) < 1 {
                return Excess(limit: "requests_per_s", most: most)
            }
            _ = meter.requests.spend(1, of: most, at: now)
        }
        return nil
    }

    /// Counts a long-lived request and returns the exceeded limit, if any. `isOpen` reports whether a
    /// connection's request is still open.
    mutating func begin(
        _ task: Task, on connection: ConnectionID, _ number: Int, _ limits: UseLimits,
        isOpen: (ConnectionID) -> Bool
    ) -> Excess? {
        guard var meter = meters.removeValue(forKey: number) else { return nil }
        defer { meters[number] = meter }
        // A request that waited and now streams no longer counts as a waiter.
        if task == .watch { meter.waiters.remove(connection) }
        let (name, most) =
            task == .watch ? ("watches", limits.watches) : ("waiters", limits.waiters)
        guard let most else { return nil }
        let place = task == .watch ? \Meter.watches : \Meter.waiters
        if meter[keyPath: place].contains(connection) { return nil }
        // Finished requests are pruned only when the limit appears to be reached.
        if meter[keyPath: place].count >= most {
            meter[keyPath: place] = meter[keyPath: place].filter(isOpen)
        }
        guard meter[keyPath: place].count < most else { return Excess(limit: name, most: most) }
        meter[keyPath: place].insert(connection)
        return nil
    }
}
