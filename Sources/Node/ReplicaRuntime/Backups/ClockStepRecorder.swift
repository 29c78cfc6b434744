import Consensus
import Platform
import Primitives
import Replication
import Store

/// On a leader, records the steps of the clock in the log, so that a restore can find a time in it.
final class ClockStepRecorder: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    /// The wall clock minus the monotonic clock in the last turn, in milliseconds.
    private var offset: Int64?
    /// The time from the log's last entry to this replica's start, in which a step is not seen.
    private var downtime: ClockStep = ClockStep()
    private var hasCheckedDowntime: Bool = false

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        downtime.index = core.raft.lastIndex.next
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
        // A replica reads the wall clock when it wakes, which may be long after `now`.
        let current: Int64 = wall.milliseconds - (Clock.now() - .zero).milliseconds
        guard let previous = exchange(&offset, with: current), abs(current - previous) > ClockStep.tolerance,
            core.isLeader
        else { return }
        var step: RecordClockStep = RecordClockStep()
        step.from = WallTime(milliseconds: wall.milliseconds - (current - previous))
        step.to = wall
        let correctedStart: WallTime = WallTime(milliseconds: downtime.to.milliseconds + current - previous)
        if current < previous, downtime.from.milliseconds > 0, downtime.from <= correctedStart {
            step.atStart = downtime
            step.atStart?.from = correctedStart
        }
        submitter.submitInternal(.act(AnyAction(step)))
    }
}
