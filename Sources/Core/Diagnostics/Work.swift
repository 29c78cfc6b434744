package import Primitives

// What clients do with locks, queues, tasks and schedules, as the agreed state shows it on all nodes.

/// A lock that others wait for.
package struct LockFigures: Judged {
    /// For so long somebody may hold what others want.
    package static let patience = Instant.Span.seconds(30)

    private let name, holder: String
    private let held, waited: Instant.Span
    private let waiters: Int

    /// Its holder has had it for so long, and the first of those who wait has waited for so long.
    package init(name: String, holder: String, held: Instant.Span, waiters: Int, waited: Instant.Span) {
        (self.name, self.holder, self.held) = (name, holder, held)
        (self.waiters, self.waited) = (waiters, waited)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard min(held, waited) >= Self.patience else { return [] }
        let who = holder.isEmpty ? "somebody without a name" : "'\(holder)'"
        return [
            Finding(
                .lockHeld, .notice,
                "The lock '\(name)' has been held by \(who) for \(words(held)), and \(waiters) "
                    + "\(plural(waiters, "waits", "wait")) for it, the first for \(words(waited)).",
                since: witness.ago(held),
                [
                    Fact("lock", name), Fact("holder", holder), Fact("held_ms", held),
                    Fact("waiters", waiters), Fact("waited_ms", waited),
                ],
                effect: "Whoever waits does nothing meanwhile, or gives up.",
                next: "parley lock show \(quoted(name)) --endpoints \(witness.url)")
        ]
    }
}

/// A queue of messages.
package struct QueueFigures: Judged {
    private let name: String
    private let count, limit: Int
    /// By how much it has grown without ever getting shorter, and for how long.
    private let growth: (count: Int, span: Instant.Span)?

    /// It has so many messages, and takes so many.
    package init(name: String, count: Int, limit: Int, growth: (count: Int, span: Instant.Span)?) {
        (self.name, self.count, self.limit, self.growth) = (name, count, limit, growth)
    }

    package func findings(by witness: Witness) -> [Finding] {
        let facts = [Fact("queue", name), Fact("messages", count), Fact("max_length", limit)]
        let next = "parley queue show \(quoted(name)) --endpoints \(witness.url)"
        if count * 5 >= limit * 4 {
            return [
                Finding(
                    .queueFull, .warning,
                    "The queue '\(name)' has \(count) of the \(limit) messages that it takes.", facts,
                    effect: count >= limit
                        ? "Whoever sends to it is refused (queue_full)."
                        : "When it is full, whoever sends to it is refused (queue_full).", next: next)
            ]
        }
        guard let growth, growth.count >= 100, growth.span >= .seconds(20) else { return [] }
        return [
            Finding(
                .queueGrows, .notice,
                "The queue '\(name)' has grown by \(growth.count) messages in \(words(growth.span)) and "
                    + "never got shorter.", since: witness.ago(growth.span),
                facts + [Fact("growth", growth.count)],
                effect:
                    "Messages wait longer and longer: receivers are too few, or don't acknowledge.",
                next: next)
        ]
    }
}

/// Tasks of one kind whose attempts have failed lately.
package struct TaskFigures: Judged {
    /// For how long a failure counts.
    package static let memory = Instant.Span.seconds(600)

    private let kind, last, reason: String
    private let failures, tasks, completed: Int
    private let first: WallTime

    /// So many attempts at so many tasks failed, the last one for this reason, while others were completed.
    package init(
        kind: String, failures: Int, tasks: Int, completed: Int, first: WallTime, last: String,
        reason: String
    ) {
        (self.kind, self.failures, self.tasks, self.completed) = (kind, failures, tasks, completed)
        (self.first, self.last, self.reason) = (first, last, reason)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard failures >= 3, failures * 4 >= completed else { return [] }
        return [
            Finding(
                .tasksFail, .warning,
                "\(failures) attempts at \(tasks) \(plural(tasks, "task", "tasks")) of the kind '\(kind)' "
                    + "failed within \(words(witness.since(first))), the last of them at task \(last)"
                    + (reason.isEmpty ? "." : ": \(reason)"), since: first,
                [Fact("kind", kind), Fact("failures", failures), Fact("tasks", tasks), Fact("last", last)],
                effect: "A task is tried again later each time, and given up after its last attempt.",
                next: "parley task show \(last) --endpoints \(witness.url)")
        ]
    }
}

/// A schedule whose time has come.
package struct ScheduleFigures: Judged {
    /// So late may its task be.
    package static let patience = Instant.Span.seconds(30)

    private let name: String
    private let due: WallTime
    /// The task that was added and that nobody has begun; nil if none was added.
    private let task: String?

    /// It was due at a time.
    package init(name: String, due: WallTime, task: String?) {
        (self.name, self.due, self.task) = (name, due, task)
    }

    package func findings(by witness: Witness) -> [Finding] {
        let late = witness.since(due)
        guard late >= Self.patience else { return [] }
        return [
            Finding(
                .scheduleLate, .warning,
                "What the schedule '\(name)' was to begin \(words(late)) ago has not begun: "
                    + (task.map { "no worker has taken \($0)." } ?? "no task was added."), since: due,
                [Fact("schedule", name), Fact("due", due), Fact("task", task)],
                effect: "The work is late.",
                next: task == nil
                    ? "parley status --endpoints \(witness.url)"
                    : "parley worker list --endpoints \(witness.url)")
        ]
    }
}
