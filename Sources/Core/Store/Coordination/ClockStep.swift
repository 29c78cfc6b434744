package import Primitives

/// A jump of the cluster's clock. Between two steps, the log is sorted by time.
package struct ClockStep: FieldCodable, Hashable {
    /// Smaller jumps, in milliseconds, count as skew between the nodes' clocks.
    package static let tolerance: Int64 = 3_000
    /// The number of steps that are kept. Changing it would make replicas diverge.
    package static let maxCount: Int = 64

    /// The first log entry after the step.
    package var index: LogIndex = .zero
    package var from: WallTime = WallTime(milliseconds: 0)
    package var to: WallTime = WallTime(milliseconds: 0)
    /// The state's time at the step, which is set back separately.
    fileprivate var stateTime: WallTime = WallTime(milliseconds: 0)
    /// Whether no node has seen the step, because it happened during a restart.
    fileprivate var isInferred: Bool = false
    package init() {}

    package var milliseconds: Int64 { to.milliseconds - from.milliseconds }

    package func undoes(_ other: ClockStep) -> Bool {
        abs(milliseconds + other.milliseconds) <= Self.tolerance
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&index)
        try f.hidden(&from)
        try f.hidden(&to)
        try f.hidden(&stateTime)
        try f.hidden(&isInferred)
    }
}

/// Records a step that the leader has seen. The log alone can't tell a step from an idle period.
package struct RecordClockStep: Action {
    package static let code: ActionCode = ActionCode(59, 2)
    package var from: WallTime = WallTime(milliseconds: 0)
    package var to: WallTime = WallTime(milliseconds: 0)
    /// The step that this one undoes, if the leader seems to have started with a fast clock.
    package var atStart: ClockStep?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&from)
        try f.hidden(&to)
        try f.hidden(&atStart)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        state.recordClockStep(from: from, to: to, undoing: atStart)
        return Acknowledgement()
    }
}

extension Keyspace {
    /// The last steps in this history, oldest first.
    package var clockSteps: [ClockStep] { coordination.value(RowKey(.clockSteps)) ?? [] }

    mutating func recordClockStep(from: WallTime, to: WallTime, undoing inferred: ClockStep? = nil) {
        guard rules.recordsClockSteps else { return }
        var steps: [ClockStep] = clockSteps
        // The leader's observation and the correction of the state's time report the same backward step.
        if let last = steps.last, last.to < last.from, to < from,
            abs(last.to.milliseconds - to.milliseconds) <= ClockStep.tolerance
                || last.stateTime == from && last.to <= to
        {
            steps[steps.count - 1].from = max(last.from, from)
        } else {
            var step: ClockStep = ClockStep()
            step.index = appliedIndex
            step.from = from
            step.to = to
            step.stateTime = lastTime
            steps.append(step)
        }
        let last: Int = steps.count - 1
        if last >= 2, steps[last - 2].isInferred, steps[last].undoes(steps[last - 1]) {
            // The clock was right at the start after all.
            steps.remove(at: last - 2)
        } else if var inferred, inferred.index < steps[last].index,
            steps[..<last].allSatisfy({ $0.index < inferred.index })
        {
            inferred.isInferred = true
            steps.insert(inferred, at: last)
        }
        coordination.set(RowKey(.clockSteps), Array(steps.suffix(ClockStep.maxCount)))
    }
}
