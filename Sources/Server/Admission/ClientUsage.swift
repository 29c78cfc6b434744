import Primitives
import Store
import Synchronization

/// Something long-lived of which a client may have only so many.
package enum Slot: Sendable { case watch, waiter }

struct SlotCounts: Sendable {
    private var watches: Int = 0
    private var waiters: Int = 0

    var isEmpty: Bool { watches == 0 && waiters == 0 }

    subscript(slot: Slot) -> Int {
        get { slot == .watch ? watches : waiters }
        set { if slot == .watch { watches = newValue } else { waiters = newValue } }
    }

    mutating func add(_ other: SlotCounts, times factor: Int) {
        watches += factor * other.watches
        waiters += factor * other.waiters
        invariant(watches >= 0 && waiters >= 0, "more slots were released than acquired")
    }
}

/// A token bucket that holds at most one second's worth of tokens.
private struct TokenBucket {
    private var balance: Double = 0
    /// The time of the last refill; nil while the bucket is unused and full.
    private var refilledAt: Instant?

    /// Refills the bucket, deducts `spent` and returns the balance, which may be negative.
    @discardableResult mutating func spend(_ spent: Int, of rate: Int, at time: Instant) -> Double {
        // Replicas read the clock at different points of a turn.
        let now: Instant = max(time, refilledAt ?? time)
        let seconds: Double = refilledAt.map { Double((now - $0).nanoseconds) / 1e9 } ?? .infinity
        balance = min(Double(rate), balance + seconds * Double(rate)) - Double(spent)
        refilledAt = now
        return balance
    }
}

/// One client's use of the node, on all ports and in all namespaces. All event loops share it.
final class ClientUsage: Sendable {
    private struct State {
        var limits: RateLimits = RateLimits()
        var slots: SlotCounts = SlotCounts()
        var usedAt: Instant = .zero
        /// The bytes that tickets have charged since the last settlement.
        var unsettledBytes: Int = 0
        /// The meters' total at the last settlement.
        var meteredBytes: UInt64
        var requests: TokenBucket = TokenBucket()
        var bytes: TokenBucket = TokenBucket()

        mutating func settle(meteredBytes total: UInt64, at now: Instant) {
            let spent: Int = exchange(&unsettledBytes, with: 0) + Int(total - meteredBytes)
            meteredBytes = total
            if let rate = limits.bytes, spent > 0 { bytes.spend(spent, of: rate, at: now) }
        }

        mutating func countRequest(size: Int, paid: Int, at now: Instant) -> LimitExceeded? {
            if let rate = limits.bytes {
                // A request of any size is accepted if the balance without it is positive.
                let balance: Double = bytes.spend(size - paid, of: rate, at: now) + Double(size)
                if balance <= 0 {
                    return LimitExceeded(limit: .bytes, maximum: rate, retryAfter: Int(-balance) / rate + 1)
                }
            }
            guard let rate = limits.requests else { return nil }
            if requests.spend(0, of: rate, at: now) < 1 {
                return LimitExceeded(limit: .requests, maximum: rate)
            }
            requests.spend(1, of: rate, at: now)
            return nil
        }
    }

    /// The account's number in each ``ConnectionMeter``.
    let number: Int
    private let state: Mutex<State>

    init(number: Int, meteredBytes: UInt64) {
        self.number = number
        state = Mutex(State(meteredBytes: meteredBytes))
    }

    var limits: RateLimits { state.withLock { $0.limits } }

    /// When the client last made a request; nil while it has a watch or a waiter.
    var idleSince: Instant? { state.withLock { $0.slots.isEmpty ? $0.usedAt : nil } }

    /// Deducts the bytes that have flowed since the last settlement.
    func settle(meteredBytes total: UInt64, at now: Instant) {
        state.withLock { $0.settle(meteredBytes: total, at: now) }
    }

    /// Like ``settle(meteredBytes:at:)``, and applies other limits from now on.
    func use(_ limits: RateLimits, meteredBytes total: UInt64, at now: Instant) {
        state.withLock { state in
            state.settle(meteredBytes: total, at: now)
            state.limits = limits
            state.usedAt = now
        }
    }

    func removeLimits() { state.withLock { $0.limits = RateLimits() } }

    func charge(bytes: Int) { state.withLock { $0.unsettledBytes += bytes } }

    /// Counts a request, of which `paid` bytes were settled as they arrived.
    func countRequest(size: Int, paid: Int = 0, at now: Instant) -> LimitExceeded? {
        state.withLock { $0.countRequest(size: size, paid: paid, at: now) }
    }

    /// Takes a slot, or returns the limit that forbids it.
    func acquire(_ slot: Slot) -> LimitExceeded? {
        state.withLock { state in
            if let maximum = slot == .watch ? state.limits.watches : state.limits.waiters,
                state.slots[slot] >= maximum
            {
                return LimitExceeded(limit: slot == .watch ? .watches : .waiters, maximum: maximum)
            }
            state.slots[slot] += 1
            return nil
        }
    }

    func release(_ slot: Slot) { state.withLock { $0.slots[slot] -= 1 } }

    func add(_ slots: SlotCounts, times factor: Int) {
        if !slots.isEmpty { state.withLock { $0.slots.add(slots, times: factor) } }
    }
}
