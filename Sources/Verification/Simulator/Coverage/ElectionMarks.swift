import Consensus
import NodeCore
import Primitives
import Replication

extension Mark {
    static let elections: [Mark: String] = [
        .voteDeniedStaleLog: "vote denied: the candidate's log is behind",
        .voteDeniedAlreadyVoted: "vote denied: already voted for another candidate in this term",
        .voteDeniedLeaderKnown: "vote denied: the term already has a leader",
        .voteRepeated: "vote granted again on a duplicate request from the same candidate",
        .voteRequestOfOldTerm: "vote request rejected because its term is stale",
        .voteRequestIgnored:
            "vote request for a later term ignored because of recent leader contact",
        .voteAgainstLivingLeader: "vote granted for a transfer despite recent leader contact",
        .preVoteDeniedLiveLeader: "pre-vote denied: recent leader contact",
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
final class ElectionMarks: FactListener {
    let facts: FactKinds = [.receivedVote, .sentVote, .client, .elected, .died, .turned, .started]
    private let book: MarkBook
    private var lastLeader: (node: Int, life: Int, term: Term)?
    /// The last vote request that each node received, by receiver and candidate.
    private var asked: [Int: [NodeID: (term: Term, last: LogPosition)]] = [:]
    private var ignored: (node: Int, term: Term)?
    /// The term and vote with which each node started.
    private var restartVotes: [Int: (term: Term, vote: NodeID)] = [:]

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) {
        switch fact {
        case .received(let place, let message): received(message, chronicle.nodes[place])
        case .sent(let place, let message): sent(message, chronicle.nodes[place])
        case .client(_, .transition(let transition)): changed(transition)
        case .elected(let place): elected(chronicle.nodes[place], chronicle)
        case .died(let place, _): died(chronicle.nodes[place])
        case .started(let place):
            let node = chronicle.nodes[place]
            asked[place] = nil
            restartVotes[place] = node.now.vote.map { (node.now.term, $0) }
        case .turned(let place):
            let node = chronicle.nodes[place]
            if let open = ignored, open.node == place {
                book.hit(.voteRequestIgnored, if: node.now.term < open.term)
                ignored = nil
            }
            book.hit(.termSkipped, if: node.now.term.rawValue > node.before.term.rawValue + 1)
        default: break
        }
    }

    private func received(_ message: Message, _ node: NodeGhost) {
        switch message.body {
        case .voteRequest(let request):
            asked[node.index, default: [:]][message.from] = (message.term, request.last)
            if !request.isPreVote, !request.isTransfer, message.term > node.now.term {
                ignored = (node.index, message.term)
            }
            let isVoted = node.now.term == message.term && node.now.vote == message.from
            book.hit(.voteRepeated, if: !request.isPreVote && isVoted)
            book.hit(
                .voteAgainstLivingLeader,
                if: request.isTransfer && message.term > node.now.term && node.now.leader != nil)
        case .voteResponse(let response) where response.granted && response.isPreVote:
            book.hit(.preVoteGrantLate, if: node.now.role != .preCandidate)
        default: break
        }
    }

    private func sent(_ message: Message, _ node: NodeGhost) {
        guard case .voteResponse(let response) = message.body else { return }
        let request = asked[node.index]?[message.to]
        if response.isPreVote {
            if response.granted {
                book.hit(.preVoteGrantedByLeaderless, if: node.now.leader == nil)
            } else if let request {
                if request.term <= node.now.term {
                    book.hit(.preVoteDeniedOldTerm)
                } else if !request.last.isAtLeastAsUpToDate(as: node.now.last) {
                    book.hit(.preVoteDeniedStaleLog)
                } else {
                    book.hit(.preVoteDeniedLiveLeader)
                }
            }
        } else if !response.granted, let request {
            if request.term < message.term {
                book.hit(.voteRequestOfOldTerm)
            } else if let vote = node.now.vote, vote != message.to {
                book.hit(.voteDeniedAlreadyVoted)
                if let old = restartVotes[node.index] {
                    book.hit(.termRememberedAfterRestart, if: old.term == message.term && old.vote == vote)
                }
            } else if !request.last.isAtLeastAsUpToDate(as: node.now.last) {
                book.hit(.voteDeniedStaleLog)
            } else {
                book.hit(.voteDeniedLeaderKnown, if: node.now.leader != nil)
            }
        }
    }

    private func changed(_ transition: Transition) {
        switch (transition.reason, transition.from) {
        case (.electionTimeout, _): book.hit(.electionByTimeout)
        case (.leaderDisconnected, _): book.hit(.electionByDisconnect)
        case (.transfer, _): book.hit(.electionByTransfer)
        case (.electionUndecided, .candidate): book.hit(.electionSplit)
        case (.preVoteLost, _): book.hit(.preVoteLost)
        case (.electionLost, _): book.hit(.electionLost)
        case (.quorumLost, _): book.hit(.checkQuorumStepDown)
        case (.laterTerm, .leader): book.hit(.leaderDeposedByTerm)
        case (.laterTerm, .candidate): book.hit(.candidateBeatenByTerm)
        case (.laterTerm, .preCandidate): book.hit(.preCandidateBeatenByTerm)
        case (.leaderFound, .leader): book.hit(.leaderDeposedByLeader)
        case (.leaderFound, .candidate): book.hit(.candidateBeatenByAppend)
        case (.leaderFound, .preCandidate): book.hit(.preCandidateHeardLeader)
        default: break
        }
    }

    private func elected(_ node: NodeGhost, _ chronicle: Chronicle) {
        if let last = lastLeader {
            book.hit(.leaderElectedAgain, if: last.node == node.index && last.life == node.life)
            book.hit(.leaderElectedAfterRestart, if: last.node == node.index && last.life != node.life)
            book.hit(.termsWithoutLeader, if: node.now.term.rawValue > last.term.rawValue + 3)
        }
        lastLeader = (node.index, node.life, node.now.term)
        book.hit(.electedWithUncommitted, if: node.memory.lastIndex > chronicle.ledger.lastIndex.next)
        let votes = chronicle.nodes.count { $0.disk.votes[node.now.term] == node.id }
        book.hit(.electedByBareQuorum, if: votes == Quorum.majority(of: chronicle.nodes.count))
        book.hit(.allVotedForOne, if: votes == chronicle.nodes.count)
        for other in chronicle.nodes where other.isAlive && other.index != node.index {
            guard other.now.role == .leader else { continue }
            book.hit(other.isPaused ? .electedBesidePausedLeader : .electedBesideLeader)
        }
    }

    private func died(_ node: NodeGhost) {
        book.hit(.candidateDied, if: node.now.role == .candidate)
        let isVoting = node.pending.contains { $0.hardState.map { $0.vote != nil } ?? false }
        book.hit(.voteOnItsWayAtDeath, if: isVoting && node.now.term > node.disk.term)
    }
}
