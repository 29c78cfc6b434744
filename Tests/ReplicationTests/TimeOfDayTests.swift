import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Tests wall-clock timers while clocks are set and nodes are down.
struct TimeOfDayTests {
    private static let hours: Int64 = 7_200_000

    /// Adds a task that starts at this wall-clock time, in milliseconds.
    private func add(_ owner: inout ReplicaHarness, at time: Int64, token: UInt64 = 1) {
        var task = NewTask(kind: "noon")
        task.start = .at(WallTime(milliseconds: time))
        owner.turn(
            .write(
                Write(
                    token: token, requestID: ReplicaHarness.request(token), operation: .act(AddTask(task)),
                    deadline: owner.now + .seconds(10))))
        owner.settle()
    }

    /// Advances both clocks in steps of 100 ms.
    private func live(_ owner: inout ReplicaHarness, milliseconds: Int) {
        for _ in 0..<milliseconds / 100 {
            owner.wall = WallTime(milliseconds: owner.wall.milliseconds + 100)
            _ = owner.live(.milliseconds(100))
        }
    }

    private func states(_ owner: ReplicaHarness) -> [TaskState] {
        owner.replica.keyspace.tasks(limit: 9).tasks.map(\.state)
    }

    @Test func `a task becomes ready at its wall-clock time despite cluster downtime`() {
        var owner = ReplicaHarness.alone()
        add(&owner, at: owner.wall.milliseconds + 18_000)
        live(&owner, milliseconds: 2_000)
        // The node was down for 12 s, which its timers did not measure.
        owner.wall = WallTime(milliseconds: owner.wall.milliseconds + 12_000)
        owner.replica.restartTimers(at: owner.now)
        live(&owner, milliseconds: 3_800)
        #expect(states(owner) == [.waiting])
        live(&owner, milliseconds: 300)
        #expect(states(owner) == [.ready])
    }

    @Test func `a schedule fires at its wall-clock time despite cluster downtime`() throws {
        var owner = ReplicaHarness.alone()
        // 16 s before a minute.
        owner.wall = WallTime(milliseconds: 1_800_000_044_000)
        let plan = SchedulePlan(try Cron("* * * * *"), NewTask(kind: "tick"))
        owner.turn(
            .write(
                Write(
                    token: 1, requestID: ReplicaHarness.request(1),
                    operation: .act(PutSchedule("each", plan)), deadline: owner.now + .seconds(9))
            ))
        owner.settle()
        owner.wall = WallTime(milliseconds: owner.wall.milliseconds + 12_000)
        owner.replica.restartTimers(at: owner.now)
        live(&owner, milliseconds: 3_800)
        #expect(states(owner).isEmpty)
        live(&owner, milliseconds: 300)
        #expect(states(owner) == [.ready])
    }

    @Test func `correcting the wall clock moves log time back before the next write`() throws {
        var owner = ReplicaHarness.alone()
        let start = owner.wall.milliseconds
        owner.wall = WallTime(milliseconds: start + Self.hours)
        owner.turn(owner.put(7))
        owner.settle()
        #expect(owner.replica.keyspace.lastTime.milliseconds == start + Self.hours)
        owner.wall = WallTime(milliseconds: start + 1_000)
        add(&owner, at: start + 600_000)
        #expect(states(owner) == [.waiting])
        #expect(owner.replica.keyspace.lastTime.milliseconds == start + 1_000)
        #expect(owner.replica.keyspace.time(of: Revision(2))?.milliseconds == start + 1_000)
    }

    @Test func `log time follows a large backward clock jump after a delay, an impossible one never`() {
        var owner = ReplicaHarness.alone()
        owner.turn(owner.put(7))
        owner.settle()
        let time = owner.wall.milliseconds
        owner.wall = WallTime(milliseconds: time - 30 * 3_600_000)
        live(&owner, milliseconds: 59_000)
        owner.turn(owner.put(8))
        owner.settle()
        #expect(owner.replica.keyspace.lastTime.milliseconds == time)
        live(&owner, milliseconds: 2_000)
        owner.turn(owner.put(9))
        owner.settle()
        #expect(owner.replica.keyspace.lastTime == owner.wall)
        let right = owner.wall
        owner.wall = WallTime(milliseconds: 946_684_800_000)
        live(&owner, milliseconds: 70_000)
        owner.turn(owner.put(10))
        owner.settle()
        #expect(owner.replica.keyspace.lastTime == right)
    }

    @Test func `a task added while the clock was ahead still waits for its start time`() {
        var owner = ReplicaHarness.alone()
        let start = owner.wall.milliseconds
        owner.wall = WallTime(milliseconds: start + Self.hours)
        add(&owner, at: start + Self.hours + 5_000)
        owner.wall = WallTime(milliseconds: start)
        live(&owner, milliseconds: 60_000)
        #expect(states(owner) == [.waiting])
        owner.wall = WallTime(milliseconds: start + Self.hours + 5_000)
        live(&owner, milliseconds: 1_000)
        #expect(states(owner) == [.ready])
    }
}
