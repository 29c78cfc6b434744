import Backups
import Primitives
import Testing

private func second(_ number: Int) -> Instant { Instant.zero + .seconds(number) }

@Suite struct BackupLagTests {
    /// Applies entry N at second N, starting at second zero.
    private func replica(upTo last: Int) -> BackupLag {
        var lag: BackupLag = BackupLag(origin: second(0))
        for index in 1...last { lag.recordApplied(LogIndex(UInt64(index)), asOf: second(index)) }
        return lag
    }

    @Test func `incremental files count only after a full backup`() {
        var lag: BackupLag = replica(upTo: 10)
        lag.recordIncremental(after: LogIndex(4), upTo: LogIndex(6))
        lag.recordIncremental(after: LogIndex(6), upTo: LogIndex(8))
        #expect(lag.age(at: second(10)) == .seconds(10))
        lag.recordRestorable(LogIndex(4))
        #expect(lag.age(at: second(10)) == .seconds(2))
    }

    @Test func `files after a gap count only when a full backup closes it`() {
        var lag: BackupLag = replica(upTo: 10)
        lag.recordRestorable(LogIndex(2))
        lag.recordIncremental(after: LogIndex(7), upTo: LogIndex(10))
        #expect(lag.age(at: second(20)) == .seconds(18))
        lag.recordRestorable(LogIndex(7))
        #expect(lag.age(at: second(20)) == .zero)
    }

    @Test func `idle time does not count`() {
        var lag: BackupLag = replica(upTo: 3)
        lag.recordRestorable(LogIndex(3))
        lag.recordApplied(LogIndex(3), asOf: second(500))
        lag.recordApplied(LogIndex(4), asOf: second(501))
        #expect(lag.age(at: second(502)) == .seconds(2))
    }

    @Test func `a destination that has lost its files lacks everything`() {
        var lag: BackupLag = replica(upTo: 10)
        lag.recordRestorable(LogIndex(5))
        lag.recordIncremental(after: LogIndex(5), upTo: LogIndex(10))
        lag.recordListing(lastRestorable: LogIndex(8))
        #expect(lag.isComplete, "a listing may miss the newest file")
        lag.recordListing(lastRestorable: nil)
        #expect(lag.age(at: second(10)) == .seconds(10))
    }

    @Test func `the lag stays an upper bound while a long backlog is copied`() {
        var lag: BackupLag = replica(upTo: 5_000)
        for index in 1..<5_000 {
            lag.recordRestorable(LogIndex(UInt64(index)))
            #expect(lag.age(at: second(5_000)) >= second(5_000) - second(index + 1))
        }
        #expect(lag.age(at: second(5_000)) == .seconds(1))
    }
}
