import Consensus
import Primitives

/// Thesis 4.1: a server "always uses the latest configuration in its log, regardless of whether the entry is
/// committed", and "must be prepared to fall back to the previous configuration in its log".
final class LatestConfiguration: Invariant {
    static let name = "I31"
    static let promise =
        "A node uses the latest configuration in its log or snapshot, even after a truncation."
    let facts: FactKinds = [.logged, .started]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        if case .started(let place) = fact { return try checkCommitted(chronicle.nodes[place], chronicle) }
        guard case .logged(let place, let change) = fact else { return }
        let node = chronicle.nodes[place]
        if change.resetTo != nil { try checkCommitted(node, chronicle) }
        if let latest = node.configurations.last {
            try demand(
                node.now.configurationIndex == latest.index,
                "\(node.name) uses the configuration at \(node.now.configurationIndex), but its log "
                    + "has one at \(latest.index)")
            let used = chronicle.source?.configuration(of: place)
            try demand(
                used == nil || used == latest.configuration,
                "\(node.name) uses \(used?.description ?? "nothing"), but its log has \(latest.configuration)"
            )
        } else if let truncated = change.truncated {
            try demand(
                node.now.configurationIndex < truncated.from,
                "\(node.name) uses the configuration at \(node.now.configurationIndex), but its log "
                    + "was truncated from \(truncated.from)")
        }
    }
    /// Checks that a configuration recovered from a checkpoint or log matches the committed one.
    private func checkCommitted(_ node: NodeGhost, _ chronicle: Chronicle) throws(Violation) {
        guard node.now.configurationIndex <= node.now.commit, !node.isForeign,
            let known = chronicle.members(at: node.now.commit),
            let used = chronicle.source?.configuration(of: node.index)
        else { return }
        try demand(
            used == known,
            "\(node.name) has committed up to \(node.now.commit), where the configuration is \(known), "
                + "but uses \(used)")
    }
}
