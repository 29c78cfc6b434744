import HTTP
import Primitives
import Testing

@testable import NodeServices
@testable import Transport

@Suite(.serialized, .timeLimit(.minutes(2))) struct LivenessTests {
    private var limits = PeerLimits()

    @Test mutating func `a call without a timeout fails if its channel falls silent`() throws {
        limits.sendTimeout = .milliseconds(300)
        let pair = try ChannelPair(limits)
        let call = pair.start("relay", [], .parts)
        try pair.roundTrip()
        pair.isFrozen = true
        try pair.run { call.end != nil }
        #expect(call.failure?.reached == true && call.failure?.reason == PeerCall.silenceReason)
        pair.isFrozen = false
        try pair.roundTrip()
    }

    @Test mutating func `a call may wait for much longer on a channel that answers pings`() throws {
        limits.sendTimeout = .milliseconds(500)
        limits.pingInterval = .milliseconds(100)
        let pair = try ChannelPair(limits)
        let call = pair.start("relay", [], .parts)
        let started = ContinuousClock.now
        try pair.run { call.end != nil || started.duration(to: .now) > .seconds(3) }
        #expect(call.end == nil && pair.requests.count == 1)
    }

    @Test func `a trickle of input is no proof, but a large response or request may delay the ping`() {
        let (one, two) = (Instant.zero + .seconds(1), Instant.zero + .seconds(2))
        var liveness = ChannelLiveness(roundTrip: .zero, at: .zero)
        liveness.recordPing(endingAt: 1_000, at: .zero)
        liveness.recordInput(100, at: one)
        liveness.recordAcknowledgement(upTo: 5_000, at: one)
        #expect(liveness.silence(at: one) == .seconds(1))
        liveness.recordAcknowledgement(upTo: 999, at: one)
        #expect(liveness.silence(at: one) == .zero)
        liveness.recordInput(64 << 10, at: two)
        #expect(liveness.silence(at: two) == .zero)
    }

    @Test func `a distant channel is not pinged while its calls are answered`() {
        var liveness = ChannelLiveness(roundTrip: .milliseconds(150), at: .zero)
        var now = Instant.zero
        for _ in 0..<100 {
            liveness.recordProof(at: now)
            liveness.recordCall(at: now)
            now = now + .milliseconds(250)
            #expect(!liveness.needsPing(hasCalls: true, limits, at: now))
        }
        #expect(liveness.needsPing(hasCalls: true, limits, at: now + .milliseconds(50)))
    }

    private func part(_ field: String, _ count: Int, to target: String = RequestPart.path) -> Request {
        var request = Request(method: .post, target: target, fields: [("Parley-Part", field)])
        request.body = [UInt8](repeating: UInt8(truncatingIfNeeded: count), count: count)
        return request
    }

    @Test func `the parts of a request are joined once, in order and in time`() {
        let requests = SplitRequests(maxBytes: 100)
        let last = part("7-3", RequestPart.bytes, to: "/peer/messages")
        #expect(SplitRequests.isLastPart(last) && !SplitRequests.isLastPart(part("7-3", RequestPart.bytes)))
        #expect(requests.append(part("7-0", 3), at: .zero))
        #expect(!requests.append(part("8-0", 98), at: .zero))
        for field in ["9-1", "9--1", "9", "x-0"] { #expect(!requests.append(part(field, 1), at: .zero)) }
        #expect(requests.complete(last)?.body == [3, 3, 3] + last.body)
        #expect(requests.complete(last) == nil)
        #expect(requests.append(part("7-0", 3), at: .zero))
        requests.expire(at: .zero + .seconds(10))
        #expect(requests.complete(last) == nil)
    }
}
