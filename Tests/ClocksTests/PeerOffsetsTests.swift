import Primitives
import Testing

@testable import Clocks

@Suite struct PeerOffsetsTests {
    /// Microseconds on the monotonic clock.
    private func at(_ microseconds: Int) -> Instant { .zero + .microseconds(microseconds) }

    /// The wall-clock time minus the monotonic time, in microseconds.
    private let origin: Int64 = 1_700_000_000_000_000
    private func wall(_ now: Instant) -> Int64 { origin + now.nanoseconds / 1_000 }

    @Test func `a round trip bounds the peer's clock offset`() throws {
        var offsets = PeerOffsets()
        // The peer is 5 ms ahead, and responds 100 µs after the request was sent.
        offsets.record(
            ClockExchange(sentAt: at(1_000), receivedAt: at(1_400), peerClock: origin + 1_100 + 5_000),
            with: NodeID(2))
        let found = try #require(offsets.offset(of: NodeID(2), at: at(1_400), wall: wall(at(1_400))))
        #expect(found == OffsetInterval(lowerBound: 4_699, upperBound: 5_101))
        #expect(found.estimate == 4_900 && found.error == 201)
        #expect(offsets.offset(of: NodeID(3), at: at(1_400), wall: wall(at(1_400))) == nil)
    }

    @Test func `an offset's error grows with age, and the offset expires after five minutes`() throws {
        var offsets = PeerOffsets()
        offsets.record(ClockExchange(sentAt: at(0), receivedAt: at(200), peerClock: origin), with: NodeID(2))
        func error(_ seconds: Int) -> Int64? {
            let now = at(200) + .seconds(seconds)
            return offsets.offset(of: NodeID(2), at: now, wall: wall(now))?.error
        }
        #expect(error(0) == 101)
        // 200 parts per million of 10 s are 2 ms.
        #expect(error(10) == 2_101)
        #expect(error(300) != nil)
        #expect(error(301) == nil)
    }

    @Test func `a step of the local or the peer's clock is detected immediately`() throws {
        var offsets = PeerOffsets()
        for index in 0..<5 {
            let asked = index * 1_000
            offsets.record(
                ClockExchange(
                    sentAt: at(asked), receivedAt: at(asked + 100), peerClock: origin + Int64(asked)),
                with: NodeID(2))
        }
        let now = at(5_000)
        // This machine's clock steps forward a second, so the peer's is now a second behind.
        let stepped = try #require(offsets.offset(of: NodeID(2), at: now, wall: wall(now) + 1_000_000))
        #expect(abs(stepped.estimate + 1_000_000) <= 100)
        // The peer's clock steps back an hour, which invalidates the earlier exchanges.
        offsets.record(
            ClockExchange(sentAt: now, receivedAt: at(5_100), peerClock: wall(now) - 3_600_000_000),
            with: NodeID(2))
        let found = try #require(offsets.offset(of: NodeID(2), at: at(5_100), wall: wall(at(5_100))))
        #expect(abs(found.estimate + 3_600_000_000) <= 101)
    }

    @Test func `an exchange with a too long or negative round trip is ignored`() {
        var offsets = PeerOffsets()
        offsets.record(
            ClockExchange(sentAt: at(0), receivedAt: at(6_000_000), peerClock: origin), with: NodeID(2))
        offsets.record(ClockExchange(sentAt: at(10), receivedAt: at(0), peerClock: origin), with: NodeID(2))
        #expect(offsets.latest(of: NodeID(2), at: at(6_000_000)) == nil)
    }

    @Test func `the true offset is always within the estimated bounds`() throws {
        for seed in 1...200 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            // A peer with an offset of up to a second that drifts by up to 150 parts per million.
            let offset = Int64(random.next(below: 2_000_000)) - 1_000_000
            let drift = Int64(random.next(below: 300)) - 150
            func peerClock(_ now: Instant) -> Int64 {
                wall(now) + offset + now.nanoseconds / 1_000 * drift / 1_000_000
            }
            var offsets = PeerOffsets()
            var now = at(0)
            for _ in 0..<40 {
                let asked = now
                let read = asked + .microseconds(Int(random.next(below: 20_000)))
                let answered = read + .microseconds(Int(random.next(below: 20_000)))
                offsets.record(
                    ClockExchange(sentAt: asked, receivedAt: answered, peerClock: peerClock(read)),
                    with: NodeID(2))
                now = answered + .milliseconds(Int(random.next(below: 5_000)))
                let found = try #require(offsets.offset(of: NodeID(2), at: now, wall: wall(now)))
                let truth = peerClock(now) - wall(now)
                #expect(found.lowerBound <= truth + 1 && truth - 1 <= found.upperBound, "seed \(seed)")
            }
        }
    }
}

@Suite struct ClockAgreementTests {
    private func around(_ middle: Int64, _ error: Int64 = 100) -> OffsetInterval {
        OffsetInterval(lowerBound: middle - error, upperBound: middle + error)
    }

    @Test func `interval intersection matches Marzullo's example`() {
        // 10 ± 2, 12 ± 1 and 11 ± 1 agree on 11 to 12; of 10 ± 2, 12 ± 1 and 14.5 ± 0.5 two agree.
        let (one, three) = ClockAgreement.bestIntersection([
            OffsetInterval(lowerBound: 8, upperBound: 12), OffsetInterval(lowerBound: 11, upperBound: 13),
            OffsetInterval(lowerBound: 10, upperBound: 12),
        ])
        #expect(one == OffsetInterval(lowerBound: 11, upperBound: 12) && three == 3)
        let (two, pair) = ClockAgreement.bestIntersection([
            OffsetInterval(lowerBound: 80, upperBound: 120), OffsetInterval(lowerBound: 110, upperBound: 130),
            OffsetInterval(lowerBound: 140, upperBound: 150),
        ])
        #expect(two == OffsetInterval(lowerBound: 110, upperBound: 120) && pair == 2)
    }

    @Test func `clocks with overlapping intervals agree without widening`() throws {
        let found = try #require(ClockAgreement(of: [around(20), around(-30)], clocks: 3))
        #expect(found.agreeing == 3 && found.disagreement == 0)
    }

    @Test func `an outlier peer clock is excluded from the agreement`() throws {
        let found = try #require(ClockAgreement(of: [around(9_000_000), around(-30)], clocks: 3))
        #expect(found.agreeing == 2)
        #expect(found.interval.lowerBound <= 0 && found.interval.upperBound >= 0)
    }

    @Test func `if the local clock is the outlier, the peers determine the time`() throws {
        let found = try #require(ClockAgreement(of: [around(5_000_000), around(5_000_050)], clocks: 3))
        #expect(found.agreeing == 2 && found.disagreement == 0)
        #expect(abs(found.interval.estimate - 5_000_025) <= 100)
    }

    @Test func `if no clocks agree, their intervals are widened until a majority does`() throws {
        let found = try #require(ClockAgreement(of: [around(10_000), around(-50_000)], clocks: 3))
        #expect(found.agreeing == 2)
        // The closest two are 9.9 ms apart, and each interval is widened to cover half of that.
        #expect(found.disagreement == 8_192)
    }

    @Test func `there is no clock agreement without a majority`() {
        #expect(ClockAgreement(of: [around(0)], clocks: 5) == nil)
        #expect(ClockAgreement(of: [around(100_000_000), around(-100_000_000)], clocks: 3) == nil)
        #expect(ClockAgreement(of: [], clocks: 1)?.agreeing == 1)
    }
}

@Suite struct ClockProbesTests {
    private let clock: Int64 = 1_700_000_000_000_000

    /// Runs probes between two nodes, where the second one's clock is `ahead` microseconds ahead.
    private func exchange(_ ahead: Int64) throws -> (ClockProbes, ClockProbes, Instant) {
        var one = ClockProbes(peers: [NodeID(2)], seed: 1, at: .zero)
        var two = ClockProbes(peers: [NodeID(1)], seed: 2, at: .zero)
        var now = Instant.zero
        for _ in 0..<2 {
            for (requester, asked) in [(1, 2), (2, 1)] {
                let request = requester == 1 ? one.wake(at: now) : two.wake(at: now)
                let payload = try #require(request).payload[...]
                now = now + .microseconds(50)
                let shown = clock + now.nanoseconds / 1_000
                let response =
                    asked == 2
                    ? two.receive(payload, from: NodeID(1), at: now, clock: shown + ahead)
                    : one.receive(payload, from: NodeID(2), at: now, clock: shown)
                let reply = try #require(response)
                now = now + .microseconds(50)
                let nothing =
                    requester == 1
                    ? one.receive(reply[...], from: NodeID(2), at: now, clock: shown + 50)
                    : two.receive(reply[...], from: NodeID(1), at: now, clock: shown + 50 + ahead)
                #expect(nothing == nil)
            }
            now = now + ClockProbes.interval
        }
        return (one, two, now)
    }

    @Test func `only a removed peer's clock samples are deleted`() throws {
        var (probes, _, now) = try exchange(7_000)
        probes.setPeers([NodeID(2), NodeID(3)], at: now)
        #expect(probes.offsets.latest(of: NodeID(2), at: now) != nil)
        probes.setPeers([NodeID(3)], at: now)
        #expect(probes.offsets.latest(of: NodeID(2), at: now) == nil && probes.rows.isEmpty)
    }

    @Test func `probes give two nodes each other's clock offset`() throws {
        let (one, two, now) = try exchange(7_000)
        let shown = clock + now.nanoseconds / 1_000
        let first = try #require(one.row(at: now, clock: shown).first)
        let second = try #require(two.row(at: now, clock: shown + 7_000).first)
        #expect(first.node == NodeID(2) && abs(first.estimate - 7_000) <= first.error && first.error < 200)
        #expect(second.node == NodeID(1) && abs(second.estimate + 7_000) <= second.error)
        // The first node's row arrived with its second response.
        #expect(abs(try #require(two.rows[NodeID(1)]?.entries.first).estimate - 7_000) <= 200)
    }

    @Test func `probes are sent round-robin at a fixed rate, regardless of the number of peers`() {
        var probes = ClockProbes(peers: (2...200).map { NodeID($0) }, seed: 1, at: .zero)
        var asked: [NodeID] = []
        var now = Instant.zero
        // The shorter startup interval applies until the peers respond.
        while now < .zero + .seconds(15) {
            if let request = probes.wake(at: now) { asked.append(request.peer) }
            now = probes.deadline
        }
        #expect(asked == (2...121).map { NodeID($0) })
        var alone = ClockProbes(peers: [], seed: 1, at: .zero)
        let none = alone.wake(at: .zero)
        #expect(none == nil && alone.deadline == .never)
    }

    @Test func `a probe response from the wrong node, or a duplicate, is rejected`() throws {
        var one = ClockProbes(peers: [NodeID(2), NodeID(3)], seed: 1, at: .zero)
        var two = ClockProbes(peers: [NodeID(1)], seed: 2, at: .zero)
        let asked = one.wake(at: .zero)
        let request = try #require(asked)
        let answered = two.receive(request.payload[...], from: NodeID(1), at: .zero, clock: clock)
        let response = try #require(answered)
        _ = one.receive(response[...], from: NodeID(3), at: .zero, clock: clock)
        #expect(one.rejected == 1 && one.responsesAccepted == 0)
        _ = one.receive(response[...], from: NodeID(2), at: .zero, clock: clock)
        #expect(one.responsesAccepted == 1)
        _ = one.receive(response[...], from: NodeID(2), at: .zero, clock: clock)
        #expect(one.rejected == 2 && one.responsesAccepted == 1)
    }

    @Test func `malformed probe messages are rejected and counted`() throws {
        var random = SeededRandom(seed: 7)
        var one = ClockProbes(peers: [NodeID(2)], seed: 1, at: .zero)
        let hostile: [[UInt8]] = [
            [], [0], [3], [1], [1, 1, 2, 3, 4, 5, 6, 7, 8, 9], [2, 0, 0, 0, 0, 0, 0, 0, 0],
            [2] + [UInt8](repeating: 0, count: 16) + [65],
        ]
        for bytes in hostile {
            let response = one.receive(bytes[...], from: NodeID(2), at: .zero, clock: clock)
            #expect(response == nil)
        }
        #expect(one.rejected == UInt64(hostile.count))
        for _ in 0..<5_000 {
            let bytes = (0..<Int(random.next(below: 40))).map { _ in UInt8(truncatingIfNeeded: random.next())
            }
            _ = one.receive([2] + bytes, from: NodeID(2), at: .zero, clock: clock)
        }
        #expect(one.responsesAccepted == 0)
    }
}
