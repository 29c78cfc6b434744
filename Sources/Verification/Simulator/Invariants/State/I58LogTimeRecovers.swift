import Consensus
import Primitives
import Replication

/// The wall-clock time recorded in the log follows the leader's clock, even after some clock ran ahead. Once
/// the recorded time has been ahead of the leader's clock for two seconds, no later entry may commit until
/// the leader moves that time back.
///
/// Two cases are exempt. A correction of more than a day takes longer to be trusted. A leader's limit on
/// uncommitted entries may be too small to fit the correction among client writes.
final class LogTimeRecovers: Invariant {
    static let name = "I58"
    static let summary =
        """
        After a clock that ran ahead is corrected, the wall-clock time recorded in the log is corrected \
        within seconds.
        """
    let eventKinds: SimulationEventKinds = [.committed]

    private struct Ahead {
        var term: Term
        var since: Instant
        /// The leader's last log index when the recorded time had been ahead of its clock for two seconds.
        var last: LogIndex?
    }

    private var leaders: [Int: Ahead] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .committed(let index) = event else { return }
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
                """
                the wall-clock time recorded in the log is still \(ahead) ms ahead of the clock of leader \
                \(node.name)
                """
            )
        } else if observations.time - known.since > .seconds(2) {
            known.last = node.now.last.index
            leaders[index] = known
        }
    }
}
