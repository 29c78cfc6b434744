import Clocks
import Primitives
import Testing

@Suite struct ClockGuardTests {
    private let start = Instant.zero + .seconds(100)
    private let year: Int64 = 31_536_000_000_000

    /// Returns the agreement among clocks whose offsets from this one lie in these ranges, in microseconds.
    private func agreement(_ offsets: [ClosedRange<Int64>], of clocks: Int) -> ClockAgreement? {
        ClockAgreement(
            of: offsets.map { OffsetInterval(lowerBound: $0.lowerBound, upperBound: $0.upperBound) },
            clocks: clocks)
    }

    @Test func `a clock set a year ahead is corrected by its peers, and trusted again once reset`() {
        var trust = ClockGuard()
        let near = agreement([-300...200, -100...400], of: 3)
        #expect(trust.check(near, at: start, clock: 0) == nil)
        #expect(trust.correction == 0)
        let far = agreement([-year - 300...(-year + 200), -year - 100...(-year + 400)], of: 3)
        #expect(trust.check(far, at: start, clock: year) == .disagreed)
        #expect(trust.isWrong && abs(trust.correction + year) <= 400)
        #expect(trust.check(far, at: start, clock: year) == nil)
        #expect(trust.check(near, at: start, clock: 0) == .agreed)
        #expect(trust.correction == 0)
    }

    @Test func `one wrong peer clock out of three causes no local correction`() {
        var trust = ClockGuard()
        #expect(trust.check(agreement([year...year + 10, -50...50], of: 3), at: start, clock: 0) == nil)
        #expect(trust.correction == 0)
    }

    @Test func `the local clock is trusted with only two clocks, or after an hour without peers`() {
        var trust = ClockGuard()
        #expect(trust.check(agreement([year...year + 10], of: 2), at: start, clock: 0) == nil)
        #expect(trust.check(agreement([year...year + 10], of: 3), at: start, clock: 0) == nil)
        #expect(trust.check(nil, at: start, clock: 0) == nil)
        #expect(trust.correction == 0)
        let far = agreement([year...year + 10, year...year + 10], of: 3)
        #expect(trust.check(far, at: start, clock: 0) == .disagreed)
        // The last agreement stays valid for an hour of monotonic time.
        #expect(trust.check(nil, at: start + .seconds(3_600), clock: 3_600_000_000) == nil)
        #expect(trust.correction == year + 5 && trust.isConfirmed)
        #expect(trust.check(nil, at: start + .seconds(3_601), clock: 3_601_000_000) == .alone)
        #expect(trust.correction == 0 && !trust.isConfirmed)
    }

    @Test func `a wall-clock jump is ignored while too few peers are reachable`() {
        var trust = ClockGuard()
        #expect(!trust.isConfirmed)
        #expect(trust.check(agreement([-50...50, -50...50], of: 3), at: start, clock: 0) == nil)
        let hours: Int64 = 7_200_000_000
        #expect(trust.check(nil, at: start + .seconds(1), clock: hours + 1_000_000) == .disagreed)
        #expect(trust.correction == -hours)
        #expect(trust.check(nil, at: start + .seconds(2), clock: 2_000_000) == .agreed)
    }

    @Test func `the clock guard does not flap around the maximum offset`() {
        var trust = ClockGuard()
        func all(_ offset: Int64) -> ClockAgreement? { agreement([offset...offset, offset...offset], of: 3) }
        #expect(trust.check(all(ClockGuard.maxOffset), at: start, clock: 0) == nil)
        #expect(trust.check(all(ClockGuard.maxOffset + 1), at: start, clock: 0) == .disagreed)
        #expect(trust.check(all(ClockGuard.maxOffset - 1), at: start, clock: 0) == nil)
        #expect(trust.correction == ClockGuard.maxOffset - 1)
        #expect(trust.check(all(-500_000), at: start, clock: 0) == .agreed)
        #expect(trust.check(all(-ClockGuard.maxOffset), at: start, clock: 0) == nil)
    }

    @Test func `the clock is checked twice a second, and immediately after a jump`() {
        var trust = ClockGuard()
        #expect(trust.isDue(at: start, clock: 0))
        _ = trust.check(nil, at: start, clock: 7_000_000)
        func isDue(after span: Instant.TimeAmount, clock: Int64) -> Bool {
            trust.isDue(at: start + span, clock: clock)
        }
        #expect(!isDue(after: .milliseconds(499), clock: 7_499_000))
        #expect(isDue(after: .milliseconds(500), clock: 7_500_000))
        #expect(!isDue(after: .milliseconds(10), clock: 7_260_000))
        #expect(isDue(after: .milliseconds(10), clock: 7_260_001))
        #expect(isDue(after: .milliseconds(10), clock: 6_759_999))
    }
}
