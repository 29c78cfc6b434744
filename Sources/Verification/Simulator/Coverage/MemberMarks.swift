import Consensus
import NodeCore
import Primitives
import Replication

extension Mark {
    static let members: [Mark: String] = [
        .membersJoint: "configuration in the log in which the old and the new voters decide",
        .membersRemovedFromLog: "configuration removed from a log, with the entries after it",
        .electedWhileJoint: "leader elected while the old and the new voters decided",
        .learnerPromoted: "node that had no vote and was given one",
        .newcomerStarted: "node that started for the first time with what the cluster held",
        .newcomerVotes: "node that has joined and was given a vote",
        .newcomerLeads: "node that has joined and was elected",
        .changeTakenOver: "change of the voters that another leader brought to its end",
        .leaderRemoved: "leader that stepped down, for it votes no more",
        .removedTold: "node that was told that it was removed",
        .removedToldAgain: "node that was told so once more, since it had started again",
        .foundersGone: "no node votes any more that voted at first",
    ]
}

/// Marks about changes of the members.
final class MemberMarks: FactListener {
    let facts: FactKinds = [.logged, .elected, .grown, .started, .removed, .client]
    private let book: MarkBook
    /// Who began the last change of the voters.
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
