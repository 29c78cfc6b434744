import Consensus
import Primitives

/// Thesis, figure 3.2, "Leader Completeness": "if a log entry is committed in a given term, then that entry
/// will be present in the logs of the leaders for all higher-numbered terms".
final class LeaderCompleteness: Invariant {
    static let name = "I13"
    static let summary =
        "A new leader's log contains every entry committed in earlier terms."
    let eventKinds: SimulationEventKinds = [.elected, .firstCommitted]
    /// The commit index reached in each term. Delayed votes may elect a leader in an old term, and that
    /// leader need not have the entries committed in later terms.
    private var commits: [(upTo: LogIndex, term: Term)] = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(let index, _, let upTo):
            let term = observations.nodes[index].now.term
            if commits.last?.term == term { commits.removeLast() }
            commits.append((upTo, term))
        case .elected(let index):
            let node = observations.nodes[index]
            guard let last = commits.last(where: { $0.term < node.now.term })?.upTo else { return }
            try require(
                node.memory.chain(at: last) == observations.committedLog.chain(at: last),
                "\(node.name) is elected in term \(node.now.term) without entry \(last), which was committed "
                    + "before; its log ends at \(node.memory.last)")
        default: break
        }
    }
}
