// How much each client uses of this node, held against the limits that the cluster has agreed on. Without
// limits nothing is counted.
import HTTPServer
import Primitives
import Store

/// Whose use is counted together.
enum Consumer: Hashable {
    case user(String)
    /// Everybody who comes from there and is not known.
    case address(String)

    var name: String {
        switch self {
        case .user(let name): "'\(name)'"
        case .address(let address): "who comes from \(address) without a name"
        }
    }
}

/// A limit that somebody has reached.
struct Excess: Equatable {
    /// Its name in the limits, and how much it allows.
    let limit: String, most: Int
    /// After so many seconds it makes sense to try again.
    var pause = 1
}

/// What is left of an allowance that grows with time, up to that of one second.
private struct Allowance {
    private var left = 0.0
    /// Nil: it was not used yet, and is whole.
    private var since: Instant?

    /// What is left now, after `spent`; below zero there is a debt.
    mutating func spend(_ spent: Double, of rate: Int, at now: Instant) -> Double {
        let grown = since.map { Double((now - $0).nanoseconds) / 1e9 * Double(rate) } ?? .infinity
        left = min(Double(rate), left + grown) - spent
        since = now
        return left
    }
}

/// What the clients use. Each has a number, which is that of its account with the server.
struct Meters {
    /// Something that a connection is busy with for long.
    enum Task { case watch, waiter }

    private struct Meter {
        let consumer: Consumer
        var requests = Allowance(), bytes = Allowance()
        /// How many bytes of the account were held against the limit.
        var countedBytes: UInt64
        var watches: Set<ConnectionID> = [], waiters: Set<ConnectionID> = []
        var usedAt: Instant
    }

    /// With so many clients those are forgotten that have done nothing for a while.
    static let most = 10_000
    private static let memory = Instant.Span.seconds(10)

    private var numbers: [Consumer: Int] = [:]
    private var meters: [Int: Meter] = [:]
    private var free: [Int] = []
    /// Not before then are clients forgotten again, for that takes a walk over all.
    private var forgetsAt = Instant.zero

    var count: Int { meters.count }

    /// The number of a client's account.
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

    /// A client sends a request of `size` on a connection; whether that stands in his account already says
    /// `isCounted`. Nil: he may.
    mutating func begin(
        on connection: ConnectionID, _ number: Int, _ account: HTTPServer.Account, size: Int, isCounted: Bool,
        _ limits: UseLimits, at now: Instant
    ) -> Excess? {
        // Taken out, or its sets would be copied.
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
            // However large a request is, it is taken if there is no debt, and paid for afterwards.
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

    /// A request of a client's goes on for long. `isOpen` tells whether that of a connection still does.
    mutating func begin(
        _ task: Task, on connection: ConnectionID, _ number: Int, _ limits: UseLimits,
        isOpen: (ConnectionID) -> Bool
    ) -> Excess? {
        guard var meter = meters.removeValue(forKey: number) else { return nil }
        defer { meters[number] = meter }
        // Who waited first, and is told things now, waits no more.
        if task == .watch { meter.waiters.remove(connection) }
        let (name, most) =
            task == .watch ? ("watches", limits.watches) : ("waiters", limits.waiters)
        guard let most else { return nil }
        let place = task == .watch ? \Meter.watches : \Meter.waiters
        if meter[keyPath: place].contains(connection) { return nil }
        // Their ends are looked for only when there seem to be too many.
        if meter[keyPath: place].count >= most {
            meter[keyPath: place] = meter[keyPath: place].filter(isOpen)
        }
        guard meter[keyPath: place].count < most else { return Excess(limit: name, most: most) }
        meter[keyPath: place].insert(connection)
        return nil
    }
}
