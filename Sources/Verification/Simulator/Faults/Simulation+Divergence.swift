// Simulates the comparison of state hashes between replicas, and a final check that corrupts one replica to
// verify that the divergence is detected.

import Consensus
import Primitives
import Replication
import Store

extension Plan {
    /// Whether replicas compare hashes of their states. Only a quarter of the seeds enable this, because its
    /// extra messages shift the network's random sequence and so change the rest of the run.
    public var comparesStates: Bool { seed % 4 == 0 }

    /// The interval between state comparisons. It is short, so that many comparisons overlap with faults.
    var digestInterval: Instant.TimeAmount? { comparesStates ? .milliseconds(300) : nil }
}

extension Simulation {
    /// How long a divergence may go undetected in a fault-free cluster. This allows for two comparison rounds
    /// that each wait for an unreachable member, plus the interval between them.
    private static var detectionLimit: Int64 { 15_000_000_000 }

    func perform(_ effect: ConsistencyEffect, _ node: SimulatedNode) {
        guard case .hash(let keyspace, let round) = effect else { return }
        var hasher = KeyspaceHasher(keyspace)
        node.inbox.append(.event(.hashed(round, hasher.finish())))
    }

    /// Begins the final divergence check by corrupting the state of one member, possibly the leader. Returns
    /// false if this run does not include that check.
    func beginDivergence() -> Bool {
        guard plan.comparesStates, !progress.startedChecks.contains(.divergence), let leader,
            leader.core?.replica.isServing == true, healthyNodes.count > 1,
            healthyNodes.allSatisfy({ nodes[$0].core?.replica.isServing == true })
        else { return false }
        let victim = leader.random.coinFlip() ? leader : nodes[leader.random.pick(healthyNodes)]
        victim.hasDiverged = true
        victim.core?.injectDivergence(1)
        progress.startedChecks.append(.divergence)
        progress.check = FinalCheck(kind: .divergence, leader: victim.index, at: time)
        return true
    }

    /// Checks that a corrupted replica is detected (invariant V9). If the other nodes are a majority, that
    /// replica must go out of service and another node must lead. Otherwise the mismatch must be reported.
    /// This check is the run's last, because the states differ permanently.
    func checkDivergence(_ check: FinalCheck) {
        let victim = nodes[check.leader]
        let others = healthyNodes.filter { $0 != victim.index }
        let isOutOfService = victim.core?.outOfService != nil
        if others.count > 1, isQuorum(others) {
            // Members that abstain from voting still take part in the hash comparison. Require a new leader
            // only if the members that can vote form a quorum.
            let canElect = isQuorum(healthyNodes.filter { nodes[$0].core?.replica.raft.abstains == false })
            isOver = isOutOfService && (!canElect || leader.map { $0 !== victim } == true)
        } else {
            isOver = isOutOfService || victim.core?.consistency.undecided != nil
        }
        if !isOver, time - check.at > Self.detectionLimit {
            let outcome = isOutOfService ? "no other node became leader" : "the divergence was not detected"
            fail(
                "V9",
                """
                the state of n\(victim.index + 1) diverged from the other replicas, and \(outcome); node \
                states: \(nodeStates)
                """
            )
        }
    }
}
