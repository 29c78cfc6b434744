import Primitives
import Testing

@testable import Messaging

@Suite struct BroadcastTests {
    /// Broadcasts at random. With crashes, a minority of the nodes crash in the middle of a step.
    private func storm(_ seed: UInt64, nodes: Int, _ kinds: [BroadcastKind], crashes: Int) throws
        -> BroadcastWorld
    {
        var world = BroadcastWorld(nodes: nodes, seed: seed)
        for round in 0..<60 {
            let node = Int(world.net.random.next(below: UInt64(nodes)))
            if round % 20 == 10, round / 20 < crashes {
                world.effectsUntilCrash[node] = Int(world.net.random.next(below: UInt64(nodes)))
            }
            guard world.net.isUp[node] else { continue }
            let kind = kinds[Int(world.net.random.next(below: UInt64(kinds.count)))]
            _ = try world.broadcast(labelled(round), kind, from: node)
            world.run(for: world.net.random.next(in: .zero..<Instant.TimeAmount.milliseconds(20)))
        }
        world.run(for: .seconds(60))
        return world
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `without crashes, every node delivers every broadcast once`(seed: UInt64) throws {
        let world = try storm(seed, nodes: 3, BroadcastKind.allCases, crashes: 0)
        let all = world.causes.keys.sorted()
        #expect(all.count == 60)
        for node in 0..<3 {
            #expect(world.delivered[node][0].sorted() == all)
            #expect(world.nodes[node].counters.delivered == 60)
            #expect(world.nodes[node].counters.malformed == 0)
            #expect(world.nodes[node].load == (0, 0))
        }
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `all live nodes deliver a message that a live node (if uniform, any node) delivered`(seed: UInt64)
        throws
    {
        for kind in [BroadcastKind.reliable, .uniform, .causal] {
            let world = try storm(seed, nodes: 5, [kind], crashes: 2)
            let living = (0..<5).filter { world.net.isUp[$0] }
            #expect(living.count >= 3)
            let witnesses = kind == .uniform ? Array(0..<5) : living
            var owed = Set(witnesses.flatMap { world.delivered[$0][0] })
            // Add everything that the surviving nodes sent.
            for id in world.causes.keys where living.contains(Int(id.origin.rawValue) - 1) { owed.insert(id) }
            for node in living {
                #expect(Set(world.delivered[node][0]) == owed, "\(kind)")
                #expect(world.delivered[node][0].count == owed.count)
            }
        }
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `a causal broadcast is delivered after all of its causes`(seed: UInt64) throws {
        let world = try storm(seed, nodes: 4, [.causal], crashes: 0)
        for node in 0..<4 {
            var before: Set<BroadcastID> = []
            for id in world.delivered[node][0] {
                #expect(before.isSuperset(of: world.causes[id] ?? []), "\(id) came before a cause")
                before.insert(id)
            }
        }
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `causal order holds across restarts, and no message waits forever`(seed: UInt64) throws {
        var options = BroadcastOptions()
        options.causalTimeout = .milliseconds(500)
        var world = BroadcastWorld(nodes: 4, options: options, seed: seed)
        for round in 0..<120 {
            let node = Int(world.net.random.next(below: 4))
            _ = try world.broadcast(labelled(round), .causal, from: node)
            world.run(for: world.net.random.next(in: .zero..<Instant.TimeAmount.milliseconds(20)))
            if round % 20 == 19, round < 100 { world.restart(Int(world.net.random.next(below: 4))) }
        }
        world.run(for: .seconds(60))
        for node in 0..<4 {
            for process in world.delivered[node] {
                #expect(Set(process).count == process.count)
                var after = Set(process)
                for id in process {
                    after.remove(id)
                    #expect(after.isDisjoint(with: world.causes[id] ?? []), "\(id) came before a cause")
                }
            }
            #expect(world.nodes[node].load.held == 0)
            // The last messages reach all nodes, including the restarted ones.
            #expect((world.delivered[node].last ?? []).count > 3)
        }
    }

    @Test func `a uniform broadcast is not delivered before a majority has it`() throws {
        let peers = [2, 3, 4, 5].map { NodeID($0) }
        var node = Broadcast(localID: NodeID(1), process: 9, peers: peers)
        var effects: [Broadcast.Effect] = []
        _ = try node.broadcast([1], .uniform, at: .zero, into: &effects)
        #expect(effects.count == 4)
        guard case .send(_, let bytes) = effects[0] else {
            Issue.record("the first effect is not a send")
            return
        }
        func take(_ peer: UInt64) -> Int {
            effects = []
            node.receive(bytes[...], from: NodeID(peer), at: .zero, into: &effects)
            return effects.count
        }
        #expect(take(2) == 0)
        #expect(take(2) == 0)
        #expect(take(3) == 1)
        #expect(node.load.pending == 1)
        #expect(take(4) == 0)
        #expect(take(5) == 0)
        #expect(node.load.pending == 0)
        #expect(take(5) == 0)
    }

    @Test func `broadcast buffers are bounded, and rejected or evicted messages are counted`() throws {
        var options = BroadcastOptions()
        (options.maxPending, options.maxHeld, options.maxTrackedNumbers) = (4, 4, 8)
        let peers = [2, 3, 4, 5].map { NodeID($0) }
        var node = Broadcast(localID: NodeID(1), process: 9, peers: peers, options: options)
        var effects: [Broadcast.Effect] = []
        for _ in 0..<4 { _ = try node.broadcast([1], .uniform, at: .zero, into: &effects) }
        #expect(throws: BroadcastRejection.full) {
            _ = try node.broadcast([1], .uniform, at: .zero, into: &effects)
        }
        #expect(throws: BroadcastRejection.tooLong) {
            _ = try node.broadcast([UInt8](repeating: 1, count: 1_024), .reliable, at: .zero, into: &effects)
        }
        node.receive(payload(.uniform, 2, 1), from: NodeID(2), at: .zero, into: &effects)
        #expect(node.counters.overflows == 1)
        // Two peers have the first message, so it is delivered and can be evicted.
        for peer in [2, 3] as [UInt64] {
            node.receive(payload(.uniform, 1, 1, process: 9), from: NodeID(peer), at: .zero, into: &effects)
        }
        _ = try node.broadcast([1], .uniform, at: .zero, into: &effects)
        #expect(node.counters.evicted == 1)
        #expect(node.load.pending == 4)
        // Numbers 2, 4, 6 and so on wait for the odd ones, until too many are held.
        for number in 1...20 as ClosedRange<UInt64> {
            node.receive(payload(.causal, 2, number * 2), from: NodeID(2), at: .zero, into: &effects)
            #expect(node.load.held <= 4)
        }
        #expect(node.counters.skipped == 16)
        effects = []
        node.receive(payload(.causal, 2, 1), from: NodeID(2), at: .zero, into: &effects)
        #expect(!effects.contains { if case .deliver = $0 { true } else { false } })
    }

    private func payload(
        _ kind: BroadcastKind, _ origin: UInt64, _ number: UInt64, process: UInt64 = 5,
        _ vector: [CausalEntry] = []
    ) -> ArraySlice<UInt8> {
        let id = BroadcastID(kind: kind, origin: NodeID(origin), process: process, number: number)
        return CausalDelivery.Message(id: id, vector: vector, bytes: [1]).encode()[...]
    }

    private func delivered(
        _ payloads: [(peer: UInt64, payload: ArraySlice<UInt8>)],
        waiting span: Instant.TimeAmount = .seconds(60)
    ) -> [BroadcastID] {
        var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2), NodeID(3), NodeID(4)])
        var effects: [Broadcast.Effect] = []
        for (peer, payload) in payloads {
            node.receive(payload, from: NodeID(peer), at: .zero, into: &effects)
        }
        node.wake(at: .zero + span, into: &effects)
        return effects.compactMap { if case .deliver(let message) = $0 { message.id } else { nil } }
    }

    @Test func `a causal timeout delivers the waiting messages together, in dependency order`() {
        // The second node's message depends on one from the third node, which depends on a lost one.
        let lost = CausalEntry(node: NodeID(4), process: 5, count: 1)
        let first = CausalEntry(node: NodeID(3), process: 5, count: 1)
        let both: [(UInt64, ArraySlice<UInt8>)] = [
            (2, payload(.causal, 2, 1, [first, lost])), (3, payload(.causal, 3, 1, [lost])),
        ]
        #expect(delivered(both, waiting: .milliseconds(4_999)) == [])
        #expect(delivered(both).map(\.origin) == [NodeID(3), NodeID(2)])
        // A skipped message that arrives after all is too late.
        #expect(delivered(both + [(4, payload(.causal, 4, 1))]).map(\.origin).first == NodeID(4))
    }

    @Test func `one of two causal messages that depend on each other is dropped`() {
        let (two, three) = (
            CausalEntry(node: NodeID(2), process: 5, count: 1),
            CausalEntry(node: NodeID(3), process: 5, count: 1)
        )
        let circle: [(UInt64, ArraySlice<UInt8>)] = [
            (2, payload(.causal, 2, 1, [three])), (3, payload(.causal, 3, 1, [two])),
        ]
        #expect(delivered(circle).count == 1)
    }

    @Test func `a member can relay the broadcast of a removed node`() {
        for kind in [BroadcastKind.reliable, .causal] {
            #expect(delivered([(2, payload(kind, 9, 1))]).map(\.origin) == [NodeID(9)])
        }
    }

    @Test func `skipped predecessors are reported before the message that needed them`() {
        var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2)])
        var effects: [Broadcast.Effect] = []
        node.receive(payload(.causal, 2, 4), from: NodeID(2), at: .zero, into: &effects)
        node.wake(at: .zero + .seconds(5), into: &effects)
        #expect(effects.count == 2 && effects.first == .missed(3))
    }

    @Test func `a causal message does not wait for what an earlier process has delivered`() {
        var (old, new) = (
            Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2)]),
            Broadcast(localID: NodeID(1), process: 10, peers: [NodeID(2)])
        )
        var effects: [Broadcast.Effect] = []
        old.receive(payload(.causal, 2, 1), from: NodeID(2), at: .zero, into: &effects)
        new.causalPosition = old.causalPosition
        for number in [1, 2] as [UInt64] {
            new.receive(payload(.causal, 2, number), from: NodeID(2), at: .zero, into: &effects)
        }
        #expect(new.counters.delivered == 1 && new.counters.skipped == 0 && !new.hasUndelivered)
    }

    @Test func `a message that many have overtaken is delivered, or else reported`() {
        func last(after numbers: some Sequence<UInt64>) -> Broadcast.Effect? {
            var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2)])
            var effects: [Broadcast.Effect] = []
            for number in Array(numbers) + [1] {
                node.receive(payload(.reliable, 2, number), from: NodeID(2), at: .zero, into: &effects)
            }
            return effects.last
        }
        let id = BroadcastID(kind: .reliable, origin: NodeID(2), process: 5, number: 1)
        #expect(last(after: 2...3_000) == .deliver(BroadcastMessage(id: id, bytes: [1])))
        #expect(last(after: stride(from: 2, to: 3_000, by: 2)) == .missed(1))
    }

    @Test(arguments: [(restarts: 1, seconds: 3_600), (restarts: 2, seconds: 5)])
    func `a uniform broadcast without a majority is given up`(restarts: Int, seconds: Int) throws {
        var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2), NodeID(3)])
        var effects: [Broadcast.Effect] = []
        _ = try node.broadcast([1], .uniform, at: .zero, into: &effects)
        for peer in node.peers.prefix(restarts) { node.recordRestart(of: peer, at: .zero) }
        #expect(node.deadline == .zero + .seconds(seconds))
        node.wake(at: node.deadline, into: &effects)
        #expect(effects.last == .missed(1) && node.load.pending == 0 && node.deadline == .never)
    }

    @Test func `a uniform broadcast waits only for a majority of the voters`() throws {
        var node = Broadcast(localID: NodeID(1), process: 9, peers: (2...6).map { NodeID($0) })
        node.voters = Set((1...3).map { NodeID($0) })
        var effects: [Broadcast.Effect] = []
        _ = try node.broadcast([1], .uniform, at: .zero, into: &effects)
        for (peer, count) in [(4, 0), (5, 0), (6, 0), (2, 1)] as [(UInt64, UInt64)] {
            node.receive(payload(.uniform, 1, 1, process: 9), from: NodeID(peer), at: .zero, into: &effects)
            #expect(node.counters.delivered == count)
        }
    }

    @Test func `former members take no space in a causal message`() throws {
        let process: UInt64 = 1_800_000_000_000_000
        var node = Broadcast(localID: NodeID(1), process: process, peers: [NodeID(2)])
        var effects: [Broadcast.Effect] = []
        for host in 2...200 as ClosedRange<UInt64> {
            node.peers = [NodeID(host)]
            let message = payload(.causal, host, 1, process: process)
            node.receive(message, from: NodeID(host), at: .zero, into: &effects)
        }
        effects = []
        let id = try node.broadcast([1], .causal, at: .zero, into: &effects)
        let current = CausalEntry(node: NodeID(200), process: process, count: 1)
        let expected = CausalDelivery.Message(id: id, vector: [current], bytes: [1])
        #expect(effects.first == .send(to: NodeID(200), bytes: expected.encode()))
    }

    @Test func `a member that returns after a year gets no message delivered twice`() {
        var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2)])
        var effects: [Broadcast.Effect] = []
        let message = payload(.reliable, 2, 1, process: 9)
        node.receive(message, from: NodeID(2), at: .zero, into: &effects)
        effects = []
        node.peers = []
        node.peers = [NodeID(2)]
        node.receive(message, from: NodeID(2), at: .zero + .seconds(365 * 86_400), into: &effects)
        #expect(effects.isEmpty && node.counters.duplicates == 1)
    }

    @Test func `truncated or corrupt broadcast messages do not disrupt the node`() {
        let entries = [UInt64.max >> 2, 1, 0].enumerated().map { index, count in
            CausalEntry(node: NodeID(UInt64(index + 1)), process: .max, count: count)
        }
        var node = Broadcast(localID: NodeID(1), process: 9, peers: [NodeID(2), NodeID(3)])
        var effects: [Broadcast.Effect] = []
        let whole = payload(.causal, 2, 1 << 61, process: .max, entries)
        for count in 0..<(whole.count - 1) {
            node.receive(whole.prefix(count), from: NodeID(2), at: .zero, into: &effects)
        }
        #expect(node.counters.malformed == UInt64(whole.count) - 1)
        #expect(effects == [])
        var random = SeededRandom(seed: 8)
        for _ in 0..<20_000 {
            var bytes = Array(whole)
            for _ in 0..<3 {
                bytes[Int(random.next(below: UInt64(bytes.count)))] = UInt8(truncatingIfNeeded: random.next())
            }
            node.receive(bytes[...], from: NodeID(2), at: .zero, into: &effects)
            node.wake(at: Instant(nanoseconds: 1 << 40), into: &effects)
        }
        // An unknown node, and a best-effort message that was relayed by a node other than its origin.
        let before = node.counters.malformed
        node.receive(payload(.reliable, 2, 7), from: NodeID(9), at: .zero, into: &effects)
        node.receive(payload(.bestEffort, 3, 7), from: NodeID(2), at: .zero, into: &effects)
        #expect(node.counters.malformed == before + 2)
    }
}
