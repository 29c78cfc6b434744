import Consensus
import Primitives
import Testing

/// Tests a node whose last write is incomplete, and one whose committed entries a leader lacks.
@Suite struct DamageTests {
    private func append(after previous: LogPosition, _ terms: [UInt64], commit: UInt64 = 0) -> Message.Body {
        let entries = terms.enumerated().map {
            Entry(index: previous.index + UInt64($0 + 1), term: Term($1), kind: .noop, payload: [])
        }
        return .append(Append(previous: previous, entries: entries, commit: LogIndex(commit)))
    }

    @Test func `a node with a lost tail elects only a log that has it`() {
        var solo = Solo(2, term: 1, log: [1], lostTail: position(3, 1))
        #expect(solo.raft.deadline == .never, "it does not campaign")
        #expect(
            sent(solo.receive(3, 2, voteRequest(position(2, 1), isPreVote: true))) == [
                vote(false, isPreVote: true)
            ])
        #expect(
            sent(solo.receive(1, 2, voteRequest(position(3, 1), isPreVote: true))) == [
                vote(true, isPreVote: true)
            ])
    }

    @Test func `a lost tail is given up only as far as no voter has it`() {
        var solo = Solo(2, term: 1, log: [1], lostTail: position(3, 1))
        solo.turn(.peerLogsEnd(position(9, 1)))
        #expect(solo.raft.lostTail == position(3, 1))
        solo.turn(.peerLogsEnd(position(2, 1)))
        #expect(solo.raft.lostTail == position(2, 1) && solo.raft.deadline == .never)
        solo.turn(.peerLogsEnd(position(1, 1)))
        #expect(solo.raft.deadline != .never)
    }

    @Test func `a node with a lost tail commits nothing on its earlier acknowledgements`() {
        // The lost write had replaced entry 2.
        var solo = Solo(2, term: 2, log: [1, 1], commit: 1, lostTail: position(2, 2))
        let replies = sent(solo.receive(1, 2, .heartbeat(Heartbeat(commit: LogIndex(2), round: 1))))
        let withdrawal = AppendResponse(
            previous: position(1, 1), outcome: .rejected(hint: position(1, 1), last: AppendResponse.stateLost)
        )
        #expect(solo.raft.commit == LogIndex(1) && replies.first == .appendResponse(withdrawal))
        _ = solo.receive(1, 2, append(after: position(1, 1), [2], commit: 2))
        #expect(solo.raft.lostTail == nil && solo.raft.commit == LogIndex(2))
        #expect(solo.raft.lastPosition == position(2, 2))
    }

    @Test func `a leader without a committed entry is reported, and gets no acknowledgement`() {
        let snapshot = SnapshotReference(
            position: position(5, 2), configuration: Configuration(voters: [NodeID(1)]))
        let messages: [Message.Body] = [
            append(after: position(1, 1), [2]), append(after: position(4, 1), [2]),
            append(after: position(5, 2), []), .installSnapshot(snapshot),
            .readIndexResponse(token: 1, index: LogIndex(5)),
        ]
        for message in messages {
            var solo = Solo(2, term: 2, log: [1, 1], commit: 5, base: position(3, 1))
            let effects = solo.receive(1, 2, message)
            #expect(solo.raft.contradictedAt != nil, "\(message)")
            #expect(
                sent(effects).isEmpty && held(effects).isEmpty && solo.raft.lastPosition == position(5, 1))
            #expect(sent(solo.receive(1, 2, .heartbeat(Heartbeat(commit: .zero, round: 1)))).isEmpty)
        }
    }

    @Test func `a second leader of a term is a contradiction`() {
        func term(with payload: [UInt8]) -> Message.Body {
            let entries = [
                Entry(index: LogIndex(2), term: Term(2), kind: .noop, payload: []),
                Entry(index: LogIndex(3), term: Term(2), kind: .command, payload: payload),
            ]
            return .append(Append(previous: position(1, 1), entries: entries, commit: LogIndex(3)))
        }
        var solo = Solo(2, term: 2, log: [1], commit: 1)
        for _ in 1...2 { _ = solo.receive(1, 2, term(with: [1])) }
        #expect(solo.raft.contradictedAt == nil)
        _ = solo.receive(3, 2, term(with: [2]))
        #expect(solo.raft.contradictedAt == LogIndex(3))
    }

    @Test func `a late append of committed entries is no contradiction`() {
        var solo = Solo(2, term: 2, log: [1, 2], commit: 5, base: position(3, 1))
        for message in [append(after: position(1, 1), [1]), append(after: position(3, 1), [1, 2, 2])] {
            #expect(!sent(solo.receive(1, 2, message)).isEmpty && solo.raft.contradictedAt == nil)
        }
    }
}
