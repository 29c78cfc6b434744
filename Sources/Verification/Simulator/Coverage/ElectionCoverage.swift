import Consensus
import Primitives
import Replication

extension CoverageMark {
    static let elections: [CoverageMark: String] = [
        .voteDeniedStaleLog: "vote denied: the candidate's log is behind",
        .voteDeniedAlreadyVoted: "vote denied: already voted for another candidate in this term",
        .voteDeniedLeaderKnown: "vote denied: the term already has a leader",
        .voteRepeated: "vote granted again on a duplicate request from the same candidate",
        .voteRequestOfOldTerm: "vote request rejected because its term is stale",
        .voteRequestIgnored:
            "vote request for a later term ignored because of recent leader contact",
        .voteAgainstLivingLeader:
            "vote granted for a leadership transfer, although the voter had recently heard from the leader",
        .preVoteDeniedLiveLeader: "pre-vote denied: the voter recently heard from a leader",
        .preVoteDeniedStaleLog: "pre-vote denied: the candidate's log is behind",
        .preVoteDeniedOldTerm: "pre-vote denied: the proposed term is stale",
        .preVoteGrantedByLeaderless: "pre-vote granted by a node without a leader",
        .preVoteGrantLate: "pre-vote grant arrived too late",
        .preVoteLost: "pre-candidate lost its pre-vote",
        .preCandidateHeardLeader: "pre-candidate heard from its leader again, without a term change",
        .preCandidateBeatenByTerm: "pre-candidate saw a later term",
        .electionSplit: "candidate timed out without a majority",
        .electionLost: "candidate rejected by a majority",
        .candidateBeatenByAppend: "candidate heard from the leader of its own term",
        .candidateBeatenByTerm: "candidate saw a later term",
        .candidateDied: "candidate crashed during its election",
        .voteOnItsWayAtDeath: "node crashed before its vote was durable",
        .checkQuorumStepDown: "leader stepped down because it lost contact with a quorum",
        .leaderDeposedByTerm: "leader stepped down because of a later term",
        .leaderDeposedByLeader: "leader heard from the leader of a later term",
        .electionByTimeout: "pre-vote started by an election timeout",
        .electionByDisconnect: "pre-vote started because the leader's connections closed",
        .electionByTransfer: "election started by a leadership transfer",
        .leaderElectedAgain: "leader re-elected in a later term without a restart",
        .leaderElectedAfterRestart: "former leader re-elected after a restart",
        .electedWithUncommitted: "leader elected with uncommitted entries in its log",
        .electedByBareQuorum: "leader elected by exactly a majority",
        .electedBesideLeader: "leader elected while a former leader has not stepped down",
        .electedBesidePausedLeader: "leader elected while a former leader is paused",
        .termsWithoutLeader: "three or more terms without a leader",
        .termSkipped: "node saw a term more than one ahead of its own",
        .allVotedForOne: "leader elected by all voters",
        .termRememberedAfterRestart: "vote denied because of a vote cast before a restart",
    ]
}

/// Counts coverage marks for elections.
final class ElectionCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .receivedVote, .sentVote, .client, .elected, .died, .turnEnded, .started,
    ]
    private let coverage: CoverageCounts
    private var lastLeader: (node: Int, life: Int, term: Term)?
    /// The last vote request that each node received, by receiver and candidate.
    private var lastVoteRequests: [Int: [NodeID: (term: Term, last: LogPosition)]] = [:]
    private var ignored: (node: Int, term: Term)?
    /// The term and vote with which each node started.
    private var restartVotes: [Int: (term: Term, vote: NodeID)] = [:]

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) {
        switch event {
        case .received(let nodeIndex, let message): recordReceived(message, observations.nodes[nodeIndex])
        case .sent(let nodeIndex, let message): recordSent(message, observations.nodes[nodeIndex])
        case .client(_, .transition(let transition)): recordTransition(transition)
        case .elected(let nodeIndex): recordElection(observations.nodes[nodeIndex], observations)
        case .died(let nodeIndex, _): recordCrash(observations.nodes[nodeIndex])
        case .started(let nodeIndex):
            let node = observations.nodes[nodeIndex]
            lastVoteRequests[nodeIndex] = nil
            restartVotes[nodeIndex] = node.now.vote.map { (node.now.term, $0) }
        case .turnEnded(let nodeIndex):
            let node = observations.nodes[nodeIndex]
            if let open = ignored, open.node == nodeIndex {
                coverage.hit(.voteRequestIgnored, if: node.now.term < open.term)
                ignored = nil
            }
            coverage.hit(.termSkipped, if: node.now.term.rawValue > node.before.term.rawValue + 1)
        default: break
        }
    }

    private func recordReceived(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .voteRequest(let request):
            lastVoteRequests[node.index, default: [:]][message.from] = (message.term, request.last)
            if !request.isPreVote, !request.isTransfer, message.term > node.now.term {
                ignored = (node.index, message.term)
            }
            let isVoted = node.now.term == message.term && node.now.vote == message.from
            coverage.hit(.voteRepeated, if: !request.isPreVote && isVoted)
            coverage.hit(
                .voteAgainstLivingLeader,
                if: request.isTransfer && message.term > node.now.term && node.now.leader != nil)
        case .voteResponse(let response) where response.granted && response.isPreVote:
            coverage.hit(.preVoteGrantLate, if: node.now.role != .preCandidate)
        default: break
        }
    }

    private func recordSent(_ message: Message, _ node: NodeGhost) {
        guard case .voteResponse(let response) = message.body else { return }
        let request = lastVoteRequests[node.index]?[message.to]
        if response.isPreVote {
            if response.granted {
                coverage.hit(.preVoteGrantedByLeaderless, if: node.now.leader == nil)
            } else if let request {
                if request.term <= node.now.term {
                    coverage.hit(.preVoteDeniedOldTerm)
                } else if !request.last.isAtLeastAsUpToDate(as: node.now.last) {
                    coverage.hit(.preVoteDeniedStaleLog)
                } else {
                    coverage.hit(.preVoteDeniedLiveLeader)
                }
            }
        } else if !response.granted, let request {
            if request.term < message.term {
                coverage.hit(.voteRequestOfOldTerm)
            } else if let vote = node.now.vote, vote != message.to {
                coverage.hit(.voteDeniedAlreadyVoted)
                if let old = restartVotes[node.index] {
                    coverage.hit(
                        .termRememberedAfterRestart, if: old.term == message.term && old.vote == vote)
                }
            } else if !request.last.isAtLeastAsUpToDate(as: node.now.last) {
                coverage.hit(.voteDeniedStaleLog)
            } else {
                coverage.hit(.voteDeniedLeaderKnown, if: node.now.leader != nil)
            }
        }
    }

    private func recordTransition(_ transition: Transition) {
        switch (transition.reason, transition.from) {
        case (.electionTimeout, _): coverage.hit(.electionByTimeout)
        case (.leaderDisconnected, _): coverage.hit(.electionByDisconnect)
        case (.transfer, _): coverage.hit(.electionByTransfer)
        case (.electionUndecided, .candidate): coverage.hit(.electionSplit)
        case (.preVoteLost, _): coverage.hit(.preVoteLost)
        case (.electionLost, _): coverage.hit(.electionLost)
        case (.quorumLost, _): coverage.hit(.checkQuorumStepDown)
        case (.laterTerm, .leader): coverage.hit(.leaderDeposedByTerm)
        case (.laterTerm, .candidate): coverage.hit(.candidateBeatenByTerm)
        case (.laterTerm, .preCandidate): coverage.hit(.preCandidateBeatenByTerm)
        case (.leaderFound, .leader): coverage.hit(.leaderDeposedByLeader)
        case (.leaderFound, .candidate): coverage.hit(.candidateBeatenByAppend)
        case (.leaderFound, .preCandidate): coverage.hit(.preCandidateHeardLeader)
        default: break
        }
    }

    private func recordElection(_ node: NodeGhost, _ observations: ClusterObservations) {
        if let last = lastLeader {
            coverage.hit(.leaderElectedAgain, if: last.node == node.index && last.life == node.incarnation)
            coverage.hit(
                .leaderElectedAfterRestart, if: last.node == node.index && last.life != node.incarnation)
            coverage.hit(.termsWithoutLeader, if: node.now.term.rawValue > last.term.rawValue + 3)
        }
        lastLeader = (node.index, node.incarnation, node.now.term)
        coverage.hit(
            .electedWithUncommitted, if: node.memory.lastIndex > observations.committedLog.lastIndex.next)
        let votes = observations.nodes.count { $0.disk.votes[node.now.term] == node.id }
        coverage.hit(.electedByBareQuorum, if: votes == Quorum.majority(of: observations.nodes.count))
        coverage.hit(.allVotedForOne, if: votes == observations.nodes.count)
        for other in observations.nodes where other.isAlive && other.index != node.index {
            guard other.now.role == .leader else { continue }
            coverage.hit(other.isPaused ? .electedBesidePausedLeader : .electedBesideLeader)
        }
    }

    private func recordCrash(_ node: NodeGhost) {
        coverage.hit(.candidateDied, if: node.now.role == .candidate)
        let isVoting = node.pending.contains { $0.hardState.map { $0.vote != nil } ?? false }
        coverage.hit(.voteOnItsWayAtDeath, if: isVoting && node.now.term > node.disk.term)
    }
}
