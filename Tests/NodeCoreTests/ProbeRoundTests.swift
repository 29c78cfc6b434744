import Primitives
import Replication
import Store
import Testing

@Suite struct ProbeRoundTests {
    /// Runs a round for an instance on the machine of node 3. Node 1 leads, and each node has one result.
    private func run(
        _ results: [ProbeResult.Kind], target: String = "192.0.2.9:80", network: String = "192.0.2",
        silence: [Int: Int] = [:], lastSuccess: UInt64? = nil
    ) -> String {
        var check = HealthCheck()
        check.definition.kind = .tcp
        check.definition.target = target
        var scheduler = CheckScheduler(maxProbes: 2)
        scheduler.track(
            [check], of: InstanceKey(service: "s", id: "a"), hostAddress: "\(network).3", at: .zero)
        if let lastSuccess {
            _ = scheduler.advance(to: .zero)
            scheduler.recordProbe(check.version, ProbeResult(.passing, ""), by: NodeID(lastSuccess))
        }
        let nodes: [Prober] = (1...results.count).map {
            Prober(
                id: NodeID(UInt64($0)), name: "n\($0)", hosts: ["\(network).\($0)"], isVoter: true,
                silence: .seconds(silence[$0] ?? 0))
        }
        let due = scheduler.advance(to: .zero + .seconds(10))[0]
        var round = ProbeRound(due, leader: nodes[0], peers: Array(nodes[1...]), rotation: 0)
        var asked = ""
        var last: ProbeResult?
        while true {
            switch round.advance(after: last) {
            case .finish(let result): return asked + result.kind.word
            case .ask(let node):
                asked += "\(node.rawValue) "
                last = ProbeResult(results[Int(node.rawValue) - 1], "")
            }
        }
    }

    @Test func `a failure needs a second node`() {
        #expect(run([.passing, .critical, .critical]) == "1 passing")
        #expect(run([.critical, .passing, .critical]) == "1 2 passing")
        #expect(run([.critical, .critical, .passing]) == "1 2 critical")
        #expect(run([.critical, .aborted, .critical]) == "1 2 3 critical")
        #expect(run([.critical, .aborted, .blocked]) == "1 2 3 aborted")
    }

    @Test func `one node decides if no other may probe`() {
        #expect(run([.critical]) == "1 critical")
        #expect(run([.blocked, .critical, .blocked]) == "1 2 3 critical")
        #expect(run([.blocked, .blocked]) == "1 2 blocked")
    }

    @Test func `the node that succeeded last is asked first, unless it is silent`() {
        #expect(run([.critical, .critical, .passing], lastSuccess: 3) == "3 passing")
        #expect(run([.critical, .aborted, .passing], silence: [2: 5], lastSuccess: 2) == "1 3 passing")
    }

    @Test(arguments: ["localhost:80", "127.0.0.1:80", "[::1]:80"])
    func `a loopback target is probed on its own machine`(target: String) {
        #expect(run([.passing, .passing, .critical], target: target) == "3 critical")
        #expect(run([.passing, .passing, .aborted], target: target, silence: [3: 5]) == "3 aborted")
        #expect(run([.passing, .passing, .aborted], target: target, silence: [3: 30]) == "unreachable")
        #expect(run([.critical, .passing, .critical], target: target, network: "127.0.0") == "1 2 passing")
    }
}
