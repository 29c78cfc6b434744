// Diagnostic checks of the replicated state.
package import API
package import Diagnostics
package import Primitives
package import Store

/// Inspects a bounded part of the replicated state.
package struct ReplicatedStateChecks {
    package typealias ScopedCheck = (need: RequiredPermission, figures: any DiagnosticCheck)

    /// The maximum number of resources of each kind that are inspected.
    private static let maxResources = 1_000

    private let keyspace: Keyspace
    private let time: WallTime

    package init(keyspace: Keyspace, time: WallTime) {
        self.keyspace = keyspace
        self.time = time
    }

    /// Returns all checks, each with the permission required to see it. `tasks` are the recent task
    /// transitions, and `growth` returns a queue's growth.
    package func all(
        _ tasks: [TransitionRecord], growth: (String) -> (count: Int, span: Instant.TimeAmount)?
    ) -> [ScopedCheck] {
        resources(tasks, growth: growth) + keys()
    }

    /// Returns the checks other than the search for busy keys, which takes long in any busy store.
    func resources(
        _ tasks: [TransitionRecord], growth: (String) -> (count: Int, span: Instant.TimeAmount)?
    ) -> [ScopedCheck] {
        locks() + queues(growth) + failures(tasks) + schedules() + services() + issuers() + lockDelays()
            + subscribers()
    }

    private func subscribers() -> [ScopedCheck] {
        let lags: [SubscriberLag] = keyspace.lags(
            in: keyspace.topics(limit: Self.maxResources), limit: Self.maxResources)
        // A namespace reports only its first finding of each kind.
        return (lags.filter(\.lag.hasGap) + lags.filter { !$0.lag.hasGap }).map {
            let stats: SubscriberStats = SubscriberStats(
                topic: $0.topic, name: $0.name, lag: $0.lag.count, oldest: $0.lag.oldest,
                hasGap: $0.lag.hasGap)
            return (RequiredPermission(.read, .topics, $0.topic), stats)
        }
    }

    private func lockDelays() -> [ScopedCheck] {
        guard let delays = keyspace.lockDelays.text else { return [] }
        return [(RequiredPermission(.read, .cluster), LockDelayStats(delays: delays))]
    }

    /// Only an issuer that is near its quota is inspected.
    private func issuers() -> [ScopedCheck] {
        keyspace.access.identities.issuers.keys.sorted().compactMap { name -> ScopedCheck? in
            let count: Int = keyspace.access.userCount(of: name)
            let quota: Int = keyspace.access.userQuota(of: name)
            guard IssuerQuotaStats.isNear(count, quota) else { return nil }
            let stats: IssuerQuotaStats = IssuerQuotaStats(
                issuer: name, users: count, active: keyspace.activeUserCount(of: name), quota: quota)
            return (RequiredPermission(.read, .auth), stats)
        }
    }

    private func services() -> [ScopedCheck] {
        keyspace.services(limit: Self.maxResources).filter { $0.counts.critical > 0 }.map {
            let stats = ServiceStats(name: $0.name, instances: $0.counts.total, critical: $0.counts.critical)
            return (.service(.read, $0.name), stats)
        }
    }

    private func span(since start: WallTime) -> Instant.TimeAmount {
        .milliseconds(Int(time.milliseconds - start.milliseconds))
    }

    private func locks() -> [ScopedCheck] {
        guard keyspace.coordination.lockCounts(of: .lock).waiters > 0 else { return [] }
        return keyspace.locks(.lock, limit: Self.maxResources).filter { $0.waiterCount > 0 }.compactMap {
            lock in
            guard let holder = keyspace.holders(of: lock.lock, limit: 1).first,
                let first = keyspace.queue(of: lock.lock, limit: 1).first
            else { return nil }
            let stats = LockStats(
                name: lock.lock.name, holder: holder.owner, held: span(since: holder.since),
                waiters: lock.waiterCount, waited: span(since: first.since))
            return (RequiredPermission(.read, .locks, lock.lock.name), stats)
        }
    }

    private func queues(_ growth: (String) -> (count: Int, span: Instant.TimeAmount)?) -> [ScopedCheck] {
        keyspace.queues(limit: Self.maxResources).map { queue in
            let stats = QueueStats(
                name: queue.name, count: queue.count, limit: queue.settings.maximumLength,
                growth: growth(queue.name))
            return (RequiredPermission(.read, .queues, queue.name), stats)
        }
    }

    /// Failed attempts, by task kind.
    private func failures(_ steps: [TransitionRecord]) -> [ScopedCheck] {
        let failures: Set = ["retried", "given_up", "timed_out", "worker_gone"]
        let recent = steps.filter { span(since: $0.time) < TaskStats.window }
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
            let stats = TaskStats(
                kind: kind, failures: steps.failed.count, tasks: Set(steps.failed.map(\.subject)).count,
                completed: steps.completed, first: first.time, last: last.subject,
                reason: String(decoding: reason.prefix(200), as: UTF8.self))
            return (RequiredPermission(.read, .tasks, kind), stats)
        }
    }

    private func schedules() -> [ScopedCheck] {
        keyspace.schedules(limit: Self.maxResources).compactMap { schedule -> ScopedCheck? in
            let permission = RequiredPermission(.read, .schedules, schedule.name)
            if let owner = schedule.owner, !schedule.isPaused, !keyspace.isAuthorized(schedule) {
                return (permission, UnauthorizedScheduleStats(name: schedule.name, owner: owner))
            }
            if schedule.next < time, span(since: schedule.next) >= ScheduleStats.threshold {
                return (permission, ScheduleStats(name: schedule.name, due: schedule.next, task: nil))
            }
            guard let last = schedule.last, let task = keyspace.task(last.task), task.state == .ready,
                task.attempts == 0
            else { return nil }
            return (permission, ScheduleStats(name: schedule.name, due: task.due, task: "\(last.task)"))
        }
    }

    private func keys() -> [ScopedCheck] {
        BusyKeys.find(in: keyspace, at: time).map { key, stats in
            (RequiredPermission(.read, .kv, .name(key)), stats)
        }
    }
}
