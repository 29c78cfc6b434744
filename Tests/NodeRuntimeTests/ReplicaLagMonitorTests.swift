import Primitives
import Testing

@testable import Consensus
@testable import NodeServices
@testable import ReplicaRuntime

/// Tests the detection of lagging replicas, by the leader and from peers' reports.
@Suite struct ReplicaLagMonitorTests {
    private let second = NodeID(2)
    private let third = NodeID(3)

    private func peer(_ id: NodeID, has match: UInt64, _ state: PeerView.State = .replicate) -> PeerView {
        PeerView(
            id: id, isLearner: false, match: LogIndex(match), next: LogIndex(match + 1), state: state,
            appendsInFlight: 0, lastContact: .zero)
    }

    @Test func `a follower steadily one second behind is not lagging, but a stalled one is`() {
        var watch = ReplicaLagMonitor()
        for tenth in 0..<100 {
            let now = Instant.zero + .milliseconds(100 * tenth)
            let commit = UInt64(10 * tenth + 10)
            // One peer stays a second behind the commit index; the other stops advancing.
            let peers = [
                peer(second, has: commit > 100 ? commit - 100 : 10), peer(third, has: min(commit, 100)),
            ]
            watch.update(at: peers, commit: LogIndex(commit), now: now)
            #expect(!watch.lagging.contains(second))
            if tenth < 28 || tenth > 31 {
                #expect(watch.lagging.contains(third) == (tenth > 30), "after \(tenth) tenths")
            }
        }
        let age = watch.age(of: peer(third, has: 100), commit: LogIndex(1000), now: .zero + .seconds(10))
        #expect(age.map { $0 > .seconds(8) && $0 < .seconds(10) } == true)
    }

    @Test func `a new leader treats a follower as lagging until it has caught up once`() {
        var watch = ReplicaLagMonitor()
        watch.update(at: [peer(second, has: 10), peer(third, has: 0)], commit: LogIndex(10), now: .zero)
        #expect(watch.lagging == [third])
        watch.update(at: [peer(second, has: 10), peer(third, has: 10)], commit: LogIndex(10), now: .zero)
        #expect(watch.lagging.isEmpty)
        watch.update(at: [peer(third, has: 10, .snapshot)], commit: LogIndex(10), now: .zero)
        #expect(watch.lagging == [third])
        watch.update(at: [], commit: LogIndex(10), now: .zero)
        #expect(watch.lagging.isEmpty, "who does not lead does not know")
    }

    @Test func `a lag report is parsed alongside other peer status and later expires`() throws {
        var behind = ReportedNodes(parameter: "behind")
        let pressure = ResourcePressure(kind: .disk, node: "n2", current: 1, threshold: 2)
        let list = try #require(behind.query(for: [third, second]))
        let query = Array("\(pressure.query)&stalled=9&\(list)".utf8)
        #expect(ResourcePressure(query: query) == pressure)
        behind.record(query, from: second, at: .zero)
        #expect(behind.all(at: .zero + .seconds(1)) == [second, third])
        #expect(behind.selfReported(at: .zero + .seconds(1)) == [second])
        #expect(behind.all(at: .zero + .seconds(3)).isEmpty)
        behind.record(Array("behind=x,,4294967296000000000000,3".utf8), from: second, at: .zero)
        #expect(behind.all(at: .zero) == [third] && behind.selfReported(at: .zero).isEmpty)
        behind.record([], from: second, at: .zero)
        #expect(behind.all(at: .zero).isEmpty)
    }
}
