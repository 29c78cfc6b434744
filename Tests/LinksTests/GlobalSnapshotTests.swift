import Primitives
import Testing

@testable import Links

@Suite struct `Global snapshots` {
    /// Runs random payments and snapshots.
    private func market(
        _ seed: UInt64, nodes: Int = 4, carriesTags: Bool = true, restarts: Bool = false
    ) -> GlobalSnapshotWorld {
        var world = GlobalSnapshotWorld(nodes: nodes, seed: seed)
        world.carriesTags = carriesTags
        for round in 0..<400 {
            let node = Int(world.net.random.next(below: UInt64(nodes)))
            let peer = (node + 1 + Int(world.net.random.next(below: UInt64(nodes - 1)))) % nodes
            world.pay(from: node, to: peer)
            world.write(from: peer, to: node)
            if world.net.random.next(below: 8) == 0 { _ = world.begin(at: peer) }
            world.run(for: world.net.random.next(in: .zero..<Instant.TimeAmount.milliseconds(4)))
            if restarts, round % 40 == 39 { world.restart(node) }
        }
        world.run(for: .seconds(1))
        world.finishLog()
        world.run(for: .seconds(60))
        return world
    }

    @Test(arguments: 0..<6 as Range<UInt64>)
    func `a snapshot accounts for all money, held or in flight, over lossy links`(seed: UInt64) {
        let world = market(seed)
        #expect(world.complete.count > 3)
        var onTheWay = 0
        for record in world.complete {
            let (total, flaws) = world.verify(record)
            #expect(total == 4_000 && flaws.isEmpty && record.isComplete, "\(record.id): \(total), \(flaws)")
            onTheWay += record.parts.reduce(0) { $0 + $1.pieces.count - 1 }
        }
        #expect(onTheWay > 50, "there is little to find")
        #expect(world.nodes.allSatisfy { $0.isIdle && $0.malformed == 0 })
    }

    @Test func `a snapshot includes transfers in flight through the log`() {
        let world = market(7)
        let letters = world.complete.flatMap { world.loggedTransfersInFlight(in: $0) }
        #expect(letters.count > 50, "there is little to find")
    }

    @Test func `markers without message tags give inconsistent snapshots over unordered links`() {
        let flaws = (0..<10 as Range<UInt64>).flatMap { seed in
            let world = market(seed, carriesTags: false)
            return world.complete.flatMap { world.verify($0).flaws }
        }
        #expect(flaws.contains { $0.hasSuffix("was received before it was sent") })
    }

    @Test(arguments: 0..<50 as Range<UInt64>)
    func `snapshots stay consistent while nodes restart`(seed: UInt64) {
        let world = market(seed, restarts: true)
        #expect(!world.complete.isEmpty)
        for record in world.complete {
            let flaws = world.verify(record).flaws
            #expect(flaws.isEmpty, "\(record.id), missing \(record.missing): \(flaws)")
        }
    }

    @Test func `a snapshot lists unresponsive nodes, and does not wait for nodes known to be down`() throws {
        var world = GlobalSnapshotWorld(nodes: 3, seed: 1)
        for round in 0..<30 {
            world.pay(from: round % 3, to: (round + 1) % 3)
            world.run(for: .milliseconds(1))
        }
        world.run(for: .seconds(5))
        world.net.isUp[2] = false
        world.pay(from: 0, to: 1)
        let begun = world.begin(at: 0)
        let id = try #require(begun)
        let another = world.begin(at: 0)
        #expect(another == nil, "one at a time")
        world.run(for: .seconds(5))
        #expect(world.complete.isEmpty && !world.nodes[0].isComplete(id))
        let ended = world.end(id)
        let record = try #require(ended)
        #expect(record.missing == [world.id(2): .silent] && record.open.isEmpty && !record.isComplete)
        #expect(record.parts.map(\.node) == [world.id(0), world.id(1)])
        #expect(world.verify(record).flaws.isEmpty)
        let again = world.end(id)
        #expect(again == nil)
        _ = world.begin(at: 1, without: [world.id(2)])
        world.run(for: .seconds(1))
        #expect(world.complete.map(\.missing) == [[world.id(2): .silent]])
        world.run(for: .seconds(70))
        #expect(world.nodes[0].isIdle && world.nodes[1].isIdle)
    }

    // MARK: One node

    private let now = Instant(nanoseconds: 1_000_000_000)

    private func node(_ localID: UInt64, of count: UInt64, maxBytes: Int = 100) -> GlobalSnapshots {
        var options = GlobalSnapshotOptions()
        options.maxBytes = maxBytes
        return GlobalSnapshots(
            localID: NodeID(localID), process: 7, peers: (1...count).map { NodeID($0) }, options: options)
    }

    @Test func `a snapshot completes immediately on a single node`() throws {
        var node = node(1, of: 1)
        var effects: [GlobalSnapshots.Effect] = []
        let begun = node.begin(at: now, into: &effects)
        let id = try #require(begun)
        node.record(id, [[1], [2]], into: &effects)
        #expect(effects == [.record(id), .complete(id)])
        let ended = node.end(id, at: now, into: &effects)
        let record = try #require(ended)
        #expect(record.isComplete && record.parts == [.init(node: NodeID(1), pieces: [[1], [2]])])
    }

    @Test func `a snapshot omits a node whose state exceeds the size limit, initially or later`() throws {
        var (origin, other) = (node(1, of: 2), node(2, of: 2))
        for pieces in [nil, [[UInt8](repeating: 0, count: 101)], [[UInt8](repeating: 0, count: 60)]] {
            var effects: [GlobalSnapshots.Effect] = []
            let begun = origin.begin(at: now, into: &effects)
            let id = try #require(begun)
            origin.record(id, [], into: &effects)
            var responses: [GlobalSnapshots.Effect] = []
            other.receive(
                GlobalSnapshotMessage(id, .marker(0)).encoded()[...], from: NodeID(1), at: now,
                into: &responses)
            other.record(id, pieces, into: &responses)
            let late = [UInt8](repeating: 0, count: 41)
            other.willDeliver(from: NodeID(1), after: [], piece: late, at: now, into: &responses)
            for case .send(_, let bytes, _) in responses {
                origin.receive(bytes[...], from: NodeID(2), at: now, into: &effects)
            }
            let ended = origin.end(id, at: now, into: &effects)
            let record = try #require(ended)
            #expect(record.missing == [NodeID(2): .tooLarge])
        }
    }

    @Test func `a snapshot is declined when too many are in progress`() {
        var node = node(20, of: 20)
        for origin in 1...9 as ClosedRange<UInt64> {
            var effects: [GlobalSnapshots.Effect] = []
            let id = GlobalSnapshotID(origin: NodeID(origin), number: 1)
            node.receive(
                GlobalSnapshotMessage(id, .marker(0)).encoded()[...], from: id.origin, at: now, into: &effects
            )
            node.record(id, [], into: &effects)
            if origin == 9 {
                let declined = GlobalSnapshotMessage(id, .declined(.busy)).encoded()
                #expect(effects == [.send(to: id.origin, bytes: declined, expires: now + .seconds(65))])
            }
        }
        var writer = ByteWriter()
        GlobalSnapshotID.write(node.tags, to: &writer)
        #expect(
            node.tags.count == GlobalSnapshotID.maxConcurrent
                && writer.count <= 1 + GlobalSnapshotID.maxConcurrent * GlobalSnapshotID.maxEncodedBytes)
    }

    @Test func `malformed or foreign messages start no snapshot`() {
        var node = node(1, of: 3)
        var effects: [GlobalSnapshots.Effect] = []
        let id = GlobalSnapshotID(origin: NodeID(2), number: 5)
        for content in [
            .marker(7), .recorded(process: 1, others: [NodeID(3): 4]), .closed(NodeID(3)), .declined(.busy),
            .restarted(NodeID(3)), .ended, .met(NodeID(3), 4),
        ] as [GlobalSnapshotMessage.Content] {
            let bytes = GlobalSnapshotMessage(id, content).encoded()
            #expect((try? GlobalSnapshotMessage(bytes[...])) == GlobalSnapshotMessage(id, content))
            for length in 0..<3 {
                node.receive(bytes.prefix(length), from: NodeID(3), at: now, into: &effects)
            }
            node.receive(bytes[...], from: NodeID(9), at: now, into: &effects)
        }
        #expect(node.malformed == 28 && effects.isEmpty && node.isIdle)
        let stranger = GlobalSnapshotMessage(GlobalSnapshotID(origin: NodeID(9), number: 1), .marker(0))
            .encoded()
        node.receive(stranger[...], from: NodeID(3), at: now, into: &effects)
        node.willDeliver(
            from: NodeID(2), after: [GlobalSnapshotID(origin: NodeID(1), number: 99)], piece: [], at: now,
            into: &effects
        )
        #expect(effects.isEmpty && node.isIdle)
    }
}

/// Checks that snapshots match their specification, by recording each state transition on a node.
@Suite struct `Specification of global snapshots` {
    private var node = GlobalSnapshots(localID: NodeID(1), process: 9, peers: [NodeID(2), NodeID(3)])
    private var steps: Set<String> = []

    private mutating func note(
        _ id: GlobalSnapshotID, _ body: (inout GlobalSnapshots, inout [GlobalSnapshots.Effect]) -> Void
    ) {
        let before = node.state(of: id)
        var effects: [GlobalSnapshots.Effect] = []
        body(&node, &effects)
        if effects.contains(.record(id)) {
            node.record(id, [], into: &effects)
            #expect(node.state(of: id) == .recording)
        }
        if node.state(of: id) != before { steps.insert("\(before) -> \(node.state(of: id))") }
    }

    private mutating func hear(
        _ id: GlobalSnapshotID, _ content: GlobalSnapshotMessage.Content, from peer: UInt64
    ) {
        note(id) { node, effects in
            let bytes = GlobalSnapshotMessage(id, content).encoded()
            node.receive(bytes[...], from: NodeID(peer), at: .zero, into: &effects)
        }
    }

    @Test mutating func `the observed snapshot transitions are exactly those of the specification`() {
        let ids = (1...5).map { GlobalSnapshotID(origin: NodeID(2), number: $0) }
        hear(ids[0], .marker(0), from: 2)
        hear(ids[0], .marker(5), from: 3)
        #expect(node.state(of: ids[0]) == .recording, "it does not know as much")
        note(ids[0]) { $0.advanceLogPosition(5, into: &$1) }
        hear(ids[0], .ended, from: 2)
        note(ids[1]) { $0.willDeliver(from: NodeID(3), after: [ids[1]], piece: [], at: .zero, into: &$1) }
        hear(ids[1], .ended, from: 2)
        hear(ids[1], .marker(0), from: 3)
        hear(ids[2], .marker(0), from: 3)
        note(ids[2]) { node, _ in node.wake(at: .zero + .seconds(65)) }
        hear(ids[3], .marker(0), from: 3)
        hear(ids[3], .marker(0), from: 2)
        note(ids[3]) { node, _ in node.wake(at: .zero + .seconds(65)) }
        let localID = GlobalSnapshotID(origin: NodeID(1), number: 10)
        note(localID) { node, effects in _ = node.begin(at: .zero, into: &effects) }
        note(localID) { node, effects in _ = node.end(localID, at: .zero, into: &effects) }
        var crowd = GlobalSnapshots(localID: NodeID(1), process: 9, peers: (2...20).map { NodeID($0) })
        swap(&crowd, &node)
        for origin in 2...10 as ClosedRange<UInt64> {
            hear(GlobalSnapshotID(origin: NodeID(origin), number: 1), .marker(0), from: origin)
        }
        let stated = Set(AlgorithmSpecification.snapshot.transitions.map { "\($0.from) -> \($0.to)" })
        #expect(steps.subtracting(stated).isEmpty, "taken, but not stated")
        #expect(stated.subtracting(steps).isEmpty, "stated, but never taken")
    }
}
