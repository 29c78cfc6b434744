import Primitives
import Testing

@testable import Transport

@Suite struct ArrivalTimesTests {
    private func time(_ milliseconds: Int) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func `a request is dated by its last byte, and the next one is not`() {
        var times = ArrivalTimes()
        times.record(unread: 0, after: 100, arrivedAt: time(300), at: time(1_000))
        let waits = [100, 200].map { times.wait(upTo: $0, at: time(1_000)).milliseconds }
        #expect(waits == [700, 0])
    }

    @Test func `the time behind a connection's own requests does not count`() {
        var times = ArrivalTimes()
        times.pausedUntil = time(900)
        times.record(unread: 0, after: 100, arrivedAt: time(300), at: time(1_000))
        #expect(times.wait(upTo: 100, at: time(1_000)).milliseconds == 100)
    }

    @Test func `earlier samples date the backlog of a client that keeps sending`() {
        var times = ArrivalTimes()
        times.record(unread: 400, after: 100, arrivedAt: time(100), at: time(100))
        times.record(unread: 700, after: 200, arrivedAt: time(200), at: time(200))
        let waits = [300, 500, 600, 901].map { times.wait(upTo: $0, at: time(1_000)).milliseconds }
        #expect(waits == [900, 900, 800, 0])
        #expect(!times.hasSamples)
    }
}
