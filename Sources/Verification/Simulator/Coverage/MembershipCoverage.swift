import Consensus
import Primitives
import Replication

extension CoverageMark {
    static let members: [CoverageMark: String] = [
        .membersJoint: "joint configuration appended to the log",
        .membersRemovedFromLog: "configuration entry truncated from a log",
        .electedWhileJoint: "leader elected during a joint configuration",
        .learnerPromoted: "learner promoted to voter",
        .newcomerStarted: "new node first started from a copy of the cluster's state",
        .newcomerVotes: "new node promoted to voter",
        .newcomerLeads: "new node elected leader",
        .changeTakenOver: "membership change completed by a later leader",
        .leaderRemoved: "leader stepped down because it is no longer a voter",
        .removedTold: "node notified of its removal",
        .removedToldAgain: "node notified of its removal again after a restart",
        .foundersGone: "none of the initial voters is still a voter",
    ]
}

/// Counts coverage marks for membership changes.
final class MembershipCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [.logged, .elected, .firstCommitted, .started, .removed, .client]
    private let coverage: CoverageCounts
    /// The leader that started the last change of voters, and its term.
    private var changeInitiator: (node: Int, term: Term)?
    private var notifiedOfRemoval: Set<Int> = []

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .logged(let nodeIndex, let change):
            let node = observations.nodes[nodeIndex]
            coverage.hit(.membersRemovedFromLog, if: change.removesMembers)
            guard change.configurations.contains(where: \.configuration.isJoint) else { return }
            coverage.hit(.membersJoint)
            if node.now.role == .leader { changeInitiator = (nodeIndex, node.now.term) }
        case .elected(let nodeIndex):
            coverage.hit(
                .electedWhileJoint, if: observations.source?.configuration(of: nodeIndex)?.isJoint == true)
            coverage.hit(.newcomerLeads, if: !isInitialMember(observations.nodes[nodeIndex].id, observations))
        case .firstCommitted(let nodeIndex, let from, let upTo):
            guard let next = observations.members(at: upTo),
                let last = observations.members(at: from.previous),
                next != last
            else { return }
            let promoted = next.voters.filter(last.learners.contains)
            coverage.hit(.learnerPromoted, if: !promoted.isEmpty)
            coverage.hit(.newcomerVotes, if: promoted.contains { !isInitialMember($0, observations) })
            coverage.hit(.foundersGone, if: !next.voters.contains { isInitialMember($0, observations) })
            let term = observations.nodes[nodeIndex].now.term
            coverage.hit(
                .changeTakenOver,
                if: last.isJoint && !next.isJoint && changeInitiator.map { $0.term < term } == true)
        case .started(let nodeIndex):
            let node = observations.nodes[nodeIndex]
            coverage.hit(.newcomerStarted, if: node.incarnation == 1 && node.memory.base.index > .zero)
        case .removed(let nodeIndex):
            coverage.hit(notifiedOfRemoval.insert(nodeIndex).inserted ? .removedTold : .removedToldAgain)
        case .client(_, .transition(let transition)):
            coverage.hit(.leaderRemoved, if: transition.reason.cause == .removed)
        default: break
        }
    }

    private func isInitialMember(_ node: NodeID, _ observations: ClusterObservations) -> Bool {
        observations.configurations.first?.configuration.contains(node) ?? true
    }
}
