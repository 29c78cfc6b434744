// Consistency checks: the hashing thread, and a final check that makes one replica diverge.

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Plan {
    /// Whether replicas compare hashes of their states. The extra messages change all later random draws of
    /// the network, so only a quarter of the seeds enable the comparison.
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

    /// Corrupts the state of the leader or another member. Returns false if the run has no such check.
    func beginDivergence() -> Bool {
        guard plan.comparesStates, !progress.startedChecks.contains(.divergence), let leader,
            leader.core?.canCompareStates == true, healthyNodes.count > 1,
            healthyNodes.allSatisfy({ nodes[$0].core?.canCompareStates == true })
        else { return false }
        let victim = leader.random.coinFlip() ? leader : nodes[leader.random.pick(healthyNodes)]
        victim.hasDiverged = true
        victim.core?.injectDivergence(1)
        progress.startedChecks.append(.divergence)
        progress.check = FinalCheck(kind: .divergence, leader: victim.index, at: time)
        return true
    }

    /// Checks invariant V9. If the other nodes are a majority, the diverged replica must go out of service
    /// and another node must lead. Otherwise the mismatch must be reported. This check ends the run, because
    /// the states differ permanently.
    func checkDivergence(_ check: FinalCheck) {
        let victim = nodes[check.leader]
        let others = healthyNodes.filter { $0 != victim.index }
        let isOutOfService = victim.core?.outOfService != nil
        if others.count > 1, isQuorum(others) {
            // Members without a vote count in the comparison, but can't elect a leader.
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
