import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// A leader that is low on disk space and cannot transfer leadership definitively rejects writes that consume
/// space. I3, I17 and I17m check that it does not acknowledge or vote without persisting, and V6 checks that
/// it recovers.
final class FullDisksRefuse: Invariant {
    static let name = "I46"
    static let promise =
        "A node that is low on disk space and must lead definitively rejects writes that consume space."
    let facts: FactKinds = [.event, .client, .turned]
    private var node: Int?
    private var tokens: [UInt64] = []

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .event(let place, .write(let write)):
            guard chronicle.nodes[place].now.refusesWrites, write.operation.needsRoom else { return }
            node = place
            tokens.append(write.token)
        case .client(let place, .refused(let token, _, let reason)):
            guard place == node, tokens.contains(token) else { return }
            try demand(
                reason.isDefinite,
                """
                \(chronicle.nodes[place].name) is low on disk space but rejects a write with the indefinite \
                \(reason)
                """
            )
            tokens.removeAll { $0 == token }
        case .turned(let place):
            guard place == node else { return }
            defer {
                node = nil
                tokens.removeAll()
            }
            let ghost = chronicle.nodes[place]
            try demand(
                tokens.isEmpty || !ghost.now.refusesWrites,
                "\(ghost.name) is low on disk space but did not reject \(tokens.count) writes")
        default: break
        }
    }
}
