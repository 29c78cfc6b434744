// The last part of a run: the healthy, idle cluster must tolerate one disturbance at a time.

import Consensus
import Primitives
import Replication

extension Simulation {
    /// Begins the next final check. Returns false if none is left.
    func beginFinalCheck() -> Bool {
        if plan.machineFault != nil, !progress.startedChecks.contains(.machineFault) {
            begin(FinalCheck(kind: .machineFault, leader: leader?.index ?? 0, at: time))
            return true
        }
        if plan.endsWithLinkCut, !progress.startedChecks.contains(.cut), beginLinkCut() { return true }
        guard plan.endsWithTransfer, !progress.startedChecks.contains(.transfer) else { return false }
        // First let the cluster go quiet, because nodes may still be waiting for responses that were lost
        // during the last faults.
        guard progress.startedChecks.contains(.quiesce) else {
            begin(FinalCheck(kind: .quiesce, leader: leader?.index ?? 0, at: time))
            return true
        }
        return beginTransfer()
    }

    /// Checks the progress of a final check.
    func checkProgress(at check: FinalCheck) {
        switch check.kind {
        case .quiesce, .machineFault:
            guard time - check.at > 2_500_000_000 else { return }
            progress.check = nil
            if check.kind == .machineFault, let fault = plan.machineFault { begin(fault) }
        case .transfer: checkTransfer(check)
        case .cut: checkLinkCut(check)
        case .divergence: checkDivergence(check)
        }
    }

    private func begin(_ check: FinalCheck) {
        progress.check = check
        if !progress.startedChecks.contains(check.kind) { progress.startedChecks.append(check.kind) }
    }

    // MARK: - Leadership transfer

    /// Asks the leader to transfer leadership to an up-to-date node, which must succeed.
    private func beginTransfer() -> Bool {
        progress.startedChecks.append(.transfer)
        guard let leader else { return false }
        let others = healthyNodes.filter { $0 != leader.index && isVoter($0) }
        guard let target = others.first(where: { $0 > leader.index }) ?? others.first else { return false }
        begin(FinalCheck(kind: .transfer, leader: target, at: time))
        deliver(.event(.transferLeadership(to: nodes[target].id)), to: leader)
        return true
    }

    private func checkTransfer(_ check: FinalCheck) {
        if leader?.index == check.leader { return progress.check = nil }
        if time - check.at > 2 * plan.knobs.raft.electionTimeout.upperBound.nanoseconds {
            fail(
                "V1",
                """
                n\(check.leader + 1) did not become leader after a transfer of leadership to it; node \
                states: \(nodeStates)
                """
            )
        }
    }

    // MARK: - Link cut

    /// Cuts the link between the leader and one other node, in one or both directions. The leader still
    /// reaches a quorum, so neither the leader nor the term may change (invariant V4).
    private func beginLinkCut() -> Bool {
        progress.startedChecks.append(.cut)
        guard let leader, let term = leader.core?.replica.raft.term else { return false }
        let others = healthyNodes.filter { $0 != leader.index }
        guard let other = others.last(where: { $0 < leader.index }) ?? others.last,
            isQuorum(healthyNodes.filter { $0 != other })
        else { return false }
        let directions = [network.linkIndex(leader.index, other), network.linkIndex(other, leader.index)]
        let cuts =
            switch leader.random.below(3) {
            case 0: [directions[0]]
            case 1: [directions[1]]
            default: directions
            }
        for link in cuts { network.links[link].cuts += 1 }
        begin(FinalCheck(kind: .cut, leader: leader.index, term: term, at: time, links: cuts))
        return true
    }

    private func checkLinkCut(_ check: FinalCheck) {
        guard let now = leader, now.index == check.leader, now.core?.replica.raft.term == check.term else {
            return fail(
                "V4", "n\(check.leader + 1) lost its leadership after one link was cut: \(nodeStates)")
        }
        let timeout = plan.knobs.raft.electionTimeout.upperBound.nanoseconds * 5 / 2
        guard time - check.at > timeout else { return }
        for link in check.links { network.links[link].cuts -= 1 }
        progress.check = nil
    }
}
