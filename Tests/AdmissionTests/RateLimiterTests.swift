import Primitives
import Testing

@testable import Admission
@testable import Store

private func limits(_ say: (inout RateLimits) -> Void) -> RateLimits {
    var limits = RateLimits()
    say(&limits)
    return limits
}

/// One client's use of a node.
/// The unchecked conformance is safe: only its test uses it.
private final class Client: ConnectionMeter, @unchecked Sendable {
    let limiter: RateLimiter = RateLimiter()
    var open: Int = 0
    var transferred: UInt64 = 0

    init() { limiter.add(self) }

    func connections(of _: Int) -> Int { open }
    func bytes(of _: Int) -> UInt64 { transferred }

    func ask(_ limits: RateLimits, at milliseconds: Int, size: Int = 0) -> LimitExceeded? {
        let now: Instant = .zero + .milliseconds(milliseconds)
        let usage: ClientUsage = limiter.account(of: .user("zoe"), limits, at: now)
        return limiter.connectionLimit(exceededBy: usage) ?? usage.countRequest(size: size, at: now)
    }
}

@Suite struct `Per-client rate limits` {
    @Test func `requests are admitted at the configured rate, with a one-second burst`() {
        let use = Client()
        let limits = limits { $0.requests = 10 }
        // Every five milliseconds for ten seconds.
        let taken = (0..<2_000).filter { use.ask(limits, at: 1 + $0 * 5) == nil }
        #expect((100...110).contains(taken.count))
        #expect(taken.prefix(10).elementsEqual(0..<10))
        _ = use.ask(limits, at: 10_001)
        #expect(use.ask(limits, at: 10_001) == LimitExceeded(limit: .requests, maximum: 10))
        #expect(use.ask(limits, at: 60_000) == nil)
    }

    @Test func `a request of any size is admitted, and its bytes delay later requests`() {
        let use = Client()
        let limits = limits { $0.bytes = 1_000 }
        #expect(use.ask(limits, at: 1, size: 5_500) == nil)
        #expect(use.ask(limits, at: 2) == LimitExceeded(limit: .bytes, maximum: 1_000, retryAfter: 5))
        #expect(use.ask(limits, at: 4_000)?.retryAfter == 1)
        #expect(use.ask(limits, at: 4_600) == nil)
    }

    @Test func `response bytes count against the limit, except those sent before it was set`() {
        let use = Client()
        use.transferred = 1_000_000
        #expect(use.ask(limits { $0.requests = 9 }, at: 1) == nil)
        let limits = limits { $0.bytes = 1_000 }
        #expect(use.ask(limits, at: 2) == nil)
        use.transferred = 1_003_000
        #expect(use.ask(limits, at: 3)?.retryAfter == 2 + 1)
    }

    @Test func `the connection limit uses the server's connection count`() {
        let use = Client()
        let limits = limits { $0.connections = 2 }
        use.open = 2
        #expect(use.ask(limits, at: 1) == nil)
        use.open = 3
        #expect(use.ask(limits, at: 2) == LimitExceeded(limit: .connections, maximum: 2))
    }

    @Test func `a long stream below the limit leaves no debt, nor does one after the limit is removed`() {
        let use: Client = Client()
        let limits: RateLimits = limits { $0.bytes = 1_000 }
        #expect(use.ask(limits, at: 1) == nil)
        for second in 1...100 {
            use.transferred += 900
            use.limiter.settle(at: .zero + .seconds(second), hasLimits: true)
        }
        #expect(use.ask(limits, at: 100_001) == nil)
        use.transferred += 1_000_000
        use.limiter.settle(at: .zero + .seconds(101), hasLimits: false)
        #expect(use.ask(limits, at: 101_001) == nil)
    }

    @Test func `watches and waiters count until they end, also if they are older than the limit`() {
        var limits: RateLimits = RateLimits()
        limits.watches = 2
        limits.waiters = 1
        let usage: ClientUsage = RateLimiter().account(of: .user("zoe"), limits, at: .zero)
        let old: Ticket = Ticket(client: ClientInfo(address: "a"))
        let new: Ticket = Ticket(client: ClientInfo(address: "a"))
        #expect(old.acquire(.watch) == nil && old.acquire(.watch) == nil)
        for ticket in [old, new] { ticket.move(to: usage) }
        #expect(new.acquire(.watch)?.limit == .watches)
        #expect(old.acquire(.waiter) == nil && new.acquire(.waiter)?.limit == .waiters)
        old.release(.watch)
        #expect(new.acquire(.watch) == nil && new.acquire(.watch) != nil)
        for ticket in [old, new, old] { ticket.closeAccount() }
        #expect(usage.idleSince != nil)
    }

    @Test func `idle clients are evicted, and an active client's account number is not reused`() {
        let limiter = RateLimiter()
        var numbers: Set<Int> = []
        for client in 0..<RateLimiter.maxClients {
            numbers.insert(limiter.account(of: .address("\(client)"), RateLimits(), at: .zero).number)
        }
        #expect(numbers == Set(1...RateLimiter.maxClients))
        #expect(limiter.account(of: .address("7"), RateLimits(), at: .zero + .seconds(11)).number == 8)
        for client in 0..<20 {
            let number = limiter.account(of: .user("\(client)"), RateLimits(), at: .zero + .seconds(12))
                .number
            #expect(numbers.contains(number) && number != 8)
        }
        #expect(limiter.count == 21)
        #expect(limiter.account(of: .address("7"), RateLimits(), at: .zero + .seconds(13)).number == 8)
    }
}
