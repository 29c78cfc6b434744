import Consensus
import NodeCore
import Primitives
import Replication

extension Mark {
    static let members: [Mark: String] = [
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
final class MemberMarks: FactListener {
    let facts: FactKinds = [.logged, .elected, .grown, .started, .removed, .client]
    private let book: MarkBook
    /// The leader that started the last change of voters, and its term.
    private var began: (node: Int, term: Term)?
    private var told: Set<Int> = []

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .logged(let place, let change):
            let node = chronicle.nodes[place]
            book.hit(.membersRemovedFromLog, if: change.removesMembers)
            guard change.configurations.contains(where: \.configuration.isJoint) else { return }
            book.hit(.membersJoint)
            if node.now.role == .leader { began = (place, node.now.term) }
        case .elected(let place):
            book.hit(.electedWhileJoint, if: chronicle.source?.configuration(of: place)?.isJoint == true)
            book.hit(.newcomerLeads, if: !isFounder(chronicle.nodes[place].id, chronicle))
        case .grown(let place, let from, let upTo):
            guard let next = chronicle.members(at: upTo), let last = chronicle.members(at: from.previous),
                next != last
            else { return }
            let promoted = next.voters.filter(last.learners.contains)
            book.hit(.learnerPromoted, if: !promoted.isEmpty)
            book.hit(.newcomerVotes, if: promoted.contains { !isFounder($0, chronicle) })
            book.hit(.foundersGone, if: !next.voters.contains { isFounder($0, chronicle) })
            let term = chronicle.nodes[place].now.term
            book.hit(
                .changeTakenOver, if: last.isJoint && !next.isJoint && began.map { $0.term < term } == true)
        case .started(let place):
            let node = chronicle.nodes[place]
            book.hit(.newcomerStarted, if: node.life == 1 && node.memory.base.index > .zero)
        case .removed(let place):
            book.hit(told.insert(place).inserted ? .removedTold : .removedToldAgain)
        case .client(_, .transition(let transition)):
            book.hit(.leaderRemoved, if: transition.reason.cause == .removed)
        default: break
        }
    }

    private func isFounder(_ node: NodeID, _ chronicle: Chronicle) -> Bool {
        chronicle.configurations.first?.configuration.contains(node) ?? true
    }
}
