import Consensus
import Primitives
import Replication

/// The log's time follows the leader's clock, even after a clock ran ahead. Once the log's time has been
/// ahead for two seconds, no later entry commits until it is rewound. Two cases are exempt: a correction of
/// more than a day, which takes longer to be trusted, and a leader whose in-flight limit is too small to fit
/// the rewind among client writes.
final class TimeComesRight: Invariant {
    static let name = "I58"
    static let promise = "Correcting a clock corrects the log's time within seconds."
    let facts: FactKinds = [.committed, .fault]

    private struct Ahead {
        var term: Term
        var since: Instant
        /// The leader's last index at the two-second mark.
        var last: LogIndex?
    }

    private var leaders: [Int: Ahead] = [:]
    /// With a member on the first release, the log's time cannot be rewound (I62).
    private var hasOldMember = false

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        if case .fault(.oldRelease, _) = fact { hasOldMember = true }
        guard case .committed(let place) = fact, !hasOldMember else { return }
        let node = chronicle.nodes[place]
        let ahead = node.now.state.lastTime.milliseconds - node.wall.milliseconds
        guard let options = chronicle.source?.queues(of: place).options else { return }
        let hasRoom = options.maxUncommittedEntries >= 2_048 && options.maxUncommittedBytes >= 1 << 20
        guard hasRoom, node.now.role == .leader, node.now.isReady, node.wall >= Replica.oldestTime,
            ahead > Replica.tolerance, ahead <= Replica.longestError
        else {
            leaders[place] = nil
            return
        }
        guard var known = leaders[place], known.term == node.now.term else {
            leaders[place] = Ahead(term: node.now.term, since: chronicle.time)
            return
        }
        if let last = known.last {
            try demand(
                node.now.applied <= last,
                "the log's time is \(ahead) ms ahead of the clock of the leader, \(node.name)")
        } else if chronicle.time - known.since > .seconds(2) {
            known.last = node.now.last.index
            leaders[place] = known
        }
    }
}
