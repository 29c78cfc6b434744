import Primitives

@testable import Messaging

/// Nodes under virtual time, on a network that drops, delays, duplicates and reorders datagrams. The seed
/// determines the run.
final class SimulatedNetwork {
    struct Node {
        var membership: Membership
        var events: EventGossip
        var isUp = true
        var isPaused = false
        /// The datagrams that arrived while the process was paused, as in a socket buffer.
        var waiting: [(from: NodeID, payload: [UInt8])] = []
        var wakesAt = Instant.never
        var process: UInt64 = 1
    }

    private enum Happening: Sendable {
        case wake(Int)
        case datagram(from: NodeID, to: Int, payload: [UInt8])
        case call(Int)
    }

    var nodes: [Node] = []
    private(set) var now = Instant.zero
    var loss = 0.0
    var duplication = 0.0
    var reordering = 0.0
    var delay = Instant.TimeAmount.milliseconds(1)..<Instant.TimeAmount.milliseconds(10)
    /// Returns whether datagrams from the first node to the second are dropped.
    var isCut: (NodeID, NodeID) -> Bool = { _, _ in false }
    private(set) var transitions: [(observer: NodeID, what: MemberTransition)] = []
    private(set) var delivered: [(at: NodeID, event: EventID, when: Instant)] = []
    private(set) var longestPayload = 0
    private(set) var membershipBytes = 0, eventBytes = 0
    private var agenda = TimerHeap<Happening>()
    private var calls: [(SimulatedNetwork) -> Void] = []
    private var random: SeededRandom
    private let options: MembershipOptions
    private let eventOptions: EventOptions

    init(
        _ count: Int, seed: UInt64, options: MembershipOptions = MembershipOptions(),
        events: EventOptions = EventOptions()
    ) {
        random = SeededRandom(seed: seed)
        self.options = options
        eventOptions = events
        for index in 0..<count { nodes.append(make(index, of: count, process: 1)) }
        for index in 0..<count { schedule(index) }
    }

    static func id(_ index: Int) -> NodeID { NodeID(UInt64(index) + 1) }
    static func index(_ id: NodeID) -> Int { Int(id.rawValue) - 1 }

    private func make(_ index: Int, of count: Int, process: UInt64) -> Node {
        let others = (0..<count).map(Self.id)
        var node = Node(
            membership: Membership(
                localID: Self.id(index), process: process, peers: others, options: options,
                seed: random.next(),
                at: now),
            events: EventGossip(
                localID: Self.id(index), process: process, peers: others, options: eventOptions,
                seed: random.next(), at: now))
        node.process = process
        return node
    }

    // MARK: Running

    func run(for span: Instant.TimeAmount) {
        let end = now + span
        while let first = agenda.first, first.at <= end {
            agenda.removeFirst()
            now = max(now, first.at)
            switch first.id {
            case .wake(let index): wake(index, scheduled: first.at)
            case .datagram(let from, let to, let payload): arrive(payload, from: from, to: to)
            case .call(let number): calls[number](self)
            }
        }
        now = end
    }

    /// Runs until a condition holds and returns the elapsed time, or nil if `limit` passed first.
    func run(atMost limit: Instant.TimeAmount, until condition: () -> Bool) -> Instant.TimeAmount? {
        let start = now
        while !condition() {
            guard now - start < limit else { return nil }
            run(for: .milliseconds(100))
        }
        return now - start
    }

    func after(_ span: Instant.TimeAmount, _ call: @escaping (SimulatedNetwork) -> Void) {
        calls.append(call)
        agenda.insert(.call(calls.count - 1), at: now + span)
    }

    private func wake(_ index: Int, scheduled: Instant) {
        guard nodes[index].wakesAt == scheduled else { return }
        nodes[index].wakesAt = .never
        guard nodes[index].isUp, !nodes[index].isPaused else { return }
        step(index)
    }

    private func step(_ index: Int) {
        var effects: [Membership.Effect] = []
        nodes[index].membership.wake(at: now, into: &effects)
        carryOut(effects, of: index)
        var others: [EventGossip.Effect] = []
        nodes[index].events.wake(at: now, into: &others)
        carryOut(others, of: index)
        schedule(index)
    }

    private func arrive(_ payload: [UInt8], from: NodeID, to index: Int) {
        guard nodes[index].isUp else { return }
        guard !nodes[index].isPaused else {
            if nodes[index].waiting.count < 200 { nodes[index].waiting.append((from, payload)) }
            return
        }
        let body = payload.dropFirst()
        if payload.first == 0 {
            var effects: [Membership.Effect] = []
            nodes[index].membership.receive(body, from: from, at: now, into: &effects)
            carryOut(effects, of: index)
        } else {
            var effects: [EventGossip.Effect] = []
            nodes[index].events.receive(body, from: from, at: now, into: &effects)
            carryOut(effects, of: index)
        }
        schedule(index)
    }

    private func schedule(_ index: Int) {
        let deadline = max(now, min(nodes[index].membership.deadline, nodes[index].events.deadline))
        guard nodes[index].isUp, deadline < nodes[index].wakesAt else { return }
        nodes[index].wakesAt = deadline
        agenda.insert(.wake(index), at: deadline)
    }

    private func carryOut(_ effects: [Membership.Effect], of index: Int) {
        for effect in effects {
            switch effect {
            case .send(let to, let payload):
                membershipBytes += payload.count
                send(0, payload, from: Self.id(index), to: to)
            case .transition(let what): transitions.append((Self.id(index), what))
            }
        }
    }

    private func carryOut(_ effects: [EventGossip.Effect], of index: Int) {
        for effect in effects {
            switch effect {
            case .send(let to, let payload):
                eventBytes += payload.count
                send(1, payload, from: Self.id(index), to: to)
            case .deliver(let event): delivered.append((Self.id(index), event.id, now))
            }
        }
    }

    private func draw() -> Double { Double(random.next() >> 11) / Double(1 << 53) }

    private func send(_ kind: UInt8, _ payload: [UInt8], from: NodeID, to: NodeID) {
        longestPayload = max(longestPayload, payload.count)
        let copies = draw() < duplication ? 2 : 1
        for _ in 0..<copies where draw() >= loss && !isCut(from, to) {
            var late = random.next(in: delay)
            if draw() < reordering { late = late + random.next(in: .zero..<(.milliseconds(200))) }
            let happening = Happening.datagram(from: from, to: Self.index(to), payload: [kind] + payload)
            agenda.insert(happening, at: now + late)
        }
    }

    // MARK: Faults

    func crash(_ index: Int) { nodes[index].isUp = false }

    func restart(_ index: Int) {
        nodes[index] = make(index, of: nodes.count, process: nodes[index].process + 1)
        schedule(index)
    }

    func pause(_ index: Int, for span: Instant.TimeAmount) {
        nodes[index].isPaused = true
        after(span) { network in
            network.nodes[index].isPaused = false
            let waiting = network.nodes[index].waiting
            network.nodes[index].waiting = []
            for (from, payload) in waiting { network.arrive(payload, from: from, to: index) }
            network.step(index)
        }
    }

    func leave(_ index: Int) {
        var effects: [Membership.Effect] = []
        nodes[index].membership.leave(at: now, into: &effects)
        carryOut(effects, of: index)
        schedule(index)
    }

    func publish(_ index: Int, topic: String = "t", _ body: [UInt8] = [1, 2, 3]) throws -> EventID {
        var effects: [EventGossip.Effect] = []
        defer {
            carryOut(effects, of: index)
            schedule(index)
        }
        return try nodes[index].events.publish(
            topic: topic, body: body, ttl: .seconds(600), at: now, into: &effects)
    }

    // MARK: Queries

    func state(of member: Int, at observer: Int) -> MemberState? {
        nodes[observer].membership.state(of: Self.id(member))
    }

    func view(of member: Int, at observer: Int) -> MemberView? {
        nodes[observer].membership.view(at: now).members.first { $0.id == Self.id(member) }
    }

    /// Returns whether all other running nodes see the member in this state.
    func allBelieve(_ state: MemberState, of member: Int) -> Bool {
        nodes.indices.allSatisfy { index in
            index == member || !nodes[index].isUp || self.state(of: member, at: index) == state
        }
    }

    /// Whether all running nodes consider each other alive.
    var isConverged: Bool {
        nodes.indices.allSatisfy { !nodes[$0].isUp || allBelieve(.alive, of: $0) }
    }

    /// The number of times that a node declared a member dead after its own suspicion timed out.
    var verdicts: Int {
        transitions.count {
            if case .suspicionExpired = $0.what.cause { return true }
            return false
        }
    }
}
