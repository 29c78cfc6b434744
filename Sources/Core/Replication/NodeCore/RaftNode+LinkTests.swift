// Heartbeats are small, and use only the leader's own connections. They keep a leader in office that accepts
// no connections, or whose large packets are lost. So a failed request between a leader and a follower is
// followed by a padded one, and a leader that fails this test with most of its voters hands over.
import Consensus
package import Primitives
import Store

/// The test of the link to one peer. It exists while the link is in doubt.
struct LinkTest: Sendable {
    /// More than the largest packet, and enough to keep the request off the heartbeats' channel.
    static let paddingBytes: Int = 33 << 10
    /// With fewer failures, the peer may just have stopped.
    static let maxFailures: Int = 3
    static let interval: Instant.TimeAmount = .seconds(1)
    static let maxDoublings: Int = 4
    /// An injected fault can drop a request without a report.
    static let timeout: Instant.TimeAmount = .seconds(60)
    static let reportInterval: Instant.TimeAmount = .milliseconds(250)
    /// A report is valid for this many reviews, so it does not age while the group is quiescent.
    static let reportLifetime: Int = 12

    /// Whether this node has yet to get a padded request through.
    var isPending: Bool = false
    var batch: UInt64?
    var sentAt: Instant?
    /// The consecutive failures while the peer was in contact.
    var failures: Int = 0
    var nextReport: Instant = .zero
    /// The peer's failures in the other direction.
    var report: (failures: Int, reviewsLeft: Int)?

    var worstFailures: Int { max(failures, report?.failures ?? 0) }

    func isDue(at now: Instant) -> Bool {
        guard isPending, let sentAt else { return isPending }
        let doublings: Int = min(max(0, failures - Self.maxFailures), Self.maxDoublings)
        return now - sentAt >= (batch == nil ? Self.interval * (1 << doublings) : Self.timeout)
    }
}

/// The tests of all links, and the leader's attempts to hand over.
struct LinkTests: Sendable {
    static let surveyInterval: Instant.TimeAmount = .seconds(10)
    static let transferInterval: Instant.TimeAmount = .seconds(3)
    /// It doubles with each hand-over, so that leadership settles if all links are bad.
    static let cooldown: Instant.TimeAmount = .seconds(30)

    var byPeer: [NodeID: LinkTest] = [:]
    var nextReview: Instant = .zero
    var nextSurvey: Instant = .zero
    var nextTransfer: Instant = .zero
    /// The last term in which this node tried to hand over, and the number of such terms in a row.
    var handOver: (term: Term, count: Int, cooldownEnd: Instant)?
}

extension RaftNode {
    /// The peers that are in contact, but that this node's requests, or its large ones, do not reach.
    package var unreachedPeers: [NodeID] {
        linkTests.byPeer.filter { $0.value.failures >= LinkTest.maxFailures }.keys.sorted()
    }

    /// The last term in which this node gave up leadership because its followers could not use it.
    package var unusableTerm: UInt64? { linkTests.handOver?.term.rawValue }

    /// Whether the link to a peer has failed its test in either direction.
    package func isImpaired(_ peer: NodeID) -> Bool {
        linkTests.byPeer[peer]?.worstFailures ?? 0 >= LinkTest.maxFailures
    }

    /// Has the link tested, if one of its ends leads and the other depends on it.
    mutating func doubtLink(to peer: NodeID) {
        guard replica.keyspace.agreedLevel >= .liveChannels,
            replica.raft.role == .leader
                ? replica.raft.configuration.isVoter(peer) : peer == replica.raft.leader
        else { return }
        linkTests.byPeer[peer, default: LinkTest()].isPending = true
    }

    /// Returns false if the request was not a test.
    mutating func finishLinkTest(of peer: NodeID, _ batch: UInt64, hasPassed: Bool, _ now: Instant) -> Bool {
        guard var test = linkTests.byPeer[peer], test.batch == batch else { return false }
        test.batch = nil
        if hasPassed {
            (test.isPending, test.failures) = (false, 0)
        } else if isInContact(peer, now) {
            test.failures += 1
        }
        linkTests.byPeer[peer] = test
        return true
    }

    /// Adds this node's failures to the response to its leader's request, which is the way that still works.
    mutating func reportLinkFailures(to peer: NodeID, _ now: Instant, _ wall: WallTime) {
        guard peer == replica.raft.leader, let test = linkTests.byPeer[peer], test.failures > 0,
            test.nextReport <= now
        else { return }
        linkTests.byPeer[peer]?.nextReport = now + LinkTest.reportInterval
        send(.linkFailures(UInt8(clamping: test.failures)), to: peer, at: now, wall: wall)
    }

    mutating func receiveLinkFailures(_ count: UInt8, from peer: NodeID) {
        linkTests.byPeer[peer, default: LinkTest()].report = (Int(count), LinkTest.reportLifetime)
    }

    /// Needs no deadline, because heartbeats wake both ends of the link.
    mutating func reviewLinkTests(_ now: Instant) {
        guard linkTests.nextReview <= now, !replica.raft.isQuiescent, !isRemoved else { return }
        linkTests.nextReview = now + LinkTest.reportInterval
        if replica.raft.role == .leader { reviewLeadership(now) }
        for (peer, var test) in linkTests.byPeer.sorted(by: { $0.key < $1.key }) {
            test.report = test.report.flatMap { $0.reviewsLeft > 0 ? ($0.failures, $0.reviewsLeft - 1) : nil }
            guard let index = linkIndex(peer), test.isPending || test.report != nil else {
                linkTests.byPeer[peer] = nil
                continue
            }
            if test.isDue(at: now), isInContact(peer, now) || test.failures >= LinkTest.maxFailures {
                test.batch = postAhead([.padding(LinkTest.paddingBytes)], link: index)
                test.sentAt = now
            }
            linkTests.byPeer[peer] = test
        }
    }

    private mutating func isInContact(_ peer: NodeID, _ now: Instant) -> Bool {
        guard let index = linkIndex(peer), let contact = links[index].lastContact else { return false }
        return now - contact < replica.raft.options.electionTimeout.upperBound
    }

    private mutating func reviewLeadership(_ now: Instant) {
        let failing: [NodeID] = linkTests.byPeer.filter { $0.value.worstFailures > 0 }.map(\.key)
        guard failing.contains(where: { isInContact($0, now) }) else { return }
        let voters: [NodeID] = replica.raft.configuration.voters
        // A voter without clients would not notice. It answers the leader's test with one of its own.
        if linkTests.nextSurvey <= now {
            linkTests.nextSurvey = now + LinkTests.surveyInterval
            for voter in voters where voter != localID { doubtLink(to: voter) }
        }
        let impaired: Int = voters.count { isImpaired($0) }
        let term: Term = replica.raft.term
        let last: (term: Term, count: Int, cooldownEnd: Instant) = linkTests.handOver ?? (.zero, 0, .zero)
        guard impaired * 2 >= voters.count, linkTests.nextTransfer <= now,
            last.term == term || last.cooldownEnd <= now, replica.handOver(at: now, into: &replicaEffects)
        else { return }
        linkTests.nextTransfer = now + LinkTests.transferInterval
        let isRepeated: Bool = now - last.cooldownEnd < LinkTests.cooldown
        let count: Int = last.term == term ? last.count : isRepeated ? last.count + 1 : 1
        let cooldown: Instant.TimeAmount = LinkTests.cooldown * (1 << min(count - 1, LinkTest.maxDoublings))
        linkTests.handOver = (term, count, now + cooldown)
        // The next leader must learn not to pass leadership back.
        for voter in voters where voter != localID { doubtLink(to: voter) }
    }
}
