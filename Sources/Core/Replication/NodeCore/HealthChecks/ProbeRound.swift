package import Primitives
package import Store

/// A node that the leader can ask for a probe.
package struct Prober {
    /// A node that has been silent for longer is asked only if there is no other.
    static let maxSilence: Instant.TimeAmount = .seconds(2)
    /// The silence after which a node's machine counts as down. A restart takes less time.
    static let downTime: Instant.TimeAmount = .seconds(30)

    let id: NodeID
    let name: String
    /// The host in the node's peer URL, and then any other address of its machine.
    let hosts: [String]
    let isVoter: Bool
    /// The time since the leader last heard from the node.
    let silence: Instant.TimeAmount

    package init(id: NodeID, name: String, hosts: [String], isVoter: Bool, silence: Instant.TimeAmount) {
        self.id = id
        self.name = name
        self.hosts = hosts
        self.isVoter = isVoter
        self.silence = silence
    }

    fileprivate var isLive: Bool { silence <= Self.maxSilence }

    /// Nodes that reach each other through the loopback interface all run on one machine.
    fileprivate func runs(on machine: [String]) -> Bool {
        hosts.first.map(CheckTarget.isLoopback) == true || machine.contains(name)
            || hosts.contains(where: machine.contains)
    }
}

/// One run of a check. Nodes probe the target in turn until one succeeds or two have failed, so that a fault
/// in one node's network fails no instance.
package struct ProbeRound {
    package enum Step: Equatable {
        case ask(NodeID)
        case finish(ProbeResult)
    }

    private static let maxNodes: Int = 5

    package let check: HealthCheck
    private var remaining: ArraySlice<NodeID>
    /// The result if no further node can be asked.
    private var fallback: ProbeResult = .blocked
    private var failure: ProbeResult?
    private var lastAsked: NodeID?
    /// The first node whose probe failed.
    package private(set) var failedNode: NodeID?

    /// `rotation` varies the peer that is asked first.
    package init(_ due: DueProbe, leader: Prober, peers: [Prober], rotation: UInt64) {
        check = due.check
        var nodes: [Prober] =
            due.machine.isEmpty ? [] : ([leader] + peers).filter { $0.runs(on: due.machine) }
        if nodes.isEmpty || nodes.count > peers.count {
            let live: [Prober] = peers.filter(\.isLive)
            let voters: [Prober] = (live.isEmpty ? peers : live).filter(\.isVoter)
            let others: [Prober] = voters.isEmpty ? live : voters
            let start: Int = Int(rotation % UInt64(max(1, others.count)))
            nodes = [leader] + Array(others[start...]) + Array(others[..<start])
        } else if nodes.contains(where: \.isLive) {
            nodes = nodes.filter(\.isLive)
        } else if nodes.allSatisfy({ $0.silence >= Prober.downTime }) {
            fallback = ProbeResult(.unreachable, "\(nodes[0].name), which runs this check, does not respond")
            nodes = []
        }
        var ids: [NodeID] = nodes.map(\.id)
        if let index = ids.firstIndex(where: { $0 == due.preferredNode }) { ids.swapAt(0, index) }
        remaining = ids.prefix(Self.maxNodes)
    }

    /// Returns the first step, or the one that follows the result of the node that was asked last.
    package mutating func advance(after result: ProbeResult? = nil) -> Step {
        if let result, result.isSuccess { return .finish(result) }
        if result?.kind == .critical {
            if let failure { return .finish(failure) }
            failure = result
            failedNode = lastAsked
        } else if result?.kind == .aborted {
            fallback = .aborted
        }
        lastAsked = remaining.popFirst()
        if let lastAsked { return .ask(lastAsked) }
        // One failure is enough only if no other node is allowed to probe the target.
        return .finish(fallback == .blocked ? failure ?? fallback : fallback)
    }
}
