import Consensus
import Primitives
import Replication

/// The log's time goes by the leader's clock, whatever clocks have shown before: what a leader puts into its
/// log two seconds after that time was ahead is not committed while it still is. A clock that was set back by
/// more than a day is believed later; and a leader that may have next to nothing under way has no room to say
/// it beside its clients' writes.
final class TimeComesRight: Invariant {
    static let name = "I58"
    static let promise = "A clock that was set right sets the log's time right within seconds."
    let facts: FactKinds = [.committed, .fault]

    private struct Ahead {
        var term: Term
        var since: Instant
        /// The leader's last entry when two seconds had passed.
        var last: LogIndex?
    }

    private var leaders: [Int: Ahead] = [:]
    /// Then the log's time has to wait for true time (I62).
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
                "the log's time is \(ahead) ms ahead of the clock of \(node.name), which leads")
        } else if chronicle.time - known.since > .seconds(2) {
            known.last = node.now.last.index
            leaders[place] = known
        }
    }
}
