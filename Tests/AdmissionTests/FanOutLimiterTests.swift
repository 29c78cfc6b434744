import Testing

@testable import Admission

@Suite struct FanOutLimiterTests {
    @Test func `an owner's burst waits in order, and does not delay another owner`() {
        let total = 96
        let limiter = FanOutLimiter<String, Int>(total: total)
        let started = (0..<total + 2).count { limiter.acquire(for: $0, of: "loud", hasBegun: false) }
        let isServed = limiter.acquire(for: -1, of: "quiet", hasBegun: false)
        #expect(started == total && isServed && limiter.next(of: "loud") == nil)
        limiter.release(1, of: "quiet")
        limiter.release(1, of: "loud")
        let overtakes = limiter.acquire(for: total + 1, of: "loud", hasBegun: false)
        #expect(!overtakes && limiter.next(of: "loud") == total)
        limiter.release(total - 1, of: "loud", withdrawing: total)
        #expect(limiter.next(of: "loud") == total + 1)
    }
}
