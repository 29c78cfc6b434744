import Consensus
import Primitives
import Store
import Testing

@testable import Replication
@testable import Simulator

/// Deliberately violates the invariants about grace periods.
struct InvariantGraceTests {
    /// Returns a cluster whose first node leads, and the timer of a lease of five seconds.
    private func grant(_ listener: any SimulationEventListener) throws -> (Scene, timer: UInt64) {
        let scene = try Scene(listener)
        try scene.elect(0, term: 1)
        let lease = GrantLease(LeaseSettings(id: "L", timeToLive: 5_000))
        try scene.commit([entry(1, 1), command(2, 1, request: 1, .act(lease))], by: 0)
        return (scene, try #require(scene.observations.store.keyspace.lease("L")).timer)
    }

    private func expire(secondsAfterOutage seconds: Int) throws {
        let (scene, timer) = try grant(OutagesGrantGrace())
        for step in [0, 10] + Array(repeating: 1, count: seconds) {
            scene.observations.time = scene.observations.time + .seconds(step)
            try scene.turn(0) { $0.isReady = true }
        }
        try scene.commit(
            [command(3, 1, request: 2, .coordinate(.timers(.fire(term: Term(1), [timer]))))], by: 0)
    }

    private func changeLeader(extendingBy seconds: Int) throws {
        let (scene, timer) = try grant(LeaderChangesExtendNothing())
        for index: UInt64 in 3...8 {
            scene.observations.time = scene.observations.time + .milliseconds(500)
            try scene.commit([entry(index, 1)], by: 0)
        }
        scene.source.timers = TimerQueue()
        scene.source.timers?.arm(timer, at: .zero + .seconds(5), duration: .seconds(5), now: .zero)
        try scene.elect(1, term: 2)
        scene.source.timers?.postpone(timer, to: .zero + .seconds(5 + seconds))
        try scene.commit([entry(9, 2)], by: 1)
    }

    @Test func `I71: detects a lease that expires in its grace period`() throws {
        try expire(secondsAfterOutage: 5)
        expectViolation("I71") { try expire(secondsAfterOutage: 4) }
    }

    @Test func `I72: detects a lease that a leader change extends`() throws {
        try changeLeader(extendingBy: 0)
        expectViolation("I72") { try changeLeader(extendingBy: 1) }
    }
}
