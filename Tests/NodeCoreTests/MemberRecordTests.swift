import Primitives
import Testing

@testable import Replication

@Suite struct MemberRecordTests {
    private let now = Instant.zero + .seconds(100)
    private let peer = NodeID(2)

    private func record(_ gossip: MemberRecord.Gossip, isFailing: Bool = false, silentFor seconds: Int)
        -> MemberRecord
    {
        MemberRecord(
            id: peer, gossip: gossip, isLinkFailing: isFailing, lastContact: .zero + .seconds(100 - seconds))
    }

    private func isUnreachable(_ record: MemberRecord, isFollower: Bool, leader: NodeID?) -> Bool {
        let observer = MemberObserver(
            isFollower: isFollower, leader: leader, lastCurrent: .zero, electionTimeout: .seconds(1))
        return record.isUnreachable(from: observer, at: now)
    }

    @Test func `a recent response outweighs gossip`() {
        #expect(!isUnreachable(record(.gone, silentFor: 2), isFollower: false, leader: nil))
        #expect(isUnreachable(record(.gone, silentFor: 3), isFollower: false, leader: nil))
        #expect(isUnreachable(record(.unseen, silentFor: 3), isFollower: true, leader: nil))
    }

    @Test func `silence counts only for a replica that contacts all peers`() {
        #expect(isUnreachable(record(.alive, silentFor: 4), isFollower: false, leader: nil))
        #expect(!isUnreachable(record(.alive, silentFor: 4), isFollower: true, leader: nil))
    }

    @Test func `a follower trusts only the link to its leader`() {
        let failing = record(.alive, isFailing: true, silentFor: 0)
        #expect(isUnreachable(failing, isFollower: true, leader: peer))
        #expect(isUnreachable(failing, isFollower: true, leader: nil))
        #expect(!isUnreachable(failing, isFollower: true, leader: NodeID(3)))
    }

    @Test func `a suspect peer gets no replica, but counts for a change of the members`() {
        let suspect = record(.suspect, silentFor: 0)
        #expect(suspect.isDoubtful && !suspect.isMissing && !record(.unseen, silentFor: 0).isDoubtful)
        #expect(record(.alive, isFailing: true, silentFor: 0).isMissing)
    }
}
