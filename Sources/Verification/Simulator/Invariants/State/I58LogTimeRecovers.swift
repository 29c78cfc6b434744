import Consensus
import Primitives
import Replication

/// The log's time follows the leader's clock, even after a clock ran ahead. Once the log's time has been
/// ahead for two seconds, no later entry commits until it is rewound. Two cases are exempt: a correction of
/// more than a day, which takes longer to be trusted, and a leader whose in-flight limit is too small to fit
/// the rewind among client writes.
final class LogTimeRecovers: Invariant {
    static let name = "I58"
    static let summary = "Correcting a clock corrects the log's time within seconds."
    let eventKinds: SimulationEventKinds = [.committed, .fault]

    private struct Ahead {
        var term: Term
        var since: Instant
        /// The leader's last index at the two-second mark.
        var last: LogIndex?
    }

    private var leaders: [Int: Ahead] = [:]
    /// With a member on the first release, the log's time cannot be rewound (I62).
    private var hasOldMember = false

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        if case .fault(.oldRelease, _) = event { hasOldMember = true }
        guard case .committed(let index) = event, !hasOldMember else { return }
        let node = observations.nodes[index]
        let ahead = node.now.state.lastTime.milliseconds - node.wall.milliseconds
        guard let options = observations.source?.queues(of: index).options else { return }
        let hasCapacity = options.maxUncommittedEntries >= 2_048 && options.maxUncommittedBytes >= 1 << 20
        guard hasCapacity, node.now.role == .leader, node.now.isReady, node.wall >= Replica.oldestTime,
            ahead > Replica.tolerance, ahead <= Replica.maxClockError
        else {
            leaders[index] = nil
            return
        }
        guard var known = leaders[index], known.term == node.now.term else {
            leaders[index] = Ahead(term: node.now.term, since: observations.time)
            return
        }
        if let last = known.last {
            try require(
                node.now.applied <= last,
                "the log's time is \(ahead) ms ahead of the clock of the leader, \(node.name)")
        } else if observations.time - known.since > .seconds(2) {
            known.last = node.now.last.index
            leaders[index] = known
        }
    }
}
