import Consensus
import Platform
import Primitives
import Replication
import Store

/// Notices the steps of the wall clock.
struct ClockOffset {
    /// The wall clock minus the monotonic clock at the last call, in milliseconds.
    private var last: Int64?

    /// Returns by how many milliseconds the clock has stepped since the last call; nil if it has not.
    mutating func step(at wall: WallTime) -> Int64? {
        // A replica reads the wall clock when it wakes, which may be long after `now`.
        let current: Int64 = wall.milliseconds - (Clock.now() - .zero).milliseconds
        guard let previous = exchange(&last, with: current), abs(current - previous) > ClockStep.tolerance
        else { return nil }
        return current - previous
    }
}

/// On a leader, records the steps of the clock in the log, so that a restore can find a time in it.
final class ClockStepRecorder: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private var offset: ClockOffset = ClockOffset()
    /// The time from the log's last entry to this replica's start, in which a step is not seen.
    private var downtime: ClockStep = ClockStep()
    private var hasCheckedDowntime: Bool = false

    init(core: ReplicaCore, lastIndex: LogIndex, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        downtime.index = lastIndex.next
        downtime.from = core.keyspace.lastTime
        downtime.to = wall
    }

    /// A clock that was set back may have been corrected during the downtime, so no time in it is reliable.
    private func checkDowntime() {
        hasCheckedDowntime = true
        let steps: [ClockStep] = core.keyspace.clockSteps
        guard core.isLeader, let last = steps.last, last.index < downtime.index, downtime.from < last.from,
            last.from < downtime.to, steps.dropLast().last.map(last.undoes) != true
        else { return }
        var step: RecordClockStep = RecordClockStep()
        step.from = WallTime(milliseconds: downtime.from.milliseconds + 1)
        step.to = downtime.to
        submitter.submitInternal(.act(AnyAction(step)))
    }

    func check() {
        if !hasCheckedDowntime, core.currentAsOf != nil { checkDowntime() }
        guard let change = offset.step(at: wall), core.isLeader else { return }
        var step: RecordClockStep = RecordClockStep()
        step.from = WallTime(milliseconds: wall.milliseconds - change)
        step.to = wall
        let correctedStart: WallTime = WallTime(milliseconds: downtime.to.milliseconds + change)
        if change < 0, downtime.from.milliseconds > 0, downtime.from <= correctedStart {
            step.atStart = downtime
            step.atStart?.from = correctedStart
        }
        submitter.submitInternal(.act(AnyAction(step)))
    }
}
