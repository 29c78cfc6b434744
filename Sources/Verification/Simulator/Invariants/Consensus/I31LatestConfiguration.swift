import Consensus
import Primitives

/// Thesis 4.1: a server "always uses the latest configuration in its log, regardless of whether the entry is
/// committed", and "must be prepared to fall back to the previous configuration in its log".
final class LatestConfiguration: Invariant {
    static let name = "I31"
    static let summary =
        "A node uses the latest configuration in its log or snapshot, even after a truncation."
    let eventKinds: SimulationEventKinds = [.logged, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        if case .started(let index) = event {
            return try checkCommitted(observations.nodes[index], observations)
        }
        guard case .logged(let index, let change) = event else { return }
        let node = observations.nodes[index]
        if change.resetTo != nil { try checkCommitted(node, observations) }
        if let latest = node.configurations.last {
            try require(
                node.now.configurationIndex == latest.index,
                "\(node.name) uses the configuration at index \(node.now.configurationIndex), but the "
                    + "latest configuration in its log is at index \(latest.index)")
            let used = observations.source?.configuration(of: index)
            try require(
                used == nil || used == latest.configuration,
                """
                \(node.name) uses configuration \(used?.description ?? "nothing"), but the latest \
                configuration in its log is \(latest.configuration)
                """
            )
        } else if let truncated = change.truncated {
            try require(
                node.now.configurationIndex < truncated.from,
                "\(node.name) uses the configuration at \(node.now.configurationIndex), but its log "
                    + "was truncated from \(truncated.from)")
        }
    }
    /// Checks that a configuration recovered from a checkpoint or log matches the committed one.
    private func checkCommitted(_ node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        guard node.now.configurationIndex <= node.now.commit, !node.hasUnknownEntries,
            let known = observations.members(at: node.now.commit),
            let used = observations.source?.configuration(of: node.index)
        else { return }
        try require(
            used == known,
            "\(node.name) has committed up to \(node.now.commit), where the configuration is \(known), "
                + "but uses \(used)")
    }
}
