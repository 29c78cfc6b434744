package import Primitives

// Diagnostic checks on locks, queues, tasks and schedules. The checks read replicated state, so all nodes
// report the same findings.

/// A lock that has waiters.
package struct LockStats: DiagnosticCheck {
    /// How long a contended lock may be held before it is reported.
    package static let threshold = Instant.TimeAmount.seconds(30)

    private let name, holder: String
    private let held, waited: Instant.TimeAmount
    private let waiters: Int

    /// `held` is how long the holder has had the lock, and `waited` how long the first waiter has waited.
    package init(
        name: String, holder: String, held: Instant.TimeAmount, waiters: Int, waited: Instant.TimeAmount
    ) {
        (self.name, self.holder, self.held) = (name, holder, held)
        (self.waiters, self.waited) = (waiters, waited)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard min(held, waited) >= Self.threshold else { return [] }
        let holderName = holder.isEmpty ? "an unnamed holder" : "'\(holder)'"
        return [
            Finding(
                .lockHeld, .notice,
                "The lock '\(name)' has been held by \(holderName) for \(formatDuration(held)); it has "
                    + "\(waiters) \(plural(waiters, "waiter", "waiters")), and the first has waited for "
                    + "\(formatDuration(waited)).",
                since: reporter.ago(held),
                [
                    Evidence("lock", name), Evidence("holder", holder), Evidence("held_ms", held),
                    Evidence("waiters", waiters), Evidence("waited_ms", waited),
                ],
                effect: "The waiters are blocked until the lock is released or they time out.",
                next: "parley lock show \(shellQuoted(name)) --endpoints \(reporter.url)")
        ]
    }
}

/// The length and growth of a message queue.
package struct QueueStats: DiagnosticCheck {
    private let name: String
    private let count, limit: Int
    /// How much the queue has grown without ever shrinking, and over what period.
    private let growth: (count: Int, span: Instant.TimeAmount)?

    /// `count` is the number of messages, and `limit` the maximum length.
    package init(name: String, count: Int, limit: Int, growth: (count: Int, span: Instant.TimeAmount)?) {
        (self.name, self.count, self.limit, self.growth) = (name, count, limit, growth)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let evidence = [Evidence("queue", name), Evidence("messages", count), Evidence("max_length", limit)]
        let next = "parley queue show \(shellQuoted(name)) --endpoints \(reporter.url)"
        if count * 5 >= limit * 4 {
            return [
                Finding(
                    .queueFull, .warning,
                    "The queue '\(name)' holds \(count) messages, and its limit is \(limit).", evidence,
                    effect: count >= limit
                        ? "New messages are rejected (queue_full)."
                        : "Once it is full, new messages are rejected (queue_full).", next: next)
            ]
        }
        guard let growth, growth.count >= 100, growth.span >= .seconds(20) else { return [] }
        return [
            Finding(
                .queueGrows, .notice,
                "The queue '\(name)' has grown by \(growth.count) messages in \(formatDuration(growth.span)) "
                    + "without ever shrinking.", since: reporter.ago(growth.span),
                evidence + [Evidence("growth", growth.count)],
                effect:
                    """
                    Messages wait longer and longer: there are too few consumers, or they don't acknowledge.
                    """,
                next: next)
        ]
    }
}

/// Recent failed attempts of the tasks of one kind.
package struct TaskStats: DiagnosticCheck {
    /// Only failures within this window are counted.
    package static let window = Instant.TimeAmount.seconds(600)

    private let kind, last, reason: String
    private let failures, tasks, completed: Int
    private let first: WallTime

    /// `failures` is the number of failed attempts, `tasks` the number of tasks that they belong to, and
    /// `completed` the number of tasks that succeeded meanwhile. `last` and `reason` are the task and the
    /// error of the latest failure.
    package init(
        kind: String, failures: Int, tasks: Int, completed: Int, first: WallTime, last: String,
        reason: String
    ) {
        (self.kind, self.failures, self.tasks, self.completed) = (kind, failures, tasks, completed)
        (self.first, self.last, self.reason) = (first, last, reason)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard failures >= 3, failures * 4 >= completed else { return [] }
        return [
            Finding(
                .tasksFail, .warning,
                "\(failures) attempts of \(tasks) \(plural(tasks, "task", "tasks")) of kind '\(kind)' "
                    + "failed within \(formatDuration(reporter.since(first))), most recently task \(last)"
                    + (reason.isEmpty ? "." : ": \(reason)"), since: first,
                [
                    Evidence("kind", kind), Evidence("failures", failures), Evidence("tasks", tasks),
                    Evidence("last", last),
                ],
                effect:
                    "A task is retried with increasing delays, and fails for good after its last attempt.",
                next: "parley task show \(last) --endpoints \(reporter.url)")
        ]
    }
}

/// A schedule that is due.
package struct ScheduleStats: DiagnosticCheck {
    /// How late the task may start before it is reported.
    package static let threshold = Instant.TimeAmount.seconds(30)

    private let name: String
    private let due: WallTime
    /// The task that the schedule created and that no worker has claimed yet, or nil if no task was created.
    private let task: String?

    package init(name: String, due: WallTime, task: String?) {
        (self.name, self.due, self.task) = (name, due, task)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let late = reporter.since(due)
        guard late >= Self.threshold else { return [] }
        return [
            Finding(
                .scheduleLate, .warning,
                "The schedule '\(name)' was due \(formatDuration(late)) ago, but its task has not started: "
                    + (task.map { "no worker has claimed \($0)." } ?? "no task was created."), since: due,
                [Evidence("schedule", name), Evidence("due", due), Evidence("task", task)],
                effect: "The scheduled work is delayed.",
                next: task == nil
                    ? "parley status --endpoints \(reporter.url)"
                    : "parley worker list --endpoints \(reporter.url)")
        ]
    }
}

/// A schedule whose owner may no longer run it.
package struct UnauthorizedScheduleStats: DiagnosticCheck {
    private let name: String
    private let owner: String

    package init(name: String, owner: String) {
        self.name = name
        self.owner = owner
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .scheduleLate, .warning,
                "The schedule '\(name)' skips its runs, because its owner '\(owner)' lacks the permission.",
                [Evidence("schedule", name), Evidence("owner", owner)],
                effect: "The work is not done until a user with the permission defines the schedule again.",
                next: "parley schedule list --endpoints \(reporter.url)")
        ]
    }
}
