import Consensus
import DiskSimulator
import Primitives
import Replication

/// After a failed sync the disk's contents are unknown, and a later successful sync proves nothing (Rebello
/// et al., "Can Applications Recover from fsync Failures?", ATC 2020). So the log must report nothing more as
/// durable, and the process must exit. Other files, such as checkpoints, can safely be rewritten.
final class FailedSyncsAreFinal: Invariant {
    static let name = "I45"
    static let summary =
        "After a log sync fails, the process reports nothing more as durable and exits."
    let eventKinds: SimulationEventKinds = [.started, .disk, .tick]
    /// For each node, the number of failed log syncs (`seen`), and the process incarnation and time of the
    /// last failure (`failed`).
    private var seen: [Int: Int] = [:]
    private var failed: [Int: (life: Int, at: Instant)] = [:]

    /// The time within which the process must exit.
    static let timeout = Instant.TimeAmount.seconds(60)

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .started(let index):
            seen[index] = Self.failures(index, observations)
        case .disk(let index, let turn):
            let node = observations.nodes[index]
            let isDurable = turn.reports.contains { if case .persisted = $0 { true } else { false } }
            if let failure = failed[index], failure.life == node.incarnation {
                try require(
                    !isDurable,
                    "a sync of \(node.name)'s log failed, but the node still reports later writes as durable")
            }
            let count = Self.failures(index, observations)
            if count > seen[index] ?? 0 {
                seen[index] = count
                failed[index] = (node.incarnation, observations.time)
            }
        case .tick:
            for (index, failure) in failed {
                let node = observations.nodes[index]
                guard node.isAlive, node.incarnation == failure.life, !node.isPaused else {
                    if node.incarnation != failure.life || !node.isAlive { failed[index] = nil }
                    continue
                }
                try require(
                    observations.time - failure.at < Self.timeout,
                    """
                    \(node.name) is still running \(Self.timeout.milliseconds) ms after a sync of its log \
                    failed
                    """
                )
            }
        default: break
        }
    }

    private static func failures(_ index: Int, _ observations: ClusterObservations) -> Int {
        observations.source?.machine(of: index)?.disk.counters.failedLogSyncs ?? 0
    }
}
