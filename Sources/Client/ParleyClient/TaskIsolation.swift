import Synchronization

/// Makes a worker run a task alone if it may crash the process, so that it uses up only its own attempts.
package final class TaskIsolation: Sendable {
    private struct State {
        /// The slots that claim, run or report a task.
        var active: Int = 0
        var serialUntil: ContinuousClock.Instant?
    }

    /// A worker that sends this header with its claims must send a heartbeat before it runs an isolated task.
    /// If another task crashes the worker before that, the claim costs no attempt.
    package static let claimHeader: (name: String, value: String) = ("Prefer", "provisional-claim")
    package static let pollMilliseconds: Int = 50
    /// How long the other tasks get to finish. It is short, because every worker may wait for the same task.
    private static let maxWait: Duration = .seconds(5)
    /// An isolated task that hangs must not stop the other slots for longer.
    private static let maxExclusiveTime: Duration = .seconds(60)

    private let state: Mutex<State> = Mutex(State())

    package init() {}

    /// Returns whether a slot may claim a task. If so, it must call ``leave()`` afterwards.
    package func enter(at now: ContinuousClock.Instant = .now) -> Bool {
        state.withLock { state in
            if state.active > 0, let end = state.serialUntil, now < end { return false }
            state.active += 1
            return true
        }
    }

    package func leave() { state.withLock { $0.active -= 1 } }

    /// The slots still take turns for a while, because such tasks come in groups.
    package func finishIsolatedTask(at now: ContinuousClock.Instant = .now) {
        state.withLock { $0.serialUntil = now + Self.maxWait }
    }

    /// Returns whether a claimed task may run. If not, it must be released for another worker.
    package func admit(needsIsolation: Bool, at now: ContinuousClock.Instant = .now) -> Bool {
        state.withLock { state in
            let isAlone: Bool = state.active == 1
            guard needsIsolation else {
                if isAlone { state.serialUntil = nil }
                return true
            }
            if !isAlone, let end = state.serialUntil, now < end { return false }
            let hasWaited: Bool = state.serialUntil.map { now < $0 + Self.maxWait } ?? false
            state.serialUntil = now + (isAlone || hasWaited ? Self.maxExclusiveTime : Self.maxWait)
            return isAlone || hasWaited
        }
    }
}
