import Primitives
import Store

/// Something long-lived of which a client may have only so many.
package enum Slot: Sendable { case watch, waiter }

struct SlotCounts {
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
        assert(watches >= 0 && waiters >= 0, "more slots were released than acquired")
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

/// One client's use of the node, on all ports and in all namespaces.
final class ClientUsage {
    /// The account's number in each ``ConnectionMeter``.
    let number: Int
    var limits: RateLimits = RateLimits()
    var slots: SlotCounts = SlotCounts()
    var usedAt: Instant = .zero
    /// The bytes that tickets have charged since the last settlement.
    var unsettledBytes: Int = 0
    /// The meters' total at the last settlement.
    private var meteredBytes: UInt64
    private var requests: TokenBucket = TokenBucket()
    private var bytes: TokenBucket = TokenBucket()

    init(number: Int, meteredBytes: UInt64) {
        self.number = number
        self.meteredBytes = meteredBytes
    }

    /// Deducts the bytes that have flowed since the last settlement.
    func settle(meteredBytes total: UInt64, at now: Instant) {
        let spent: Int = unsettledBytes + Int(total - meteredBytes)
        unsettledBytes = 0
        meteredBytes = total
        if let rate = limits.bytes, spent > 0 { bytes.spend(spent, of: rate, at: now) }
    }

    /// Counts a request, of which `paid` bytes were settled as they arrived.
    func countRequest(size: Int, paid: Int = 0, at now: Instant) -> LimitExceeded? {
        if let rate = limits.bytes {
            // A request of any size is accepted if the balance without it is positive.
            let balance: Double = bytes.spend(size - paid, of: rate, at: now) + Double(size)
            if balance <= 0 {
                return LimitExceeded(limit: .bytes, maximum: rate, retryAfter: Int(-balance) / rate + 1)
            }
        }
        guard let rate = limits.requests else { return nil }
        if requests.spend(0, of: rate, at: now) < 1 { return LimitExceeded(limit: .requests, maximum: rate) }
        requests.spend(1, of: rate, at: now)
        return nil
    }

    func limit(onAnother slot: Slot) -> LimitExceeded? {
        guard let maximum = slot == .watch ? limits.watches : limits.waiters, slots[slot] >= maximum else {
            return nil
        }
        return LimitExceeded(limit: slot == .watch ? .watches : .waiters, maximum: maximum)
    }
}
