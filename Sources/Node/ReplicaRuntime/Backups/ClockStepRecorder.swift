import NodeCore
import Platform
import Primitives
import Store

/// On a leader, records the steps of the clock in the log, so that a restore can find a time in it.
final class ClockStepRecorder: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    /// The wall clock minus the monotonic clock in the last turn, in milliseconds.
    private var offset: Int64?

    init(services: RequestServices) {
        environment = services.environment
        core = services.core
        submitter = services.submitter
    }

    /// The step must precede the writes of its turn.
    func register(with scheduler: TurnScheduler) { scheduler.on(.wake) { [self] in check() } }

    private func check() {
        // A replica reads the wall clock when it wakes, which may be long after `now`.
        let current: Int64 = wall.milliseconds - (Clock.now() - .zero).milliseconds
        guard let previous = exchange(&offset, with: current), abs(current - previous) > ClockStep.tolerance,
            core.isLeader, core.keyspace.agreedLevel >= .clockSteps
        else { return }
        var step: RecordClockStep = RecordClockStep()
        step.from = WallTime(milliseconds: wall.milliseconds - (current - previous))
        step.to = wall
        submitter.submitInternal(.act(AnyAction(step)))
    }
}
