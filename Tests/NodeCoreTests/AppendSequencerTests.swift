import Consensus
import Primitives
import Testing

@testable import Replication

@Suite struct AppendSequencerTests {
    private func append(to peer: UInt64) -> Message {
        Message(
            from: NodeID(1), to: NodeID(peer), term: Term(1),
            body: .append(Append(previous: .origin, entries: [], commit: .zero)))
    }

    @Test func `a peer's appends wait for all of its reads, up to a limit`() {
        var sequencer = AppendSequencer()
        sequencer.beginRead(for: NodeID(2))
        sequencer.beginRead(for: NodeID(2))
        let held = (0..<100).count { _ in sequencer.hold(append(to: 2)) }
        let holdsOther = sequencer.hold(append(to: 3))
        let released = (0..<2).map { _ in sequencer.endRead(for: NodeID(2)).count }
        #expect(held == AppendSequencer.maxHeld && !holdsOther && released == [0, held] && sequencer.isIdle)
    }
}
