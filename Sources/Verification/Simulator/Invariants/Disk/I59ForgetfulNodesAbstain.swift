import Consensus
import Primitives

/// Raft counts on nodes that remember their votes and what they acknowledged. Who may have forgotten takes no
/// part in decisions until it has everything again. The engine, which knows what was on each disk, sees to it
/// that nobody has its vote back too early, or although it was told better. Bugs F1 to F3.
final class ForgetfulNodesAbstain: Invariant {
    static let name = "I59"
    static let promise =
        "A node that starts with less than it had abstains, and acknowledges nothing that is not committed."
    let facts: FactKinds = [.started, .sentLog]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .started(let place):
            let node = chronicle.nodes[place]
            guard node.isInjured, !node.disk.isLeft(in: node.now, node.memory) else { return }
            try demand(
                node.now.abstains,
                "\(node.name) starts with a log up to \(node.memory.last), had one up to "
                    + "\(node.disk.log.last), and has its vote")
        case .sent(let place, let message):
            let node = chronicle.nodes[place]
            // Who was removed has forgotten nothing, and what it held may still be on its way to the leader.
            guard node.now.abstains, !node.isRemoved, case .appendResponse(let response) = message.body,
                case .matched(let index) = response.outcome
            else { return }
            try demand(
                index <= node.now.commit,
                "\(node.name) has no vote and acknowledges \(index); committed is \(node.now.commit)")
        default: break
        }
    }
}
