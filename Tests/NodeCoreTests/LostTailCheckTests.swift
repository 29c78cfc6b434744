import Consensus
import Primitives
import Testing

@testable import Replication

@Suite struct LostTailCheckTests {
    private func position(_ index: UInt64) -> LogPosition {
        LogPosition(index: LogIndex(index), term: Term(1))
    }

    /// Answers the due queries of the voters in `logs`, and ends the round if it is complete.
    private func round(
        _ check: inout LostTailCheck, _ logs: [UInt64: UInt64], voters: [UInt64] = [], at second: Int
    )
        -> LogPosition?
    {
        let now = Instant.zero + .seconds(second)
        for (node, number) in check.dueQueries(at: now) {
            var reply = PeerStateReply(voterState: .none)
            reply.logEnd = logs[node.rawValue].map {
                .init(last: position($0), voters: voters.map { NodeID($0) })
            }
            let decoded = PeerStateReply(decoding: reply.encode())
            check.record(reply.logEnd == nil ? nil : decoded, to: number, from: node, at: now)
        }
        return check.finishRound(at: now)
    }

    private func makeCheck() -> LostTailCheck {
        var check = LostTailCheck(localID: NodeID(1))
        check.add(voters: [1, 2, 3].map { NodeID($0) })
        return check
    }

    @Test func `the bound is the longest log of two complete rounds`() {
        var check = makeCheck()
        #expect(round(&check, [2: 7, 3: 4], at: 1) == nil)
        #expect(round(&check, [2: 5, 3: 4], at: 2) == position(7))
        #expect(round(&check, [2: 5, 3: 4], at: 3) == position(5))
    }

    @Test func `a silent voter prevents a bound, even if only a peer knows that it votes`() {
        var check = makeCheck()
        for second in 1...3 { #expect(round(&check, [2: 7], at: second) == nil) }
        #expect(check.pendingVoters == [NodeID(3)])
        for second in 4...7 { #expect(round(&check, [2: 7, 3: 7], voters: [2, 3, 4], at: second) == nil) }
        #expect(check.pendingVoters == [NodeID(4)])
    }
}
