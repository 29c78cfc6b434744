import HTTPServer
import Primitives
import Testing

@testable import NodeRuntime
@testable import Store

private func limits(_ say: (inout RateLimits) -> Void) -> RateLimits {
    var limits = RateLimits()
    say(&limits)
    return limits
}

private func connection(_ slot: UInt32) -> ConnectionID { ConnectionID(slot: slot, generation: 1) }

/// One client's use of a node.
private struct Client {
    var limiter = RateLimiter()
    let number: Int
    var account = HTTPServer.Account()

    init() { number = limiter.account(of: .user("zoe"), [], at: .zero) }

    mutating func ask(
        _ limits: RateLimits, at milliseconds: Int, size: Int = 0, on slot: UInt32 = 0
    ) -> LimitExceeded? {
        limiter.begin(
            on: connection(slot), number, account, size: size, isCounted: false, limits,
            at: .milliseconds(milliseconds))
    }
}

@Suite struct `Per-client rate limits` {
    @Test func `requests are admitted at the configured rate, with a one-second burst`() {
        var use = Client()
        let limits = limits { $0.requests = 10 }
        // Every five milliseconds for ten seconds.
        let taken = (0..<2_000).filter { use.ask(limits, at: 1 + $0 * 5) == nil }
        #expect((100...110).contains(taken.count))
        #expect(taken.prefix(10).elementsEqual(0..<10))
        _ = use.ask(limits, at: 10_001)
        #expect(use.ask(limits, at: 10_001) == LimitExceeded(limit: "requests_per_s", maximum: 10))
        #expect(use.ask(limits, at: 60_000) == nil)
    }

    @Test func `a request of any size is admitted, and its bytes delay later requests`() {
        var use = Client()
        let limits = limits { $0.bytes = 1_000 }
        #expect(use.ask(limits, at: 1, size: 5_500) == nil)
        #expect(use.ask(limits, at: 2) == LimitExceeded(limit: "bytes_per_s", maximum: 1_000, retryAfter: 5))
        #expect(use.ask(limits, at: 4_000)?.retryAfter == 1)
        #expect(use.ask(limits, at: 4_600) == nil)
    }

    @Test func `response bytes count against the limit, except those sent before it was set`() {
        var use = Client()
        use.account = HTTPServer.Account(bytes: 1_000_000)
        #expect(use.ask(limits { $0.requests = 9 }, at: 1) == nil)
        let limits = limits { $0.bytes = 1_000 }
        #expect(use.ask(limits, at: 2) == nil)
        use.account = HTTPServer.Account(bytes: 1_003_000)
        #expect(use.ask(limits, at: 3)?.retryAfter == 2 + 1)
    }

    @Test func `the connection limit uses the server's connection count`() {
        var use = Client()
        let limits = limits { $0.connections = 2 }
        use.account = HTTPServer.Account(connections: 2)
        #expect(use.ask(limits, at: 1) == nil)
        use.account = HTTPServer.Account(connections: 3)
        #expect(use.ask(limits, at: 2) == LimitExceeded(limit: "connections", maximum: 2))
    }

    @Test func `watches and long polls count against their limits until they end`() {
        var use = Client()
        let limits = limits { ($0.watches, $0.waiters) = (2, 1) }
        var open: Set<ConnectionID> = [connection(1), connection(2), connection(3)]
        func begin(_ task: RateLimiter.LongRequestKind, _ slot: UInt32) -> String? {
            use.limiter.begin(task, on: connection(slot), use.number, limits) { open.contains($0) }?.limit
        }
        #expect(begin(.watch, 1) == nil && begin(.watch, 2) == nil)
        #expect(begin(.watch, 3) == "watches" && begin(.waiter, 3) == nil && begin(.waiter, 3) == nil)
        #expect(begin(.waiter, 4) == "waiters")
        open.remove(connection(1))
        open.insert(connection(4))
        #expect(begin(.watch, 4) == nil && begin(.watch, 5) == "watches")
        // A new request on a connection ends its previous one.
        #expect(use.ask(limits, at: 1, on: 2) == nil)
        #expect(begin(.watch, 5) == nil)
        // A long poll that has become a stream counts against the watch limit, and no longer against the
        // waiter limit.
        open = []
        #expect(begin(.watch, 3) == nil && begin(.waiter, 6) == nil)
    }

    @Test func `idle clients are evicted, and an active client's account number is not reused`() {
        var limiter = RateLimiter()
        var numbers: Set<Int> = []
        for client in 0..<RateLimiter.maxClients {
            numbers.insert(limiter.account(of: .address("\(client)"), [], at: .zero))
        }
        #expect(numbers == Set(1...RateLimiter.maxClients))
        #expect(limiter.account(of: .address("7"), [], at: .zero + .seconds(11)) == 8)
        for client in 0..<20 {
            let number = limiter.account(of: .user("\(client)"), [], at: .zero + .seconds(12))
            #expect(numbers.contains(number) && number != 8)
        }
        #expect(limiter.count == 21)
        #expect(limiter.account(of: .address("7"), [], at: .zero + .seconds(13)) == 8)
    }
}
