import Primitives
import Testing

@testable import Admission

@Suite struct AuthReadinessTests {
    private let timeout = Instant.TimeAmount.seconds(5)
    private let restarted = AuthReadiness(publicIndex: LogIndex(7), graceEnd: .zero + .seconds(2))

    private func situation(
        applied: UInt64 = 7, hasLeader: Bool = false, hasLostData: Bool = false, second: Int = 10
    ) -> AuthReadiness.NodeState {
        .init(
            appliedIndex: LogIndex(applied), hasLeader: hasLeader, hasLostData: hasLostData,
            now: .zero + .seconds(second))
    }

    @Test func `a node with users, or with an empty directory, serves no data until it is confirmed`() {
        let empty = AuthReadiness(publicIndex: .zero, graceEnd: .zero)
        for (var readiness, situation) in [(AuthReadiness(), situation()), (empty, situation(applied: 0))] {
            #expect(readiness.decide(isNodeStatus: false, timeout: timeout, situation) == .wait(timeout))
            #expect(readiness.decide(isNodeStatus: false, timeout: nil, situation) == .reject)
            readiness.confirm()
            #expect(readiness.decide(isNodeStatus: false, timeout: timeout, situation) == .serve)
        }
    }

    @Test func `a replica without users serves once the grace period passes with no leader`() {
        let early = situation(second: 1)
        #expect(restarted.decide(isNodeStatus: false, timeout: timeout, early) == .wait(.seconds(1)))
        #expect(restarted.decide(isNodeStatus: false, timeout: nil, early) == .reject)
        #expect(restarted.decide(isNodeStatus: false, timeout: timeout, situation()) == .serve)
    }

    @Test func `a replica without users rejects requests while catching up or after data loss`() {
        for situation in [situation(hasLeader: true), situation(applied: 8), situation(hasLostData: true)] {
            #expect(restarted.decide(isNodeStatus: false, timeout: nil, situation) == .reject)
        }
    }

    @Test func `status requests are never rejected and wait only if a leader is known`() {
        let (readiness, led) = (AuthReadiness(), situation(hasLeader: true))
        #expect(readiness.decide(isNodeStatus: true, timeout: timeout, situation()) == .serve)
        #expect(readiness.decide(isNodeStatus: true, timeout: timeout, led) == .wait(.seconds(1)))
        #expect(readiness.decide(isNodeStatus: true, timeout: nil, led) == .serve)
    }
}
