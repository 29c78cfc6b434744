import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct GraceTests {
    @Test func `a paused leader restarts a lease, and logs that`() {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 10)
        _ = owner.live(.seconds(9))
        owner.now = owner.now + .seconds(30)
        let effects: [ReplicaEffect] = owner.live(.milliseconds(9_999))
        #expect(effects.firings.isEmpty)
        let entries: Int = effects.appended.count {
            (try? Command(decoding: $0))?.operation.action is GrantGrace
        }
        #expect(entries == 1)
        #expect(owner.live(.milliseconds(1)).firings.count == 1)
    }

    @Test func `the grace period of a long lease is five minutes`() throws {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 400)
        _ = owner.live(.seconds(390))
        owner.now = owner.now + .seconds(30)
        _ = owner.live(.zero)
        let timer: UInt64 = try #require(owner.replica.keyspace.lease("a")).timer
        #expect(owner.replica.timers.timeLeft(on: timer, at: owner.now) == .seconds(300))
    }

    @Test func `no lease expires while the batches of a grace period are written`() {
        var owner = ReplicaHarness.alone()
        let count: Int = GrantGrace.batchSize + 10
        owner.turn((0..<count).map { owner.lease(UInt64($0), owner.grantCommand("l\($0)", 5)) })
        owner.settle()
        owner.now = owner.now + .seconds(30)
        #expect(owner.live(.milliseconds(500)).firings.isEmpty)
        #expect(
            owner.replica.keyspace.coordination.timerCount == count && !owner.replica.outages.suspectsOutage)
    }

    @Test
    func `a restarted follower of a running group suspects no outage, but one that elected its leader does`()
    {
        for hasVoted in [false, true] {
            var detector = OutageDetector(Raft.Options(id: NodeID(1)), term: Term(1))
            detector.recordFollowing(in: Term(2), hasVoted: hasVoted, at: .zero, isQuiescent: false)
            #expect(detector.suspectsOutage == hasVoted)
            detector.recordFollowing(
                in: Term(2), hasVoted: hasVoted, at: .zero + .seconds(1), isQuiescent: false)
            #expect(!detector.suspectsOutage)
        }
    }

    @Test(arguments: [(2, false, false), (3, false, true), (9, true, false), (10, true, true)])
    func `only a gap that neither an election nor quiescence explains is an outage`(
        seconds: Int, isQuiescent: Bool, isOutage: Bool
    ) {
        var detector = OutageDetector(Raft.Options(id: NodeID(1)), term: Term(1))
        for time: Instant in [.zero, .zero + .seconds(seconds)] {
            detector.recordFollowing(in: Term(1), hasVoted: true, at: time, isQuiescent: isQuiescent)
        }
        #expect(detector.suspectsOutage == isOutage)
    }
}
