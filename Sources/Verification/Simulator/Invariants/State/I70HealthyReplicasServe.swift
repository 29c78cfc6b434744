import Consensus
import NodeCore
import Primitives
import Replication

/// The replica consistency check has no false positives after restarts, snapshots or membership changes. V9
/// checks that it detects a real divergence in time.
final class HealthyReplicasServe: Invariant {
    static let name = "I70"
    static let promise =
        """
        Healthy replicas have equal digests and are never taken out of service; a replica that is out of \
        service does not lead.
        """
    let facts: FactKinds = [.asks, .turned]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .asks(_, .consistency(.compared(let comparison))):
            let healthy = comparison.reports.filter { report in
                !chronicle.nodes.contains { $0.id == report.node && $0.hasDiverged }
            }
            try demand(
                Set(healthy.compactMap(\.digest)).count <= 1,
                "healthy replicas differ at \(comparison.round.index): \(healthy.map(\.status))")
        case .turned(let position):
            let node = chronicle.nodes[position]
            guard node.now.hasLeftService else { return }
            try demand(node.hasDiverged, "\(node.name) is healthy but was taken out of service")
            try demand(node.now.role == .follower, "\(node.name) is out of service but is a \(node.now.role)")
        default: break
        }
    }
}
