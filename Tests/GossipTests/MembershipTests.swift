import Primitives
import Testing

@testable import Messaging

/// Whole clusters under virtual time.
@Suite struct MembershipTests {
    @Test(arguments: [(3, 20), (5, 20), (24, 3)])
    func `all nodes detect a crash within 3 * log2(n) protocol periods`(count: Int, runs: Int) {
        let limit = Instant.TimeAmount.milliseconds(Int(3_000 * binaryLogarithm(Double(count))))
        for seed in 1...UInt64(runs) {
            let network = SimulatedNetwork(count, seed: seed)
            network.run(for: .seconds(10))
            #expect(network.isConverged && network.transitions.count == count * (count - 1))
            network.crash(1)
            let elapsed = network.run(atMost: .seconds(60)) { network.allBelieve(.dead, of: 1) }
            #expect(elapsed.map { $0 <= limit } == true, "seed \(seed) took \(String(describing: elapsed))")
        }
    }

    @Test func `light loss, duplication and reordering cause no node to be declared dead`() {
        let network = SimulatedNetwork(12, seed: 1)
        (network.loss, network.duplication, network.reordering) = (0.05, 0.1, 0.2)
        network.run(for: .seconds(300))
        #expect(network.isConverged)
        #expect(network.verdicts == 0)
        #expect(network.nodes.allSatisfy { $0.membership.counters.malformed == 0 })
        #expect(network.nodes.contains { $0.membership.counters.indirectAcks > 0 })
    }

    @Test func `under heavy loss, suspected nodes refute the suspicion and remain members`() {
        let network = SimulatedNetwork(8, seed: 3)
        network.loss = 0.35
        network.run(for: .seconds(300))
        let objections = network.nodes.reduce(0) { $0 + $1.membership.counters.selfRefutations }
        #expect(objections > 0)
        network.loss = 0
        network.run(for: .seconds(60))
        #expect(network.isConverged)
        let refuted = network.nodes.reduce(0) { $0 + $1.membership.counters.suspicionsRefuted }
        #expect(refuted > 0)
    }

    @Test func `at 20 percent loss, three nodes declare each other dead only rarely and briefly`() {
        let network = SimulatedNetwork(3, seed: 2)
        network.loss = 0.2
        network.delay = .milliseconds(10)..<(.milliseconds(50))
        var wrong = 0
        for _ in 0..<6_000 {
            network.run(for: .milliseconds(200))
            for member in 0..<3 where !network.allBelieve(.alive, of: member) {
                wrong += (0..<3).count { $0 != member && network.state(of: member, at: $0) == .dead }
            }
        }
        // The three runs total one hour. Without final pings, `Measurements` found 208 false deaths per hour.
        #expect(network.verdicts <= 20 && wrong < 360, "\(network.verdicts) verdicts, \(wrong) wrong looks")
    }

    @Test func `a restarted node is quickly seen as alive, with a new process incarnation`() {
        let network = SimulatedNetwork(5, seed: 4)
        network.run(for: .seconds(5))
        network.crash(2)
        network.run(for: .seconds(30))
        #expect(network.allBelieve(.dead, of: 2))
        network.restart(2)
        let elapsed = network.run(atMost: .seconds(10)) { network.isConverged }
        #expect(elapsed != nil)
        #expect(network.view(of: 2, at: 0)?.incarnation.process == 2)
        let last = network.transitions.last { $0.what.member == NodeID(3) && $0.observer == NodeID(1) }
        if case .restarted = last?.what.cause {} else { Issue.record("\(String(describing: last))") }
        #expect(network.transitions.first?.what.isFirstContact == true && last?.what.isFirstContact == false)
    }

    @Test func `a probe of the previous process does not make a restarted node suspect`() {
        for seed in 1...40 {
            let network = SimulatedNetwork(3, seed: UInt64(seed))
            network.run(for: .seconds(5))
            network.crash(2)
            network.run(for: .milliseconds(100 * seed))
            network.restart(2)
            network.run(for: .seconds(10))
            let states = network.transitions.filter { $0.what.incarnation.process == 2 }.map(\.what.to)
            #expect(states == [.alive, .alive], "seed \(seed)")
        }
    }

    @Test func `a node that leaves gracefully is marked as left, not as dead`() {
        let network = SimulatedNetwork(6, seed: 5)
        network.run(for: .seconds(5))
        network.leave(3)
        network.run(for: .seconds(4))
        network.crash(3)
        network.run(for: .seconds(60))
        #expect(network.allBelieve(.left, of: 3))
        #expect(
            !network.transitions.contains {
                $0.what.member == NodeID(4) && $0.what.to > .alive && $0.what.to < .left
            })
        network.restart(3)
        #expect(network.run(atMost: .seconds(10)) { network.isConverged } != nil)
    }

    @Test(arguments: [4, 10]) func `membership converges after a partition heals`(count: Int) {
        let network = SimulatedNetwork(count, seed: 6)
        network.run(for: .seconds(5))
        network.isCut = { $0.rawValue % 2 != $1.rawValue % 2 }
        network.run(for: .seconds(60))
        #expect(network.state(of: 1, at: 0) == .dead && network.state(of: 0, at: 1) == .dead)
        #expect(network.state(of: 2, at: 0) == .alive)
        network.isCut = { _, _ in false }
        #expect(network.run(atMost: .seconds(60)) { network.isConverged } != nil)
    }

    @Test func `a paused node suspects no peer on resuming, and reports its pause`() throws {
        for seed in 1...5 as ClosedRange<UInt64> {
            let network = SimulatedNetwork(5, seed: seed)
            network.run(for: .seconds(5))
            network.pause(0, for: .seconds(20))
            network.run(for: .seconds(19))
            #expect((1..<5).allSatisfy { network.state(of: 0, at: $0) == .dead })
            let silent = try #require(network.view(of: 0, at: 1))
            #expect(silent.diagnosis == .silent && silent.reachability == .none && silent.paused == nil)
            let before = network.transitions.count
            network.run(for: .seconds(8))
            #expect(network.isConverged)
            #expect(
                !network.transitions[before...].contains {
                    $0.observer == NodeID(1) && $0.what.member != NodeID(1)
                })
            let back = try #require(network.view(of: 0, at: 1))
            #expect(back.diagnosis == .paused)
            #expect(try #require(back.paused) > .seconds(18))
            #expect(network.nodes[0].membership.counters.pauses == 1)
            network.run(for: .seconds(90))
            #expect(network.view(of: 0, at: 1)?.diagnosis == .healthy)
        }
    }

    @Test func `a node that pauses during a suspicion does not declare the suspect dead`() {
        let network = SimulatedNetwork(5, seed: 7)
        network.run(for: .seconds(5))
        // Node 0 suspects node 1, which is briefly partitioned. Then node 0 itself pauses.
        network.isCut = { from, to in from == NodeID(2) || to == NodeID(2) }
        _ = network.run(atMost: .seconds(20)) { network.state(of: 1, at: 0) == .suspect }
        network.isCut = { _, _ in false }
        network.pause(0, for: .seconds(30))
        network.run(for: .seconds(40))
        #expect(network.isConverged)
        let verdicts = network.transitions.filter {
            if case .suspicionExpired = $0.what.cause { return $0.observer == NodeID(1) }
            return false
        }
        #expect(verdicts.isEmpty)
    }

    @Test func `the diagnosis distinguishes a crash from broken links`() throws {
        let network = SimulatedNetwork(6, seed: 8)
        network.run(for: .seconds(40))
        // The link from node 0 to node 1 is blocked, nodes 2 and 3 can't reach each other, and node 5 is
        // down.
        network.isCut = { from, to in
            (from, to) == (NodeID(1), NodeID(2)) || (from, to) == (NodeID(3), NodeID(4))
                || (from, to) == (NodeID(4), NodeID(3))
        }
        network.crash(5)
        network.run(for: .seconds(60))
        func look(_ member: Int, _ observer: Int) throws -> MemberView {
            try #require(network.view(of: member, at: observer))
        }
        let to = try look(1, 0)
        #expect(to.reachability == .indirect && to.diagnosis == .onewayTo && to.state == .alive)
        #expect(try #require(to.lastIndirectAck) > network.now - .seconds(20))
        let from = try look(0, 1)
        #expect(from.reachability == .indirect && from.diagnosis == .onewayFrom && from.state == .alive)
        #expect(try look(3, 2).diagnosis == .onewayFrom)
        #expect(try look(2, 3).diagnosis == .onewayFrom)
        let crashed = try look(5, 0)
        #expect(crashed.reachability == .none && crashed.diagnosis == .silent && crashed.state == .dead)
        #expect(!crashed.suspectedBy.isEmpty)
        #expect(try #require(crashed.phi) > PhiDetector.hopeless && crashed.verdict == .hopeless)
        let healthy = try look(4, 0)
        #expect(healthy.diagnosis == .healthy && healthy.reachability == .direct && healthy.missed == 0)
        #expect(try #require(healthy.roundTrip) < .milliseconds(25))
        #expect(try #require(healthy.smoothedRoundTrip) > .milliseconds(1))
        #expect(network.verdicts <= 5, "only the crashed one was taken for dead")
    }

    @Test func `a one-way link failure is never diagnosed in the wrong direction`() {
        let network = SimulatedNetwork(3, seed: 4)
        network.run(for: .seconds(20))
        network.isCut = { from, to in (from, to) == (NodeID(1), NodeID(2)) }
        var told: Set<Diagnosis> = []
        for _ in 0..<100 {
            network.run(for: .milliseconds(200))
            let (there, back) = (network.view(of: 1, at: 0), network.view(of: 0, at: 1))
            #expect(there?.diagnosis != .onewayFrom && back?.diagnosis != .onewayTo)
            told.formUnion([there, back].compactMap { $0?.diagnosis })
        }
        #expect(told.isSuperset(of: [.onewayTo, .onewayFrom]))
    }

    @Test func `membership traffic per node does not grow with the cluster size`() {
        let rates = [6, 24].map { count in
            let network = SimulatedNetwork(count, seed: 9)
            network.run(for: .seconds(30))
            let start = network.membershipBytes
            network.run(for: .seconds(30))
            return (network.membershipBytes - start) / count / 30
        }
        #expect(rates[1] <= rates[0] + 5 && rates[0] < 100, "\(rates) bytes a second")
    }

    @Test func `no datagram exceeds the size limit when half of the cluster crashes`() {
        let network = SimulatedNetwork(70, seed: 10, options: MembershipOptions())
        network.run(for: .seconds(3))
        for index in 0..<35 { network.crash(index) }
        network.run(for: .seconds(15))
        #expect(network.longestPayload <= MembershipOptions.maxPayloadBytes)
        #expect(network.longestPayload > 200)
    }

    @Test func `the same seed reproduces the same membership transitions`() {
        func run(_ seed: UInt64) -> [MemberTransition] {
            let network = SimulatedNetwork(6, seed: seed)
            network.loss = 0.3
            network.run(for: .seconds(60))
            return network.transitions.map(\.what)
        }
        let first = run(1)
        #expect(first == run(1))
        #expect(first != run(2))
    }
}
