import Consensus
import Primitives
import Replication

/// The replica consistency check raises no false alarm after restarts, snapshots or membership changes. The
/// liveness property V9 checks that it detects a real divergence in time.
final class HealthyReplicasServe: Invariant {
    static let name = "I70"
    static let summary =
        """
        Healthy replicas have equal digests and are never taken out of service; a replica that is out of \
        service does not lead.
        """
    let eventKinds: SimulationEventKinds = [.effect, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .effect(_, .consistency(.compared(let comparison))):
            let healthy = comparison.reports.filter { report in
                !observations.nodes.contains { $0.id == report.node && $0.hasDiverged }
            }
            try require(
                Set(healthy.compactMap(\.digest)).count <= 1,
                """
                healthy replicas have different digests at index \(comparison.round.index): \
                \(healthy.map(\.status))
                """
            )
        case .turnEnded(let position):
            let node = observations.nodes[position]
            guard node.now.hasLeftService else { return }
            try require(node.hasDiverged, "\(node.name) is healthy but was taken out of service")
            try require(
                node.now.role == .follower, "\(node.name) is out of service but is a \(node.now.role)")
        default: break
        }
    }
}
