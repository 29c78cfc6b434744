import Primitives
import Testing

@testable import Messaging

/// Tests of a link's handling of invalid payloads, its limits and its timers.
@Suite struct LinkEdgeTests {
    private static let start = Instant(nanoseconds: 1 << 40)

    private func link(_ incarnation: UInt64 = 5, _ options: LinkOptions = LinkOptions()) -> Link {
        Link(incarnation: incarnation, options: options, seed: 1)
    }

    /// Exchanges payloads between two links, delivering each immediately.
    private func exchange(_ a: inout Link, _ b: inout Link, at now: Instant) -> [Link.Effect] {
        var effects: [Link.Effect] = []
        for _ in 0..<8 {
            for effect in flush(&a, at: now) { pass(effect, to: &b, at: now, &effects) }
            for effect in flush(&b, at: now) { pass(effect, to: &a, at: now, &effects) }
        }
        return effects
    }

    private func pass(
        _ effect: Link.Effect, to link: inout Link, at now: Instant, _ effects: inout [Link.Effect]
    ) {
        guard case .transmit(let payload) = effect else { return effects.append(effect) }
        link.receive(payload[...], at: now, into: &effects)
    }

    private func flush(_ link: inout Link, at now: Instant) -> [Link.Effect] {
        var effects: [Link.Effect] = []
        link.wake(at: now, into: &effects)
        link.flush(at: now, into: &effects)
        return effects
    }

    private func payloads(_ effects: [Link.Effect]) -> [[UInt8]] {
        effects.compactMap { if case .transmit(let payload) = $0 { payload } else { nil } }
    }

    private func send(
        _ link: inout Link, _ guarantee: DeliveryGuarantee, _ bytes: [UInt8] = [1], at now: Instant
    ) throws
        -> UInt64
    {
        try link.send(bytes, kind: 0, on: guarantee, expires: now + .seconds(60), at: now)
    }

    /// Returns two connected links.
    private func pair(_ options: LinkOptions = LinkOptions()) throws -> (Link, Link) {
        var (a, b) = (link(5, options), link(9, options))
        let before = Instant(nanoseconds: Self.start.nanoseconds - 10_000_000)
        _ = try send(&a, .perfect, at: before)
        _ = try send(&b, .perfect, at: before)
        _ = exchange(&a, &b, at: before)
        _ = exchange(&a, &b, at: before + .milliseconds(5))
        #expect(a.peer == 9 && b.peer == 5 && a.load == (0, 0) && b.load == (0, 0))
        return (a, b)
    }

    /// Encodes a payload with this header and these messages.
    private func payload(
        _ source: UInt64, _ target: UInt64, floor: UInt64 = 1, next: UInt64 = 1, bitmap: [UInt8] = [],
        _ frames: [(rung: DeliveryGuarantee, place: UInt64)] = []
    ) -> ArraySlice<UInt8> {
        var writer = ByteWriter()
        writer.byte(1)
        writer.fixed(source)
        writer.fixed(target)
        writer.varint(floor)
        writer.varint(next)
        writer.byte(UInt8(bitmap.count))
        writer.raw(bitmap)
        for frame in frames { LinkFrame.write(frame.rung, kind: 0, offset: frame.place, [8], to: &writer) }
        return writer.bytes[...]
    }

    private func receive(_ link: inout Link, _ payload: ArraySlice<UInt8>) -> [Link.Effect] {
        var effects: [Link.Effect] = []
        link.receive(payload, at: Self.start, into: &effects)
        return effects
    }

    @Test func `a FIFO message that the peer holds back is neither acknowledged nor sent again`() throws {
        var (a, _) = try pair()
        let numbers = try (0..<2).map { _ in try send(&a, .fifo, at: Self.start) }
        _ = flush(&a, at: Self.start)
        #expect(receive(&a, payload(9, 5, next: 2, bitmap: [2])).isEmpty)
        #expect(flush(&a, at: Self.start + .seconds(3)).contains(.retransmitted(numbers[0], attempts: 2)))
        #expect(a.counters[.fifo].retransmitted == 1)
        #expect(receive(&a, payload(9, 5, next: 4)) == numbers.map { .acknowledged($0) })
        #expect(a.load == (0, 0) && a.inFlightBytes == 0)
    }

    @Test func `a malformed payload is counted and changes no state`() throws {
        var (a, _) = try pair()
        let before = a.deadline
        for bad in [
            payload(9, 5, next: 3),  // acknowledges what was never sent
            payload(9, 5, next: 2, bitmap: [1]), payload(9, 5, next: .max), payload(9, 5, floor: .max),
            payload(9, 5, floor: 0), payload(9, 5, next: 0), payload(0, 5), payload(10, 5, next: 2),
            payload(9, 5, bitmap: [UInt8](repeating: 0, count: 97)), payload(9, 5, [(.perfect, 768)]),
            payload(9, 5, [(.perfect, .max)]), payload(9, 5).dropLast(), payload(9, 5, [(.fifo, 1)]) + [4],
        ] { #expect(receive(&a, bad) == []) }
        #expect(a.counters.malformed == 13)
        #expect(a.peer == 9)
        #expect(a.deadline == before)
        // An empty bitmap and a repeated cumulative acknowledgement are valid, and change nothing.
        #expect(receive(&a, payload(9, 5, next: 2, bitmap: [0, 0])) == [])
        #expect(a.counters.malformed == 13)
    }

    @Test func `a truncated or corrupt payload never crashes the process`() throws {
        var (a, _) = try pair()
        let whole = payload(
            9, 5, floor: 3, next: 1, bitmap: [1, 2, 3],
            [(.perfect, 0), (.fifo, 5), (.stubborn, 1 << 60), (.fairLoss, 0), (.fifo, 767)])
        for count in 0..<whole.count {
            let effects = receive(&a, whole.prefix(count))
            #expect(effects == [] || effects.allSatisfy { if case .deliver = $0 { true } else { false } })
        }
        var random = SeededRandom(seed: 2)
        for round in 0..<30_000 {
            if round % 100 == 0 { (a, _) = try pair() }
            _ = try? send(&a, .fifo, at: Self.start)
            _ = flush(&a, at: Self.start)
            var bytes = Array(whole)
            for _ in 0..<(1 + random.next(below: 3)) {
                // Mostly leave the incarnations intact, so that the rest of the payload gets parsed.
                let from: UInt64 = random.next(below: 10) == 0 ? 0 : 17
                let index = Int(from + random.next(below: UInt64(bytes.count) - from))
                bytes[index] = UInt8(truncatingIfNeeded: random.next())
            }
            _ = receive(&a, bytes[...])
            #expect(a.load.bytes >= 0 && a.receiveWindow.heldCount <= ReceiveWindow.window)
        }
        // Repeatedly move the floor far ahead.
        (a, _) = try pair()
        for shift in 1..<62 { _ = receive(&a, payload(9, 5, floor: 1 << UInt64(shift), [(.fifo, 3)])) }
        #expect(a.counters.malformed == 0)
    }

    @Test
    func `stale or misaddressed payloads deliver no sequenced messages`()
        throws
    {
        var (a, _) = try pair()
        #expect(receive(&a, payload(8, 5, [(.perfect, 1)])) == [])
        #expect(a.counters.stale == 1)
        // Payloads addressed to this node's previous process, and to no process.
        #expect(receive(&a, payload(9, 4, [(.perfect, 1)])) == [])
        #expect(a.counters.misaddressed == 1)
        #expect(receive(&a, payload(9, 0, [(.fifo, 1)])) == [])
        // Such senders get a hello. A sender that already knows this process does not.
        #expect(payloads(flush(&a, at: Self.start)).count == 1)
        // A new peer process that does not know this one yet changes nothing.
        #expect(receive(&a, payload(10, 0)) == [])
        #expect(a.peer == 9)
        #expect(receive(&a, payload(10, 5, [(.perfect, 0)])).count == 2)
        #expect(a.peer == 10 && a.counters.restarts == 1)
        // From now on the previous process is ignored.
        #expect(receive(&a, payload(9, 5, [(.perfect, 1)])) == [])
    }

    @Test func `a restarted process reconnects to an idle peer and starts a new sequence`()
        throws
    {
        var (a, b) = try pair()
        for _ in 0..<9 { _ = try send(&a, .perfect, at: Self.start) }
        _ = exchange(&a, &b, at: Self.start)
        var next = link(10)
        let number = try send(&next, .fifo, at: Self.start)
        let effects =
            exchange(&a, &next, at: Self.start) + exchange(&a, &next, at: Self.start + .milliseconds(5))
        #expect(effects.contains(.acknowledged(number)))
        #expect(
            effects.contains {
                if case .deliver(let message) = $0 { message.guarantee == .fifo } else { false }
            })
        #expect(a.counters.malformed == 0 && next.counters.malformed == 0)
    }

    @Test func `a send is rejected with its reason when too long, expired or the window is full`() throws {
        var options = LinkOptions()
        (options.maxMessages, options.maxBytes) = (8, 2_000)
        var a = link(5, options)
        func rejection(_ count: Int, _ guarantee: DeliveryGuarantee, expires: Instant) -> LinkRejection? {
            do throws(LinkRejection) {
                _ = try a.send(
                    [UInt8](repeating: 0, count: count), kind: 0, on: guarantee, expires: expires,
                    at: Self.start)
                return nil
            } catch { return error }
        }
        let late = Self.start + .seconds(1)
        #expect(rejection(1_025, .perfect, expires: late) == .tooLong)
        #expect(rejection(1, .perfect, expires: Self.start) == .expired)
        #expect(rejection(1_000, .perfect, expires: late) == nil)
        #expect(rejection(1_000, .stubborn, expires: late) == nil)
        #expect(rejection(1, .fifo, expires: late) == .full)
        #expect(rejection(1, .fairLoss, expires: late) == .full)
        #expect(a.counters[.perfect].rejected == 2 && a.counters[.fifo].rejected == 1)
        var effects: [Link.Effect] = []
        a.wake(at: late, into: &effects)
        #expect(effects == [.expired(1, wasSent: false), .expired(2, wasSent: false)])
        for _ in 0..<8 { #expect(rejection(0, .fairLoss, expires: late + .seconds(1)) == nil) }
        #expect(rejection(0, .fairLoss, expires: late) == .full)
    }

    @Test func `out-of-order messages are buffered up to a limit, and must be resent beyond it`() throws {
        var options = LinkOptions()
        options.maxHeldBytes = 3
        var (a, _) = try pair(options)
        let effects = receive(&a, payload(9, 5, floor: 2, (1..<6).map { (.fifo, UInt64($0)) }))
        #expect(effects == [])
        #expect(a.counters.overflows == 2)
        // The first message releases three more. The fifth and sixth must be retransmitted.
        #expect(receive(&a, payload(9, 5, floor: 2, [(.fifo, 0)])).count == 4)
        #expect(receive(&a, payload(9, 5, floor: 2, [(.fifo, 4), (.fifo, 5)])).count == 2)
    }

    @Test func `an acknowledgement is delayed briefly, unless a second payload arrives`() throws {
        var (a, b) = try pair()
        _ = try send(&a, .perfect, at: Self.start)
        var effects: [Link.Effect] = []
        for effect in flush(&a, at: Self.start) { pass(effect, to: &b, at: Self.start, &effects) }
        #expect(payloads(flush(&b, at: Self.start)) == [])
        #expect(b.deadline == Self.start + b.options.acknowledgementDelay)
        #expect(payloads(flush(&b, at: b.deadline)).count == 1)
        // Two payloads are acknowledged immediately.
        for _ in 0..<2 {
            _ = try send(&a, .perfect, at: Self.start)
            for effect in flush(&a, at: Self.start) { pass(effect, to: &b, at: Self.start, &effects) }
        }
        #expect(payloads(flush(&b, at: Self.start)).count == 1)
    }

    @Test func `retransmissions back off and are excluded from the round-trip estimate`() throws {
        var (a, b) = try pair()
        let before = a.roundTrip
        let number = try send(&a, .perfect, at: Self.start)
        _ = flush(&a, at: Self.start)
        var times: [Instant.TimeAmount] = []
        var now = Self.start
        var last: [[UInt8]] = []
        for attempts in 2...16 {
            times.append(a.deadline - now)
            now = a.deadline
            let effects = flush(&a, at: now)
            #expect(effects.contains { $0 == .retransmitted(number, attempts: attempts) })
            last = payloads(effects)
            #expect(last.count == 1)
        }
        // The first timeouts stay at the minimum, plus up to 25 % of jitter.
        let minimum = a.options.minTimeout
        for time in times[..<6] {
            #expect(time >= minimum && time.nanoseconds <= minimum.nanoseconds * 5 / 4)
        }
        for (early, late) in zip(times[5...], times[6...]) {
            // Then they double, up to the maximum.
            #expect(late > early || late >= a.options.maxTimeout)
            #expect(late.nanoseconds <= a.options.maxTimeout.nanoseconds * 5 / 4)
        }
        #expect(times[14] >= a.options.maxTimeout)
        #expect(a.counters[.perfect].retransmitted == 15)
        var effects: [Link.Effect] = []
        b.receive(last[0][...], at: now, into: &effects)
        now = now + .seconds(1)
        for payload in payloads(flush(&b, at: now)) { a.receive(payload[...], at: now, into: &effects) }
        #expect(a.load == (0, 0))
        #expect(a.roundTrip == before)
    }

    @Test func `bytes in flight stay within the congestion window`() throws {
        var (a, _) = try pair()
        for _ in 0..<200 { _ = try send(&a, .perfect, [UInt8](repeating: 0, count: 1_000), at: Self.start) }
        let first = payloads(flush(&a, at: Self.start))
        #expect(first.count == 12)
        // Without acknowledgements, retransmissions stay within the congestion window.
        let now = Self.start + .seconds(1)
        let again = payloads(flush(&a, at: now))
        #expect(again.count <= 13 && again.count > 0)
        #expect(payloads(flush(&a, at: now + .milliseconds(25))).count <= 7)
    }

    @Test func `an acknowledgement of later messages triggers retransmission before the timeout`() throws {
        var (a, b) = try pair()
        _ = try send(&a, .perfect, at: Self.start)
        _ = flush(&a, at: Self.start)
        let later = Self.start + .milliseconds(5)
        for _ in 0..<2 { _ = try send(&a, .perfect, at: later) }
        var effects: [Link.Effect] = []
        for effect in flush(&a, at: later) { pass(effect, to: &b, at: later, &effects) }
        for effect in flush(&b, at: later) { pass(effect, to: &a, at: later, &effects) }
        #expect(payloads(flush(&a, at: later)).count == 1)
        #expect(a.counters[.perfect].retransmitted == 1)
        #expect(later - Self.start < a.options.minTimeout)
    }

    @Test func `messages in flight never exceed the sequence number window`() throws {
        var (a, b) = try pair()
        for _ in 0..<1_000 { _ = try send(&a, .perfect, at: Self.start) }
        var effects: [Link.Effect] = []
        let sent = flush(&a, at: Self.start)
        #expect(a.next - a.base == 768)
        for effect in sent { pass(effect, to: &b, at: Self.start, &effects) }
        effects += exchange(&a, &b, at: Self.start)
        effects += exchange(&a, &b, at: Self.start + .milliseconds(5))
        let delivered = effects.filter { if case .deliver = $0 { true } else { false } }
        let acknowledged = effects.filter { if case .acknowledged = $0 { true } else { false } }
        #expect(delivered.count == 1_000 && acknowledged.count == 1_000)
    }

    @Test func `the receive window matches a reference set for numbers in any order`() throws {
        var random = SeededRandom(seed: 3)
        for _ in 0..<200 {
            var reception = ReceiveWindow()
            var model: Set<UInt64> = []
            var next: UInt64 = 1
            for _ in 0..<200 {
                var number = reception.next + random.next(below: UInt64(ReceiveWindow.window))
                if random.next(below: 3) == 0 { number = reception.next }
                if random.next(below: 40) == 0 {
                    reception.skip(to: number)
                    model.formUnion(1..<number)
                } else {
                    #expect(reception.has(number) == model.contains(number))
                    reception.record(number)
                    model.insert(number)
                }
                while model.contains(next) { next += 1 }
                #expect(reception.next == next)
                #expect(reception.hasGap == model.contains { $0 > next })
                var writer = ByteWriter()
                reception.writeBitmap(to: &writer)
                #expect(Int(writer.bytes[0]) == writer.count - 1)
                #expect(writer.count == 1 || writer.bytes.last != 0)
                var shown: [UInt64] = []
                for (index, byte) in writer.bytes.dropFirst().enumerated() {
                    for bit in 0..<8 where byte >> UInt8(bit) & 1 == 1 {
                        shown.append(next + UInt64(index * 8 + bit))
                    }
                }
                #expect(shown == model.filter { $0 > next }.sorted())
            }
        }
    }
}
