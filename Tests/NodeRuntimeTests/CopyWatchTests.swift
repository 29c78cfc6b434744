import Primitives
import Testing

@testable import Consensus
@testable import NodeRuntime

/// Tests the detection of lagging replicas, by the leader and from peers' reports.
@Suite struct CopyWatchTests {
    private let second = NodeID(2)
    private let third = NodeID(3)

    private func peer(_ id: NodeID, has match: UInt64, _ state: PeerView.State = .replicate) -> PeerView {
        PeerView(
            id: id, isLearner: false, match: LogIndex(match), next: LogIndex(match + 1), state: state,
            appendsInFlight: 0, lastContact: .zero)
    }

    @Test func `who keeps a second behind is not behind, who falls back is`() {
        var watch = CopyWatch()
        for tenth in 0..<100 {
            let now = Instant.zero + .milliseconds(100 * tenth)
            let commit = UInt64(10 * tenth + 10)
            // One peer stays a second behind the commit index; the other stops advancing.
            let peers = [
                peer(second, has: commit > 100 ? commit - 100 : 10), peer(third, has: min(commit, 100)),
            ]
            watch.look(at: peers, commit: LogIndex(commit), now: now)
            #expect(!watch.late.contains(second))
            if tenth < 28 || tenth > 31 {
                #expect(watch.late.contains(third) == (tenth > 30), "after \(tenth) tenths")
            }
        }
        let age = watch.age(of: peer(third, has: 100), commit: LogIndex(1000), now: .zero + .seconds(10))
        #expect(age.map { $0 > .seconds(8) && $0 < .seconds(10) } == true)
    }

    @Test func `a new leader takes for behind who lacks something, until that has reached it once`() {
        var watch = CopyWatch()
        watch.look(at: [peer(second, has: 10), peer(third, has: 0)], commit: LogIndex(10), now: .zero)
        #expect(watch.late == [third])
        watch.look(at: [peer(second, has: 10), peer(third, has: 10)], commit: LogIndex(10), now: .zero)
        #expect(watch.late.isEmpty)
        watch.look(at: [peer(third, has: 10, .snapshot)], commit: LogIndex(10), now: .zero)
        #expect(watch.late == [third])
        watch.look(at: [], commit: LogIndex(10), now: .zero)
        #expect(watch.late.isEmpty, "who does not lead does not know")
    }

    @Test func `what is told is heard, beside other things, for a while`() {
        var watch = CopyWatch()
        let shortage = Shortage(kind: .disk, node: "n2", present: 1, bound: 2)
        let query = Array("\(shortage.query)&\(CopyWatch.remark(on: [third, second]))".utf8)
        #expect(Shortage(query: query) == shortage)
        watch.hear(query, from: second, at: .zero)
        #expect(watch.saidToBeLate(at: .zero + .seconds(1)) == [second, third])
        #expect(watch.saidToBeLate(at: .zero + .seconds(3)).isEmpty)
        watch.hear(Array("behind=x,,4294967296000000000000,3".utf8), from: second, at: .zero)
        #expect(watch.saidToBeLate(at: .zero) == [third])
        watch.hear([], from: second, at: .zero)
        #expect(watch.saidToBeLate(at: .zero).isEmpty)
    }
}
