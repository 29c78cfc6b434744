// The last part of a run: the healthy, idle cluster must tolerate one disturbance at a time.

import Consensus
import NodeCore
import Primitives
import Replication

extension Simulation {
    /// Begins the next final check. Returns false if none is left.
    func beginTrial() -> Bool {
        if plan.ordeal != nil, !progress.tried.contains(.ordeal) {
            begin(Trial(kind: .ordeal, leader: leader?.index ?? 0, at: time))
            return true
        }
        if plan.endsWithCut, !progress.tried.contains(.cut), beginCut() { return true }
        guard plan.endsWithTransfer, !progress.tried.contains(.transfer) else { return false }
        // Nodes may still be waiting for responses that the last faults lost.
        guard progress.tried.contains(.calm) else {
            begin(Trial(kind: .calm, leader: leader?.index ?? 0, at: time))
            return true
        }
        return beginTransfer()
    }

    /// Checks the progress of a final check.
    func look(at trial: Trial) {
        switch trial.kind {
        case .calm, .ordeal:
            guard time - trial.at > 2_500_000_000 else { return }
            progress.trial = nil
            if trial.kind == .ordeal, let ordeal = plan.ordeal { begin(ordeal) }
        case .transfer: lookTransfer(trial)
        case .cut: lookCut(trial)
        case .divergence: lookDivergence(trial)
        }
    }

    private func begin(_ trial: Trial) {
        progress.trial = trial
        if !progress.tried.contains(trial.kind) { progress.tried.append(trial.kind) }
    }

    // MARK: - Leadership transfer

    /// Asks the leader to transfer leadership to an up-to-date node, which must succeed.
    private func beginTransfer() -> Bool {
        progress.tried.append(.transfer)
        guard let leader else { return false }
        let others = core.filter { $0 != leader.index && isVoter($0) }
        guard let target = others.first(where: { $0 > leader.index }) ?? others.first else { return false }
        begin(Trial(kind: .transfer, leader: target, at: time))
        deliver(.event(.transferLeadership(to: nodes[target].id)), to: leader)
        return true
    }

    private func lookTransfer(_ trial: Trial) {
        if leader?.index == trial.leader { return progress.trial = nil }
        if time - trial.at > 2 * plan.knobs.raft.electionTimeout.upperBound.nanoseconds {
            fail("V1", "n\(trial.leader + 1) did not become leader after a transfer to it: \(states)")
        }
    }

    // MARK: - Link cut

    /// Cuts the link between the leader and one other node, in one or both directions. The leader still
    /// reaches a quorum, so neither the leader nor the term may change (V4).
    private func beginCut() -> Bool {
        progress.tried.append(.cut)
        guard let leader, let term = leader.core?.replica.raft.term else { return false }
        let others = core.filter { $0 != leader.index }
        guard let other = others.last(where: { $0 < leader.index }) ?? others.last,
            isQuorum(core.filter { $0 != other })
        else { return false }
        let ways = [network.place(leader.index, other), network.place(other, leader.index)]
        let cuts =
            switch leader.random.below(3) {
            case 0: [ways[0]]
            case 1: [ways[1]]
            default: ways
            }
        for link in cuts { network.links[link].cuts += 1 }
        begin(Trial(kind: .cut, leader: leader.index, term: term, at: time, links: cuts))
        return true
    }

    private func lookCut(_ trial: Trial) {
        guard let now = leader, now.index == trial.leader, now.core?.replica.raft.term == trial.term else {
            return fail(
                "V4", "n\(trial.leader + 1) lost its leadership after one link was cut: \(states)")
        }
        let patience = plan.knobs.raft.electionTimeout.upperBound.nanoseconds * 5 / 2
        guard time - trial.at > patience else { return }
        for link in trial.links { network.links[link].cuts -= 1 }
        progress.trial = nil
    }
}
