// Consistency checks: the hashing thread, and a final check that makes one replica diverge.

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Plan {
    /// Whether replicas compare their states. The messages change all later draws of the network, so three
    /// quarters of the seeds run without.
    public var comparesStates: Bool { seed % 4 == 0 }

    /// A short interval, so that many rounds overlap with faults.
    var digestInterval: Instant.Span? { comparesStates ? .milliseconds(300) : nil }
}

extension Simulation {
    /// How long a divergence may go undetected in a fault-free cluster: one round that waits for a lost
    /// member, the interval, and another such round.
    private static var detectionLimit: Int64 { 15_000_000_000 }

    func carryOut(_ effect: ConsistencyEffect, _ node: SimulatedNode) {
        guard case .hash(let keyspace, let round) = effect else { return }
        var hasher = KeyspaceHasher(keyspace)
        node.inbox.append(.event(.hashed(round, hasher.finish())))
    }

    /// Corrupts the state of the leader or another member. Returns false if the run has no such check.
    func beginDivergence() -> Bool {
        guard plan.comparesStates, !progress.tried.contains(.divergence), let leader,
            leader.core?.canCompareStates == true, core.count > 1,
            core.allSatisfy({ nodes[$0].core?.canCompareStates == true })
        else { return false }
        let victim = leader.random.coin() ? leader : nodes[leader.random.pick(core)]
        victim.hasDiverged = true
        victim.core?.injectDivergence(1)
        progress.tried.append(.divergence)
        progress.trial = Trial(kind: .divergence, leader: victim.index, at: time)
        return true
    }

    /// V9: if the other nodes are a majority, the diverged replica must go out of service and another node
    /// must lead. Otherwise the mismatch must be reported. This ends the run, because the states differ
    /// permanently.
    func lookDivergence(_ trial: Trial) {
        let victim = nodes[trial.leader]
        let others = core.filter { $0 != victim.index }
        let isOut = victim.core?.outOfService != nil
        if others.count > 1, isQuorum(others) {
            // Members without a vote count in the comparison, but can't elect a leader.
            let canElect = isQuorum(core.filter { nodes[$0].core?.replica.raft.abstains == false })
            isOver = isOut && (!canElect || leader.map { $0 !== victim } == true)
        } else {
            isOver = isOut || victim.core?.consistency.undecided != nil
        }
        if !isOver, time - trial.at > Self.detectionLimit {
            let outcome = isOut ? "no other node became leader" : "that was not detected"
            fail("V9", "the state of n\(victim.index + 1) diverged, and \(outcome): \(states)")
        }
    }
}
