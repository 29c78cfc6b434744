import Consensus
import Primitives

/// Raft assumes that nodes remember their votes and acknowledged entries. A node that may have lost state
/// must abstain until it has caught up. The simulation engine, which knows each disk's contents, ensures that
/// no node regains its vote too early.
final class ForgetfulNodesAbstain: Invariant {
    static let name = "I59"
    static let promise =
        "A node that restarts with lost state abstains and acknowledges only committed entries."
    let facts: FactKinds = [.started, .sentLog]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .started(let place):
            let node = chronicle.nodes[place]
            guard node.isInjured, !node.disk.isLeft(in: node.now, node.memory) else { return }
            try demand(
                node.now.abstains,
                "\(node.name) starts with a log up to \(node.memory.last), had one up to "
                    + "\(node.disk.log.last), and does not abstain")
        case .sent(let place, let message):
            let node = chronicle.nodes[place]
            // A removed node has lost nothing, and its earlier acknowledgements may still be in flight.
            guard node.now.abstains, !node.isRemoved, case .appendResponse(let response) = message.body,
                case .matched(let index) = response.outcome
            else { return }
            try demand(
                index <= node.now.commit,
                "\(node.name) abstains but acknowledges \(index), above its commit index \(node.now.commit)")
        default: break
        }
    }
}
