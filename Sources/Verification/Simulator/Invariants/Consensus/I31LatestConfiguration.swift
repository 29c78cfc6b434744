import Consensus
import Primitives

/// Thesis 4.1: a server "always uses the latest configuration in its log, regardless of whether the entry is
/// committed", and "must be prepared to fall back to the previous configuration in its log". Bugs M5, M11,
/// S11.
final class LatestConfiguration: Invariant {
    static let name = "I31"
    static let promise =
        "A node acts by the latest configuration of its log or snapshot, also after a truncation."
    let facts: FactKinds = [.logged, .started]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        if case .started(let place) = fact { return try checkCommitted(chronicle.nodes[place], chronicle) }
        guard case .logged(let place, let change) = fact else { return }
        let node = chronicle.nodes[place]
        if change.resetTo != nil { try checkCommitted(node, chronicle) }
        if let latest = node.configurations.last {
            try demand(
                node.now.configurationIndex == latest.index,
                "\(node.name) acts by the configuration at \(node.now.configurationIndex), its log has one "
                    + "at \(latest.index)")
            let used = chronicle.source?.configuration(of: place)
            try demand(
                used == nil || used == latest.configuration,
                "\(node.name) acts by \(used?.description ?? "nothing"), its log says \(latest.configuration)"
            )
        } else if let truncated = change.truncated {
            try demand(
                node.now.configurationIndex < truncated.from,
                "\(node.name) acts by the configuration at \(node.now.configurationIndex), but its log was "
                    + "cut from \(truncated.from) on")
        }
    }
    /// What comes from a checkpoint or a log that was read is what was committed there.
    private func checkCommitted(_ node: NodeGhost, _ chronicle: Chronicle) throws(Violation) {
        guard node.now.configurationIndex <= node.now.commit, !node.isForeign,
            let known = chronicle.members(at: node.now.commit),
            let used = chronicle.source?.configuration(of: node.index)
        else { return }
        try demand(
            used == known,
            "\(node.name) has committed up to \(node.now.commit), where \(known) decide, and "
                + "acts by \(used)")
    }
}
