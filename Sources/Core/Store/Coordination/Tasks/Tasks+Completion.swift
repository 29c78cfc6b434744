import Primitives

// Task completion.

extension Coordination {
    /// Moves a task to a terminal state and notifies its dependents.
    mutating func finish(
        _ task: inout TaskRecord, _ status: TaskRecord.Status, _ cause: TaskCause,
        cancelling selection: CancelledDependents? = nil, at time: WallTime
    ) {
        end(&task, status, cause, at: time)
        notifyDependents(of: task.id, succeeded: task.state == .completed, cancelling: selection, at: time)
    }

    private mutating func end(
        _ task: inout TaskRecord, _ status: TaskRecord.Status, _ cause: TaskCause, at time: WallTime
    ) {
        task.finishedAt = time
        set(.progress, of: &task, [])
        // A completed task no longer needs its input.
        if status == .completed {
            set(.payload, of: &task, [])
            set(.traceparent, of: &task, [])
        }
        transition(&task, to: status, cause)
        recordFinished(of: &task)
    }

    /// Notifies the tasks that depend on task `id` that it succeeded or failed. One call handles a bounded
    /// number of them, and a timer continues with the rest.
    mutating func notifyDependents(
        of id: TaskID, succeeded: Bool, cancelling selection: CancelledDependents? = nil, at time: WallTime
    ) {
        var work = [(id: id, succeeded: succeeded)]
        var remaining = Limits.sweepCount
        while let (id, succeeded) = work.popLast() {
            for key in keys(.dependents(id), limit: remaining) {
                remaining -= 1
                remove(key)
                guard var task = task(TaskID(key.lastNumber)),
                    case .waiting(let timer, let blockers) = task.status, blockers > 0
                else { continue }
                var isLastBlocker = blockers == 1
                if isPlanted(.startsAfterFirst) { isLastBlocker = true }
                if selection?.contains(task) == true {
                    end(&task, .cancelled, .cancelled, at: time)
                    work.append((task.id, false))
                } else if !succeeded {
                    end(&task, .failed(.dependency(id)), .dependencyFailed, at: time)
                    work.append((task.id, false))
                } else if isLastBlocker, timer == 0 {
                    task.status = .waiting(timer: 0, blockers: 0)
                    transition(&task, to: .ready, .due)
                } else {
                    task.status = .waiting(timer: timer, blockers: blockers - 1)
                    set(.task(task.id), task)
                }
            }
            if remaining == 0, first(.dependents(id)) != nil {
                let timer: TaskTimer =
                    selection.map { .cancelDependents(id.number, $0) }
                    ?? .dependents(id.number, succeeded: succeeded)
                _ = arm(.task(timer), milliseconds: 1)
            }
        }
    }
}
