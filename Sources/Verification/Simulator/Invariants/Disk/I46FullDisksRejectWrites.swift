import Consensus
import Primitives
import Replication
import Store

/// A leader that is low on disk space and cannot transfer leadership rejects writes that consume space, and
/// reports them as definitely not applied. Other invariants check that such a node does not acknowledge or
/// vote without persisting (I3, I17, I17m), and that it recovers (V6).
final class FullDisksRejectWrites: Invariant {
    static let name = "I46"
    static let summary =
        """
        A leader that is low on disk space and cannot transfer leadership rejects writes that consume space, \
        and reports them as definitely not applied.
        """
    let eventKinds: SimulationEventKinds = [.event, .client, .turnEnded]
    private var node: Int?
    private var tokens: [UInt64] = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .event(let index, .write(let write)):
            guard observations.nodes[index].now.rejectsWrites, write.operation.consumesSpace else { return }
            node = index
            tokens.append(write.token)
        case .client(let index, .rejected(let token, _, let reason)):
            guard index == node, tokens.contains(token) else { return }
            try require(
                reason.isDefinite,
                """
                \(observations.nodes[index].name) is low on disk space but rejects a write with the \
                indefinite \(reason)
                """
            )
            tokens.removeAll { $0 == token }
        case .turnEnded(let index):
            guard index == node else { return }
            defer {
                node = nil
                tokens.removeAll()
            }
            let ghost = observations.nodes[index]
            try require(
                tokens.isEmpty || !ghost.now.rejectsWrites,
                "\(ghost.name) is low on disk space but did not reject \(tokens.count) writes")
        default: break
        }
    }
}
