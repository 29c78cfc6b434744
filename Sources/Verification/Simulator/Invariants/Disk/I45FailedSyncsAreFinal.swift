import Consensus
import NodeCore
import Primitives

/// After a failed sync the disk's contents are unknown, and a later successful sync proves nothing (Rebello
/// et al., "Can Applications Recover from fsync Failures?", ATC 2020). So the log must report nothing more as
/// durable, and the process must exit. Other files, such as checkpoints, can safely be rewritten.
final class FailedSyncsAreFinal: Invariant {
    static let name = "I45"
    static let promise =
        "After a log sync fails, the process reports nothing more as durable and exits."
    let facts: FactKinds = [.started, .disk, .tick]
    /// For each node, the number of failed log syncs, and the incarnation and time of the last failure.
    private var seen: [Int: Int] = [:]
    private var failed: [Int: (life: Int, at: Instant)] = [:]

    /// The time within which the process must exit.
    static let patience = Instant.Span.seconds(60)

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .started(let place):
            seen[place] = Self.failures(place, chronicle)
        case .disk(let place, let turn):
            let node = chronicle.nodes[place]
            let isDurable = turn.reports.contains { if case .persisted = $0 { true } else { false } }
            if let failure = failed[place], failure.life == node.life {
                try demand(
                    !isDurable,
                    "a sync of \(node.name)'s log failed, but it reports later writes as durable")
            }
            let count = Self.failures(place, chronicle)
            if count > seen[place] ?? 0 {
                seen[place] = count
                failed[place] = (node.life, chronicle.time)
            }
        case .tick:
            for (place, failure) in failed {
                let node = chronicle.nodes[place]
                guard node.isAlive, node.life == failure.life, !node.isPaused else {
                    if node.life != failure.life || !node.isAlive { failed[place] = nil }
                    continue
                }
                try demand(
                    chronicle.time - failure.at < Self.patience,
                    """
                    \(node.name) is still running \(Self.patience.milliseconds) ms after a sync of its log \
                    failed
                    """
                )
            }
        default: break
        }
    }

    private static func failures(_ place: Int, _ chronicle: Chronicle) -> Int {
        chronicle.source?.machine(of: place)?.disk.counters.failedLogSyncs ?? 0
    }
}
