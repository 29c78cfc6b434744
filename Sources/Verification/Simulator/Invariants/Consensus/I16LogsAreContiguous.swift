import Consensus
import Primitives

/// Thesis, section 3.5 and chapter 5: the log has no gaps, its terms never decrease, and a snapshot covers
/// its compacted prefix. In addition, a node's in-memory log is exactly the log that it submitted for
/// persistence.
final class LogsAreContiguous: Invariant {
    static let name = "I16"
    static let summary =
        "A log has no gaps, its terms never decrease, a snapshot covers its compacted prefix, and "
        + "every entry in memory was submitted to the disk."
    let eventKinds: SimulationEventKinds = [.logged, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .logged(let index, let change):
            let node = observations.nodes[index]
            try require(
                change.isContiguous,
                "\(node.name) wrote \(change.count) entries starting at index \(change.first), which "
                    + "is not contiguous with its log ending at \(node.memory.last)")
            try require(
                change.isAscending, "the terms of \(node.name)'s entries decrease after \(change.first)")
        case .turnEnded(let index):
            let node = observations.nodes[index]
            let state = node.now
            try require(
                state.last == node.memory.last,
                """
                \(node.name)'s in-memory log ends at \(state.last), but the log that it submitted to the \
                disk ends at \(node.memory.last)
                """
            )
            try require(
                state.first <= state.snapshot.next && state.snapshot <= state.commit
                    && state.commit <= state.last.index,
                "\(node.name) has inconsistent log indices: first index \(state.first), last entry "
                    + "\(state.last), snapshot index \(state.snapshot), commit index \(state.commit)")
        default: break
        }
    }
}
