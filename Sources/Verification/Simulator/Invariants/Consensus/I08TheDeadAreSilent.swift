import Primitives

/// A node that is down or has detected disk damage does not vote or respond until it is repaired and
/// restarted.
final class TheDeadAreSilent: Invariant {
    static let name = "I8"
    static let promise = "A node whose disk is known to be damaged sends nothing until it restarts."
    let facts: FactKinds = [.turned, .sentVote, .sentLog, .sentRead]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .turned(let place), .sent(let place, _):
            let node = chronicle.nodes[place]
            try demand(
                node.isAlive && !node.isPaused,
                "\(node.name) acted although it \(node.isPaused ? "is paused" : "is down")")
        default: break
        }
    }
}
