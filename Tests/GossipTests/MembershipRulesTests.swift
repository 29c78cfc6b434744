import Primitives
import Testing

@testable import Messaging

/// Tests of a single node that receives crafted messages.
@Suite struct MembershipRulesTests {
    private let one = NodeID(1), two = NodeID(2), three = NodeID(3), four = NodeID(4)

    private struct Single {
        var node: Membership
        var now = Instant.zero
        var sent: [(to: NodeID, message: MembershipMessage, rumours: [GossipUpdate])] = []
        var transitions: [MemberTransition] = []
        var longest = 0

        init(peers: Int = 4, options: MembershipOptions = MembershipOptions()) {
            node = Membership(
                localID: NodeID(1), process: 10, peers: (2..<(2 + peers)).map { NodeID(UInt64($0)) },
                options: options, seed: 7, at: .zero)
        }

        mutating func take(_ effects: [Membership.Effect]) {
            for effect in effects {
                switch effect {
                case .transition(let what): transitions.append(what)
                case .send(let to, let payload):
                    longest = max(longest, payload.count)
                    var reader = ByteReader(payload)
                    guard let message = try? MembershipMessage(from: &reader) else { continue }
                    var updates: [GossipUpdate] = []
                    while !reader.isAtEnd, let update = try? GossipUpdate(from: &reader) {
                        updates.append(update)
                    }
                    sent.append((to, message, updates))
                }
            }
        }

        mutating func receive(
            _ body: MembershipMessage.Body, from: UInt64, _ updates: [GossipUpdate] = [],
            process: UInt64 = 10,
            refutation: UInt32 = 0, paused: UInt64 = 0
        ) {
            var writer = ByteWriter()
            MembershipMessage(
                body: body, incarnation: Incarnation(process: process, refutation: refutation),
                isLeaving: false, health: 0, paused: paused
            ).encode(into: &writer)
            for update in updates { update.encode(into: &writer) }
            receive(raw: writer.bytes, from: from)
        }

        mutating func receive(raw: [UInt8], from: UInt64) {
            var effects: [Membership.Effect] = []
            node.receive(raw[...], from: NodeID(from), at: now, into: &effects)
            take(effects)
        }

        /// Wakes the node at each of its deadlines.
        mutating func run(until end: Instant) {
            while node.deadline <= end {
                now = max(now, node.deadline)
                var effects: [Membership.Effect] = []
                node.wake(at: now, into: &effects)
                take(effects)
            }
            now = end
        }

        /// Runs until the first probe is sent, and returns its target.
        mutating func runToProbe() -> NodeID? {
            run(until: node.deadline)
            return sent.first?.to
        }
    }

    private func update(
        _ member: NodeID, _ state: MemberState, process: UInt64 = 10, _ refutation: UInt32 = 0,
        by source: UInt64 = 3
    ) -> GossipUpdate {
        GossipUpdate(
            member: member, state: state, incarnation: Incarnation(process: process, refutation: refutation),
            source: NodeID(source))
    }

    @Test func `a probe from before a member's start is no evidence against it`() {
        var single = Single(peers: 1)
        single.run(until: single.node.deadline)
        single.receive(.gossip, from: 2)
        single.run(until: single.now + single.node.options.period)
        #expect(single.node.state(of: two) == .alive)
        single.run(until: single.now + single.node.options.period)
        #expect(single.node.state(of: two) == .suspect)
    }

    @Test func `probes are acknowledged while their sequence number wraps`() {
        var single = Single(peers: 1)
        single.receive(.gossip, from: 2)
        single.node.sequence = .max - 1
        for number: UInt32 in [.max, 0, 1] {
            while single.sent.last?.message.body.isPing != true { single.run(until: single.node.deadline) }
            #expect(single.sent.last?.message.body == .ping(number))
            single.receive(.ack(number, two), from: 2)
            single.sent = []
        }
        #expect(single.node.state(of: two) == .alive)
    }

    @Test func `a suspected node refutes the suspicion with a higher incarnation`() throws {
        var single = Single()
        single.receive(.ping(1), from: 2, [update(one, .suspect, 4)])
        #expect(single.node.incarnation == Incarnation(process: 10, refutation: 5))
        let response = try #require(single.sent.last)
        #expect(response.message.body == .ack(1, one))
        #expect(response.rumours.first == update(one, .alive, 5, by: 1))
        #expect(
            single.transitions.contains {
                $0.member == one && $0.cause == .selfRefuted(to: .suspect, source: three)
            })
        // An update about an earlier incarnation needs no refutation.
        single.receive(.gossip, from: 2, [update(one, .dead, 4)])
        #expect(single.node.counters.selfRefutations == 1)
    }

    @Test func `a node also refutes an update with a higher incarnation from an earlier process`() {
        var single = Single()
        single.receive(.gossip, from: 2, [update(one, .dead, process: 99, 3)])
        #expect(single.node.incarnation == Incarnation(process: 99, refutation: 4))
    }

    @Test func `updates about older incarnations are ignored`() {
        var single = Single()
        single.receive(.gossip, from: 2, refutation: 5)
        for state in MemberState.allCases { single.receive(.gossip, from: 3, [update(two, state, 4)]) }
        #expect(single.node.state(of: two) == .alive)
        single.receive(.gossip, from: 3, [update(two, .suspect, 5)])
        #expect(single.node.state(of: two) == .suspect)
        single.receive(.gossip, from: 3, [update(two, .alive, 5)])
        #expect(single.node.state(of: two) == .suspect, "the same incarnation refutes nothing")
        single.receive(.gossip, from: 3, [update(two, .alive, 6)])
        #expect(single.node.state(of: two) == .alive)
        single.receive(.gossip, from: 3, [update(two, .dead, process: 9, 99)])
        #expect(single.node.state(of: two) == .alive)
    }

    @Test func `membership updates give the same state in any order`() {
        let updates = [
            update(two, .alive, 1), update(two, .suspect, 1), update(two, .dead, 1), update(two, .alive, 2),
            update(two, .suspect, 2),
        ]
        var random = SeededRandom(seed: 1)
        for _ in 0..<50 {
            var shuffled = updates
            for last in stride(from: updates.count - 1, to: 0, by: -1) {
                shuffled.swapAt(last, Int(random.next(below: UInt64(last + 1))))
            }
            var single = Single()
            for update in shuffled { single.receive(.gossip, from: 3, [update]) }
            #expect(single.node.state(of: two) == .suspect)
            #expect(single.node.view(at: single.now).members[0].incarnation.refutation == 2)
        }
    }

    @Test func `an ack that declares this node dead is refuted immediately`() throws {
        var single = Single()
        single.receive(.ack(9, two), from: 2, [update(one, .dead)])
        let response = try #require(single.sent.last)
        #expect(response.to == two && response.message.body == .gossip)
        #expect(response.rumours.first == update(one, .alive, 1, by: 1))
        single.receive(.ack(9, two), from: 2, [update(one, .dead)])
        #expect(single.sent.count == 1, "once is enough")
    }

    @Test func `a suspect is pinged four times before it is declared dead`() throws {
        var single = Single(peers: 7)
        single.receive(.gossip, from: 3, [update(two, .suspect)])
        for _ in 0..<200 where single.node.counters.finalPings == 0 {
            single.run(until: single.now + .milliseconds(50))
        }
        single.sent.removeAll()
        for _ in 0..<20 where single.node.state(of: two) == .suspect {
            single.run(until: single.now + .milliseconds(50))
        }
        #expect(single.node.state(of: two) == .dead)
        #expect(single.node.counters.finalPings == 4)
        let calls = single.sent.filter { $0.to == two && $0.message.body.isPing }
        #expect(calls.count >= 3 && calls.allSatisfy { $0.rumours.first?.state == .suspect })
    }

    @Test func `a suspect is declared dead sooner the more nodes confirm the suspicion`() throws {
        func death(_ confirmations: Int) throws -> Int64 {
            var single = Single(peers: 7)
            for source in 3..<(4 + UInt64(confirmations)) {
                single.receive(.gossip, from: source, [update(two, .suspect, by: source)])
            }
            // Node 2 is silent, and the others respond.
            for _ in 0..<200 where single.node.state(of: two) == .suspect {
                single.run(until: single.now + .milliseconds(50))
                for (to, message, _) in single.sent.splice() where to != two {
                    if case .ping(let number) = message.body {
                        single.receive(.ack(number, to), from: to.rawValue)
                    }
                }
            }
            #expect(single.node.state(of: two) == .dead)
            let last = try #require(single.transitions.last { $0.member == two })
            guard case .suspicionExpired(let by) = last.cause else { throw Unexpected() }
            #expect(by.count >= 1 + confirmations)
            return last.at.nanoseconds / 1_000_000
        }
        // log2 of 8 nodes is 3, so the suspicion timeout is between 3 s and 9 s.
        let times = [try death(0), try death(1), try death(2), try death(4)]
        #expect(times[2] == 3_000 && times[3] == 3_000)
        #expect(times[1] > 3_000 && times[1] < 9_000 && times[0] > times[1] && times[0] <= 9_000)
    }

    @Test func `a node that wakes late extends its suspicion timers and reports the pause`() throws {
        var single = Single(peers: 7)
        single.receive(.gossip, from: 3, [update(two, .suspect)])
        let slept = single.node.deadline
        single.now = slept + .seconds(20)
        var effects: [Membership.Effect] = []
        single.node.wake(at: single.now, into: &effects)
        #expect(single.node.state(of: two) == .suspect)
        #expect(single.node.counters.pauses == 1 && single.node.view(at: single.now).health == 1)
        single.receive(.ping(1), from: 2)
        #expect(single.sent.last?.message.paused == 20_000)
        single.run(until: single.now + .seconds(10))
        #expect(single.node.state(of: two) == .dead)
    }

    @Test func `an update is retransmitted exactly 3 * log2(n) times`() {
        var single = Single(peers: 7)
        single.receive(.gossip, from: 2, [update(three, .alive, 1)])
        for number in 0..<50 as Range<UInt32> { single.receive(.ping(number), from: 4) }
        let copies = single.sent.count { $0.rumours.contains { $0.member == three } }
        #expect(copies == 9)
        #expect(single.node.updates.count == 0)
    }

    @Test func `a datagram carries as many updates as fit, and later datagrams carry the rest`() {
        var single = Single(peers: 400)
        for member in 3..<400 as Range<UInt64> {
            single.receive(.gossip, from: 2, [update(NodeID(member), .dead, process: 1 << 60, 1)])
        }
        for number in 0..<8 as Range<UInt32> { single.receive(.ping(number), from: 2) }
        #expect(single.longest <= MembershipOptions.maxPayloadBytes && single.longest > 1_150)
        #expect(Set(single.sent.flatMap(\.rumours).map(\.member)).count >= 397)
    }

    @Test func `every datagram to a suspect carries the suspicion as its first update`() throws {
        var single = Single()
        single.receive(.gossip, from: 3, [update(two, .suspect)])
        for number in 0..<60 as Range<UInt32> { single.receive(.ping(number), from: 2) }
        #expect(single.sent.allSatisfy { $0.rumours.first == update(two, .suspect) })
        #expect(single.sent.count == 60)
    }

    @Test func `an unanswered ping triggers three indirect probes, whose nacks preserve local health`() throws
    {
        for hasNacks in [true, false] {
            var single = Single(peers: 5)
            let probed = single.runToProbe()
            let target = try #require(probed)
            single.run(until: single.now + .milliseconds(600))
            let asked = single.sent.filter {
                if case .pingRequest = $0.message.body { return true }
                return false
            }
            #expect(asked.count == 3)
            #expect(!asked.contains { $0.to == target } && Set(asked.map(\.to)).count == 3)
            for (to, message, _) in asked where hasNacks {
                guard case .pingRequest(let number, _) = message.body else { continue }
                single.receive(.nack(number, target), from: to.rawValue)
            }
            single.run(until: single.now + .milliseconds(500))
            #expect(single.node.state(of: target) == .suspect)
            #expect(single.node.view(at: single.now).health == (hasNacks ? 0 : 3))
            let first = try #require(single.transitions.first { $0.to == .suspect })
            guard case .probeFailed(_, let helpers, let nacks) = first.cause else { throw Unexpected() }
            #expect(helpers.count == 3 && nacks == (hasNacks ? 3 : 0))
        }
    }

    @Test func `acknowledged probes restore the node's local health`() {
        var single = Single(peers: 5)
        _ = single.runToProbe()
        single.run(until: single.now + .milliseconds(1_100))
        #expect(single.node.view(at: single.now).health == 3)
        for _ in 0..<200 {
            for (to, message, _) in single.sent.splice() {
                guard case .ping(let number) = message.body else { continue }
                single.receive(.ack(number, to), from: to.rawValue)
            }
            single.run(until: single.now + .milliseconds(100))
        }
        #expect(single.node.view(at: single.now).health == 0)
    }

    @Test func `an indirect prober pings the target, relays its ack, and nacks on timeout`() throws {
        var single = Single()
        single.receive(.pingRequest(77, three), from: 2)
        let ping = try #require(single.sent.last)
        #expect(ping.to == three)
        guard case .ping(let number) = ping.message.body else { throw Unexpected() }
        single.receive(.ack(number, three), from: 4)
        #expect(single.sent.count == 1, "only the one that was probed can answer")
        single.run(until: single.now + .milliseconds(400))
        let nacks = single.sent.filter { $0.message.body == .nack(77, three) }
        #expect(nacks.count == 1 && nacks[0].to == two)
        single.receive(.ack(number, three), from: 3)
        #expect(single.sent.last?.message.body == .ack(77, three) && single.sent.last?.to == two)
        for number in 0..<200 { single.receive(.pingRequest(UInt32(number), three), from: 2) }
        #expect(
            single.node.counters.pingRequestsRejected == 200 - UInt64(MembershipOptions.maxIndirectProbes))
        single.receive(.pingRequest(5, NodeID(99)), from: 2)
        #expect(single.node.counters.unknownMembers == 1)
    }

    @Test func `an ack counts only for the probe in flight, and only from the probed node`() throws {
        var single = Single()
        _ = single.runToProbe()
        let first = try #require(single.sent.first)
        guard case .ping(let number) = first.message.body else { throw Unexpected() }
        let other: UInt64 = first.to == two ? 3 : 2
        single.receive(.ack(number, first.to), from: other)
        single.receive(.ack(number &+ 1, first.to), from: first.to.rawValue)
        #expect(single.node.counters.acks == 0 && single.node.counters.lateAcks == 2)
        single.receive(.ack(number, first.to), from: first.to.rawValue)
        single.receive(.ack(number, first.to), from: first.to.rawValue)
        #expect(single.node.counters.acks == 1)
    }

    @Test func `members can be added and removed, up to the member limit`() {
        var single = Single(peers: 2)
        #expect(single.node.add(NodeID(9), at: .zero) == true)
        #expect(single.node.add(NodeID(9), at: .zero) == false)
        #expect(single.node.add(one, at: .zero) == false)
        single.receive(.ping(1), from: 9)
        #expect(single.sent.last?.to == NodeID(9))
        #expect(single.node.remove(NodeID(9)) == true)
        #expect(single.node.remove(NodeID(9)) == false)
        single.receive(.ping(1), from: 9)
        #expect(single.node.counters.unknownSenders == 1)
        single.receive(.gossip, from: 2, [update(NodeID(9), .dead)])
        #expect(single.node.counters.unknownMembers == 1 && single.node.state(of: NodeID(9)) == nil)
        for number in 10..<5_000 { _ = single.node.add(NodeID(UInt64(number)), at: .zero) }
        #expect(single.node.view(at: .zero).members.count == MembershipOptions.maxMembers)
    }

    // MARK: Encoding

    @Test func `a membership message encodes to the expected bytes`() {
        var writer = ByteWriter()
        MembershipMessage(
            body: .ack(0x0403_0201, NodeID(5)), incarnation: Incarnation(process: 300, refutation: 2),
            isLeaving: false, health: 3, paused: 130
        ).encode(into: &writer)
        update(two, .suspect, 1).encode(into: &writer)
        #expect(writer.bytes == [3, 0xac, 2, 2, 0, 3, 0x82, 1, 1, 2, 3, 4, 5, 2, 1, 10, 1, 3])
    }

    @Test func `a malformed membership message is counted and changes no state`() {
        var writer = ByteWriter()
        MembershipMessage(
            body: .pingRequest(9, three), incarnation: Incarnation(process: 10), isLeaving: false, health: 0,
            paused: 0
        ).encode(into: &writer)
        let bodyEnd = writer.count
        update(four, .dead, 1).encode(into: &writer)
        let whole = writer.bytes
        for end in 0..<whole.count where end != bodyEnd {
            var single = Single()
            single.receive(raw: Array(whole[..<end]), from: 2)
            #expect(single.node.counters.malformed == 1 && single.sent.isEmpty, "\(end) bytes")
            #expect(single.node.state(of: four) == .alive)
        }
        var single = Single()
        let last = update(four, .dead, .max)
        single.receive(.ping(1), from: 2, [last])
        single.receive(raw: whole + [UInt8](repeating: 0, count: 1_200), from: 2)
        single.receive(raw: [9] + whole.dropFirst(), from: 2)
        #expect(single.node.counters.malformed == 3 && single.sent.isEmpty)
        single.receive(raw: whole, from: 99)
        #expect(single.node.counters.unknownSenders == 1)
    }

    @Test func `randomly corrupted membership messages never crash the process`() {
        var random = SeededRandom(seed: 5)
        var single = Single()
        var writer = ByteWriter()
        MembershipMessage(
            body: .pingRequest(9, three), incarnation: Incarnation(process: 10), isLeaving: false, health: 0,
            paused: 0
        ).encode(into: &writer)
        for member in 1...4 as ClosedRange<UInt64> {
            update(NodeID(member), .suspect, 1).encode(into: &writer)
        }
        for _ in 0..<20_000 {
            var bytes = writer.bytes
            for _ in 0..<random.next(below: 4) {
                bytes[Int(random.next(below: UInt64(bytes.count)))] = UInt8(random.next(below: 256))
            }
            bytes.removeLast(Int(random.next(below: 3)))
            single.receive(raw: bytes, from: 2 + random.next(below: 4))
            if random.next(below: 10) == 0 { single.run(until: single.now + .milliseconds(20)) }
        }
        #expect(single.node.counters.malformed > 1_000)
        #expect(single.sent.count > 100)
    }
}

private struct Unexpected: Error {}

extension Array {
    /// Removes and returns all elements.
    fileprivate mutating func splice() -> [Element] {
        defer { self = [] }
        return self
    }
}
