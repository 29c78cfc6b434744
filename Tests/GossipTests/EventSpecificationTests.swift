import Primitives
import Testing

@testable import Messaging

/// Checks that event dissemination matches its specification.
@Suite struct `Specification of events` {
    private var node: EventGossip
    private var random: SeededRandom
    private var now = Instant.zero
    private var ids: [EventID]
    private var steps: Set<String> = []
    private var known: [EventID: EventState] = [:]

    init() { self.init(seed: 1) }

    private init(seed: UInt64) {
        var options = EventOptions()
        (options.maxEvents, options.pushes) = (8, 2)
        random = SeededRandom(seed: seed)
        node = EventGossip(
            localID: NodeID(1), process: 5, peers: [NodeID(2), NodeID(3)], options: options, seed: seed,
            at: .zero
        )
        ids = (1...440).map { EventID(origin: NodeID(2), process: 5, counter: $0) }
    }

    /// Records each event's state transition since the last call.
    private mutating func recordTransitions() {
        for id in ids {
            let (before, after) = (known[id] ?? .unknown, node.state(of: id))
            if before != after { steps.insert("\(before) -> \(after)") }
            known[id] = after
        }
    }

    private mutating func turn() throws {
        var effects: [EventGossip.Effect] = []
        switch random.next(below: 8) {
        case 0:
            let id = try? node.publish(
                topic: "t", body: [1], ttl: .seconds(3), at: now, into: &effects)
            if let id { ids.append(id) }
        case 1, 2, 3, 4:
            // Send multi-fragment events first, so that some are incomplete. Later ones leave gaps.
            let counter = 1 + random.next(below: min(120, 20 + UInt64(now.nanoseconds / 200_000_000)))
            let length = counter % 3 == 0 ? 2 * EventOptions.fragmentSize : 4
            let part = length > 4 ? Int(random.next(below: 2)) : 0
            let count = length > 4 ? EventOptions.fragmentSize : 4
            let message = EventMessage.part(
                EventFragment(
                    id: EventID(origin: NodeID(2), process: 5, counter: counter), topic: "t",
                    ttl: .seconds(4), age: .zero, hops: 1, length: length, part: part,
                    bytes: [UInt8](repeating: 7, count: count)[...]))
            node.receive(message.encode()[...], from: NodeID(2), at: now, into: &effects)
        default:
            now = max(now, node.deadline)
            node.wake(at: now, into: &effects)
        }
        recordTransitions()
    }

    @Test func `the observed event transitions are exactly those of the specification`() throws {
        let stated = Set(AlgorithmSpecification.event.transitions.map { "\($0.from) -> \($0.to)" })
        var seen: Set<String> = []
        for seed in 1...3 as ClosedRange<UInt64> {
            var run = Self(seed: seed)
            for _ in 0..<400 { try run.turn() }
            // Create more gaps than can be tracked.
            for counter in stride(from: 160, through: 439, by: 2) as StrideThrough<UInt64> {
                var effects: [EventGossip.Effect] = []
                let part = EventFragment(
                    id: EventID(origin: NodeID(2), process: 5, counter: counter), topic: "t",
                    ttl: .seconds(4), age: .zero, hops: 1, length: 1, part: 0, bytes: [1])
                run.node.receive(
                    EventMessage.part(part).encode()[...], from: NodeID(2), at: run.now, into: &effects)
                run.recordTransitions()
            }
            seen.formUnion(run.steps)
        }
        #expect(seen.subtracting(stated).isEmpty, "taken, but not stated")
        #expect(stated.subtracting(seen).isEmpty, "stated, but never taken")
    }
}
