import Consensus
import Primitives

/// Thesis, section 3.5 and chapter 5: the log has no gaps, its terms never decrease, and a snapshot covers
/// its compacted prefix. In addition, a node's in-memory log is exactly the log that it submitted for
/// persistence.
final class LogsAreContiguous: Invariant {
    static let name = "I16"
    static let summary =
        "A log has no gaps, its terms never decrease, it reaches back to a snapshot, and every entry "
        + "in memory was sent to the disk."
    let eventKinds: SimulationEventKinds = [.logged, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .logged(let index, let change):
            let node = observations.nodes[index]
            try require(
                change.isContiguous,
                "\(node.name) persists \(change.count) entries from \(change.first) on, after a log that "
                    + "ends at \(node.memory.last)")
            try require(
                change.isAscending, "the terms of \(node.name)'s entries decrease after \(change.first)")
        case .turnEnded(let index):
            let node = observations.nodes[index]
            let state = node.now
            try require(
                state.last == node.memory.last,
                "\(node.name) holds a log up to \(state.last) but has persisted one up to \(node.memory.last)"
            )
            try require(
                state.first <= state.snapshot.next && state.snapshot <= state.commit
                    && state.commit <= state.last.index,
                "\(node.name): the log begins at \(state.first) and ends at \(state.last), snapshot "
                    + "\(state.snapshot), commit \(state.commit)")
        default: break
        }
    }
}
