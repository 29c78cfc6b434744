import Consensus
import Primitives
import Replication

extension CoverageMark {
    static let logs: [CoverageMark: String] = [
        .conflictTruncatedOne: "follower truncated one conflicting entry",
        .conflictTruncatedMany: "follower truncated three or more conflicting entries",
        .truncatedAfterRestart: "follower truncated an entry that it had recovered at a restart",
        .truncatedBeforeDurable: "follower truncated an entry that was not yet durable",
        .truncatedDurable: "follower truncated a durable entry",
        .truncatedOwnEntries: "former leader truncated entries of its own term",
        .oldTermCommitted:
            "leader committed entries of an earlier term together with an entry of its own term",
        .oldTermCommittedByNoop: "leader committed entries of an earlier term with only its no-op entry",
        .commitWithoutOwnDisk: "leader committed entries that were not durable on its own disk",
        .commitByHeartbeat: "follower learned of a commit from a heartbeat",
        .commitJump: "commit index advanced by ten or more at once",
        .appendRepeated: "append whose entries were all in the log already",
        .appendOverlaps: "append whose first entries were in the log already",
        .appendOfOldTerm: "append from the leader of an earlier term",
        .appendBeyondLog: "append that begins after the end of the follower's log",
        .appendConflictsBefore: "append whose previous entry does not match",
        .appendBelowCommit: "append that begins below the follower's commit index",
        .appendReordered: "append request arrived after a later append request from the same leader",
        .matchLate: "append response reported a lower match index than the leader already knew",
        .matchRepeated: "append response repeated the match index that the leader already knew",
        .rejectionLate:
            "append rejection arrived after the follower had already confirmed a later match index",
        .answerOfOldTerm: "append response from an earlier term",
        .answerToFormerLeader: "append response arrived after the leader had stepped down",
        .backOffSkips: "append rejection made the leader back up by several entries at once",
        .backOffSkipsTerm: "append rejection made the leader back up by a whole term",
        .entriesReadBack: "entries for a follower read back from disk",
        .readBackGone: "entries for a follower were no longer in the log",
        .readBackCut: "leader read fewer entries from disk for a follower than it had requested",
        .followerShortened: "follower's log became shorter by truncation",
        .followerFarBehind: "follower twenty or more entries behind the leader",
        .bigPersist: "eight or more entries persisted at once",
        .termsInOnePersist: "entries of several terms persisted at once",
        .threePersistsOnTheirWay: "three or more log writes in flight at once",
        .applyPutOff: "applying committed entries was deferred to the next event loop iteration",
        .leaderDiedWithUncommitted: "leader crashed with uncommitted entries",
        .leaderDiedWithCommitted: "leader crashed before any follower knew of its last commit",
        .uncommittedSurvived: "uncommitted entry of a crashed leader committed later",
        .peerGaveUp: "leader's request to a peer failed",
        .staleLeaderTold: "stale leader learned of a later term from a heartbeat response",
    ]
}

/// Counts coverage marks for log replication and commits.
final class LogCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .logged, .receivedLog, .receivedHeartbeat, .sentLog, .sentHeartbeat, .committed, .firstCommitted,
        .turnEnded,
        .event, .effect, .started, .died, .elected,
    ]
    private let coverage: CoverageCounts
    /// The last log index that each node recovered at its start.
    private var recoveredLastIndex: [Int: LogIndex] = [:]
    /// For each leader, its term and the highest match index that each follower has reported.
    private var matches: [Int: (term: Term, by: [NodeID: LogIndex])] = [:]
    /// For each follower, the term and the last entry index of the latest append request that it received.
    private var appends: [Int: (term: Term, end: LogIndex)] = [:]
    private var heartbeat: Int?
    private var append: Int?
    private var died: (index: LogIndex, term: Term)?

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .logged(let nodeIndex, let change):
            recordLogChange(change, observations.nodes[nodeIndex], observations)
        case .received(let nodeIndex, let message): recordReceived(message, observations.nodes[nodeIndex])
        case .sent(let nodeIndex, let message): recordSent(message, observations.nodes[nodeIndex])
        case .committed(let nodeIndex): recordCommit(observations.nodes[nodeIndex])
        case .firstCommitted(let nodeIndex, let from, let upTo):
            recordNewlyCommitted(observations.nodes[nodeIndex], from, upTo, observations)
        case .event(let nodeIndex, .log(.read(let replicate, let entries))):
            _ = nodeIndex
            coverage.hit(.readBackGone, if: entries.isEmpty)
            coverage.hit(.readBackCut, if: !entries.isEmpty && entries.count < replicate.count)
        case .event(let nodeIndex, .peerFailed):
            coverage.hit(.peerGaveUp, if: observations.nodes[nodeIndex].now.role == .leader)
        case .effect(_, .log(.read)): coverage.hit(.entriesReadBack)
        case .started(let nodeIndex):
            recoveredLastIndex[nodeIndex] = observations.nodes[nodeIndex].now.last.index
        case .died(let nodeIndex, _): recordCrash(observations.nodes[nodeIndex], observations)
        case .turnEnded(let nodeIndex): recordTurn(observations.nodes[nodeIndex])
        default: break
        }
    }

    private func recordLogChange(_ change: LogChange, _ node: NodeGhost, _ observations: ClusterObservations)
    {
        coverage.hit(.bigPersist, if: change.count >= 8)
        let last = node.memory.last.term
        coverage.hit(
            .termsInOnePersist,
            if: change.count > 1 && node.memory.term(at: change.first).map { $0 != last } ?? false)
        guard let (from, end) = change.truncated else { return }
        let count = end.index - from + 1
        coverage.hit(.conflictTruncatedOne, if: count == 1)
        coverage.hit(.conflictTruncatedMany, if: count >= 3)
        coverage.hit(.followerShortened, if: node.memory.lastIndex < end.index)
        coverage.hit(.truncatedAfterRestart, if: from <= recoveredLastIndex[node.index] ?? .zero)
        coverage.hit(.truncatedDurable, if: from <= node.disk.log.lastIndex)
        coverage.hit(.truncatedBeforeDurable, if: end.index > node.disk.log.lastIndex)
        coverage.hit(.truncatedOwnEntries, if: observations.leaders[end.term] == node.index)
        if recoveredLastIndex[node.index] ?? .zero >= from { recoveredLastIndex[node.index] = from.previous }
    }

    private func recordReceived(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .append(let append): recordReceived(append, message, node)
        case .heartbeat: heartbeat = node.index
        case .appendResponse(let response): recordReceived(response, message, node)
        default: break
        }
    }

    private func recordReceived(_ append: Append, _ message: Message, _ node: NodeGhost) {
        self.append = node.index
        guard message.term >= node.now.term else { return coverage.hit(.appendOfOldTerm) }
        let end = append.previous.index + UInt64(append.entries.count)
        if let last = appends[node.index], last.term == message.term, end < last.end {
            coverage.hit(.appendReordered)
        } else {
            appends[node.index] = (message.term, end)
        }
        let known = node.memory.term(at: append.previous.index)
        coverage.hit(.appendBelowCommit, if: append.previous.index < node.now.commit)
        if append.previous.index > node.memory.lastIndex { return coverage.hit(.appendBeyondLog) }
        guard known == append.previous.term else {
            return coverage.hit(.appendConflictsBefore, if: known != nil)
        }
        guard let first = append.entries.first, let last = append.entries.last else { return }
        if node.memory.term(at: last.index) == last.term {
            coverage.hit(.appendRepeated)
        } else {
            coverage.hit(.appendOverlaps, if: node.memory.term(at: first.index) == first.term)
        }
        coverage.hit(.followerFarBehind, if: append.commit.rawValue > node.now.commit.rawValue + 20)
    }

    private func recordReceived(_ response: AppendResponse, _ message: Message, _ node: NodeGhost) {
        guard message.term == node.now.term else {
            return coverage.hit(.answerOfOldTerm, if: message.term < node.now.term)
        }
        guard node.now.role == .leader else { return coverage.hit(.answerToFormerLeader) }
        if matches[node.index]?.term != message.term { matches[node.index] = (message.term, [:]) }
        let known = matches[node.index]?.by[message.from] ?? .zero
        switch response.outcome {
        case .matched(let index):
            coverage.hit(.matchLate, if: index < known)
            coverage.hit(.matchRepeated, if: index == known)
            if index > known { matches[node.index]?.by[message.from] = index }
        case .rejected: coverage.hit(.rejectionLate, if: response.previous.index <= known)
        }
    }

    private func recordSent(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .appendResponse(let response):
            guard case .rejected(let hint, _) = response.outcome else { return }
            let skipped = response.previous.index.rawValue - min(hint.index, response.previous.index).rawValue
            coverage.hit(.backOffSkips, if: skipped >= 3)
            coverage.hit(.backOffSkipsTerm, if: response.previous.term.rawValue > hint.term.rawValue + 1)
        case .heartbeatResponse(let round):
            // A node answers a heartbeat from a deposed leader with round 0 and its own, later term.
            coverage.hit(.staleLeaderTold, if: round == 0 && node.now.leader != message.to)
        default: break
        }
    }

    private func recordCommit(_ node: NodeGhost) {
        let moved = node.now.commit.rawValue - min(node.before.commit, node.now.commit).rawValue
        coverage.hit(.commitJump, if: moved >= 10)
        coverage.hit(.commitByHeartbeat, if: heartbeat == node.index && append != node.index)
        coverage.hit(
            .commitWithoutOwnDisk, if: node.now.role == .leader && node.now.commit > node.disk.log.lastIndex)
    }

    private func recordNewlyCommitted(
        _ node: NodeGhost, _ from: LogIndex, _ upTo: LogIndex, _ observations: ClusterObservations
    ) {
        let (first, last) = (
            observations.committedLog.term(at: from), observations.committedLog.term(at: upTo)
        )
        if let first, let last, first < last {
            let previous = observations.committedLog.term(at: upTo.previous)
            // Entries of an earlier term are committed together with one of the current term.
            coverage.hit(.oldTermCommitted)
            coverage.hit(.oldTermCommittedByNoop, if: previous != last)
        }
        if let died, died.index <= upTo {
            coverage.hit(
                .uncommittedSurvived, if: observations.committedLog.term(at: died.index) == died.term)
            self.died = nil
        }
    }

    private func recordCrash(_ node: NodeGhost, _ observations: ClusterObservations) {
        appends[node.index] = nil
        guard node.now.role == .leader else { return }
        if node.now.last.index > node.now.commit {
            coverage.hit(.leaderDiedWithUncommitted)
            died = (node.now.last.index, node.now.last.term)
        }
        let isKnownToFollower = observations.nodes.contains {
            $0.index != node.index && $0.isAlive && $0.now.commit >= node.now.commit
        }
        coverage.hit(
            .leaderDiedWithCommitted,
            if: !isKnownToFollower && node.now.commit == observations.committedLog.lastIndex)
    }

    private func recordTurn(_ node: NodeGhost) {
        (heartbeat, append) = (nil, nil)
        coverage.hit(.threePersistsOnTheirWay, if: node.pending.count >= 3)
        coverage.hit(.applyPutOff, if: node.now.applied < node.now.commit)
    }
}
