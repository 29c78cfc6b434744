import Primitives
import Testing

@testable import Backups
@testable import Storage

@Suite struct OldSiteWatchTests {
    private let id = HistoryID(1)

    private func at(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

    /// The succession is seen at second 100.
    private func verdict(
        interval: Int, announced: Int = 0, _ records: Set<SiteRecord> = [], lastSign: Int, now: Int
    ) -> OldSiteWatch.Verdict? {
        OldSiteWatch(of: id, interval: .seconds(interval), announcedAt: at(announced), at: at(100))
            .verdict(on: ["a", "b"], from: records, lastSignOfLife: at(lastSign), at: at(now))
    }

    private func isUnsafe(_ verdict: OldSiteWatch.Verdict?) -> Bool {
        if case .unsafe = verdict { true } else { false }
    }

    @Test func `a silent site is lost once a marker is overdue, or it would have reacted`() {
        #expect(verdict(interval: 1, lastSign: 99, now: 101) == nil)
        #expect(verdict(interval: 1, lastSign: 99, now: 102) == .lost)
        #expect(verdict(interval: 60, lastSign: 99, now: 106) == nil)
        #expect(verdict(interval: 60, lastSign: 99, now: 107) == .lost)
    }

    @Test func `a site that may not have seen the standby gets its long interval to react`() {
        #expect(verdict(interval: 60, announced: 99, lastSign: 99, now: 130) == nil)
        #expect(verdict(interval: 60, announced: 99, lastSign: 99, now: 132) == .lost)
    }

    @Test func `a site that goes on writing, or does not finish its stop, is unsafe`() {
        #expect(verdict(interval: 1, lastSign: 110, now: 110) == nil)
        #expect(isUnsafe(verdict(interval: 1, lastSign: 130, now: 130)))
        let records: Set<SiteRecord> = [.stopped(id, node: "a"), .stopping(id, node: "b")]
        #expect(verdict(interval: 1, records, lastSign: 100, now: 120) == nil)
        #expect(isUnsafe(verdict(interval: 1, records, lastSign: 100, now: 130)))
        #expect(
            verdict(interval: 1, records.union([.stopped(id, node: "b")]), lastSign: 100, now: 101)
                == .stopped)
    }
}
