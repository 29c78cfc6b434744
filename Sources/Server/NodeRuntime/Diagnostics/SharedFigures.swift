// Diagnostic checks of the replicated state.
import API
import Diagnostics
import Primitives
import Store

/// Inspects a bounded part of the replicated state.
struct SharedFigures {
    typealias Found = (need: Need, figures: any Judged)

    /// The maximum number of resources of each kind that are inspected.
    private static let most = 1_000
    /// The maximum number of changes that are inspected, and their maximum age in milliseconds.
    private static let changes = 4_096, changeMemory: Int64 = 60_000

    let keyspace: Keyspace
    let time: WallTime

    /// Returns all checks, each with the permission required to see it. `tasks` are the recent task
    /// transitions, and `growth` returns a queue's growth.
    func all(
        _ tasks: [TransitionRecord], growth: (String) -> (count: Int, span: Instant.Span)?
    ) -> [Found] {
        locks() + queues(growth) + failures(tasks) + schedules() + keys()
    }

    private func span(since start: WallTime) -> Instant.Span {
        .milliseconds(Int(time.milliseconds - start.milliseconds))
    }

    private func locks() -> [Found] {
        guard keyspace.coordination.seats(of: .lock).waiters > 0 else { return [] }
        return keyspace.seats(.lock, limit: Self.most).filter { $0.waiterCount > 0 }.compactMap { lock in
            guard let holder = keyspace.holders(of: lock.seat, limit: 1).first,
                let first = keyspace.queue(of: lock.seat, limit: 1).first
            else { return nil }
            let figures = LockFigures(
                name: lock.seat.name, holder: holder.owner, held: span(since: holder.since),
                waiters: lock.waiterCount, waited: span(since: first.since))
            return (Need(.read, .locks, lock.seat.name), figures)
        }
    }

    private func queues(_ growth: (String) -> (count: Int, span: Instant.Span)?) -> [Found] {
        keyspace.queues(limit: Self.most).map { queue in
            let figures = QueueFigures(
                name: queue.name, count: queue.count, limit: queue.settings.maximumLength,
                growth: growth(queue.name))
            return (Need(.read, .queues, queue.name), figures)
        }
    }

    /// Failed attempts, by task kind.
    private func failures(_ steps: [TransitionRecord]) -> [Found] {
        let failures: Set = ["retried", "given_up", "timed_out", "worker_gone"]
        let recent = steps.filter { span(since: $0.time) < TaskFigures.memory }
        var kinds: [String: (failed: [TransitionRecord], completed: Int)] = [:]
        for step in recent where failures.contains(step.cause) || step.cause == "completed" {
            guard let task = TaskID(step.subject).flatMap({ keyspace.task($0) }) else { continue }
            if step.cause == "completed" {
                kinds[task.kind, default: ([], 0)].completed += 1
            } else {
                kinds[task.kind, default: ([], 0)].failed.append(step)
            }
        }
        return kinds.compactMap { kind, steps in
            guard let first = steps.failed.first, let last = steps.failed.last else { return nil }
            let reason = TaskID(last.subject).flatMap { keyspace.reason(of: $0) } ?? []
            let figures = TaskFigures(
                kind: kind, failures: steps.failed.count, tasks: Set(steps.failed.map(\.subject)).count,
                completed: steps.completed, first: first.time, last: last.subject,
                reason: String(decoding: reason.prefix(200), as: UTF8.self))
            return (Need(.read, .tasks, kind), figures)
        }
    }

    private func schedules() -> [Found] {
        keyspace.schedules(limit: Self.most).compactMap { schedule in
            let need = Need(.read, .schedules, schedule.name)
            if schedule.next < time, span(since: schedule.next) >= ScheduleFigures.patience {
                return (need, ScheduleFigures(name: schedule.name, due: schedule.next, task: nil))
            }
            guard let last = schedule.last, let task = keyspace.task(last.task), task.state == .ready,
                task.attempts == 0
            else { return nil }
            return (need, ScheduleFigures(name: schedule.name, due: task.due, task: "\(last.task)"))
        }
    }

    /// The most frequently written key of the last minute, and the most frequently written key with large
    /// values.
    private func keys() -> [Found] {
        guard keyspace.isHistoryComplete,
            case .success(let places) = keyspace.changePlaces(from: keyspace.compactRevision.next)
        else { return [] }
        var keys: [[UInt8]: (writes: Int, bytes: Int)] = [:]
        var (count, oldest) = (0, time)
        for place in places.suffix(Self.changes).reversed() {
            let change = keyspace.change(at: place)
            guard let made = change.time, time.milliseconds - made.milliseconds < Self.changeMemory else {
                break
            }
            (count, oldest) = (count + 1, made)
            let known = keys[change.key] ?? (0, 0)
            keys[change.key] = (known.writes + 1, max(known.bytes, change.row.valueCount))
        }
        let busiest = keys.max { $0.value.writes < $1.value.writes }
        let large = keys.filter { $0.value.bytes >= KeyFigures.large }.max {
            $0.value.writes < $1.value.writes
        }
        let chosen = [busiest, large?.key == busiest?.key ? nil : large].compactMap { $0 }
        return chosen.map { key, use in
            let figures = KeyFigures(
                key: String(decoding: key, as: UTF8.self), writes: use.writes, all: count, bytes: use.bytes,
                span: span(since: oldest))
            return (Need(.read, .kv, .name(key)), figures)
        }
    }
}
