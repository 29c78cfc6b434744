import Primitives

// A grant is an outcome that gives its client something for a limited time: a lock, a lease, a claim, a
// receipt or a membership. An outcome may be sent long after its entry, so a node renews a grant before it
// sends one that it can't prove to be current.

extension Keyspace {
    /// Returns for how many milliseconds after its entry an outcome's grants last at least; zero if one has
    /// ended, and nil if the outcome grants nothing.
    package func duration(ofGrant outcome: Outcome, to action: any Action) -> Int64? {
        guard case .coordinated(let outcome) = outcome.original else { return nil }
        switch outcome {
        case .lock(.granted(let grant)), .lock(.renewed(let grant)), .lock(.proclaimed(let grant)):
            return grant.lease.settings.timeToLive
        case .lease(.granted(let lease)), .lease(.renewed(let lease)),
            .participant(.registered(_, let lease, _)):
            return lease.settings.timeToLive
        case .task(.registered(let worker, _)) where action is RegisterWorker:
            return lease(worker.lease)?.settings.timeToLive ?? 0
        case .task(.claimed(let tasks)): return tasks.lazy.map(\.timeout).min()
        case .task(.extended(let id, _)): return coordination.task(id)?.timeout ?? 0
        case .job(.claimed(let part)): return part?.timeout
        case .job(.extended(let id, _, _)): return coordination.job(id)?.timeout ?? 0
        case .done(let result): return duration(ofGrant: result.value, to: action)
        default: return nil
        }
    }

    private func duration(ofGrant result: any ActionResult, to action: any Action) -> Int64? {
        // Comparing codes first saves a series of failed casts on every write.
        switch type(of: result).code {
        case ExtendedMessage.code: return (result as? ExtendedMessage)?.visibility
        case ReceivedMessages.code:
            guard let receive = action as? ReceiveMessages,
                let receipt = (result as? ReceivedMessages)?.items.first?.receipt
            else { return nil }
            return receive.visibility > 0
                ? receive.visibility : visibility(of: receipt, in: receive.queue) ?? 0
        case GroupOutcome.code:
            guard case .joined(let assignment, let lease, _)? = result as? GroupOutcome else { return nil }
            // A member that misses a revocation is evicted, however long its lease is.
            return min(lease.settings.timeToLive, group(assignment.group)?.revocationTimeout ?? 0)
        default: return nil
        }
    }

    /// Returns the timers that can end an outcome's grants although these are renewed: a task's time limit,
    /// its worker's registration, and a group's wait for an acknowledgement.
    package func limitTimers(ofGrant outcome: Outcome, to action: any Action) -> [UInt64] {
        var timers: [UInt64?] = []
        switch outcome.original {
        case .coordinated(.task(.claimed(let tasks))):
            timers = tasks.filter { $0.timeLimit != nil }.map { coordination.task($0.id)?.limitTimer }
            if let claim = action as? ClaimTasks { timers.append(timer(ofWorker: claim.worker)) }
        case .coordinated(.task(.extended(let id, _))):
            guard let task = coordination.task(id), case .claimed(let claim) = task.status else { break }
            timers = [task.limitTimer, claim.isRegistered ? timer(ofWorker: claim.worker) : nil]
        case .coordinated(.done(let result)) where type(of: result.value).code == GroupOutcome.code:
            guard case .joined(let assignment, _, _)? = result.value as? GroupOutcome else { break }
            timers = [groupMember(assignment.worker, of: assignment.group)?.timer]
        default: break
        }
        return timers.compactMap { $0 == 0 ? nil : $0 }
    }

    private func timer(ofWorker name: String) -> UInt64? {
        guard let worker = worker(name), !worker.isPassive else { return nil }
        return lease(worker.lease)?.timer
    }

    /// Returns for each of an outcome's grants the action that renews it without shortening it. The action is
    /// nil for a lease whose ID now belongs to another one.
    package func renewals(ofGrant outcome: Outcome, to action: any Action) -> [(any Action)?] {
        guard case .coordinated(let outcome) = outcome.original else { return [] }
        switch outcome {
        case .lock(.granted(let grant)), .lock(.renewed(let grant)), .lock(.proclaimed(let grant)):
            return [RenewLock(grant.lock, token: grant.token)]
        case .lease(.granted(let lease)), .lease(.renewed(let lease)),
            .participant(.registered(_, let lease, _)):
            return [renewal(of: lease)]
        case .task(.registered(let worker, _)): return [RenewLease(id: worker.lease, timeToLive: nil)]
        case .task(.claimed(let tasks)): return tasks.map { HeartbeatTask($0.id, token: $0.token) }
        case .task(.extended(let id, _)):
            return [(action as? any ClaimedTaskAction).map { HeartbeatTask(id, token: $0.token) }]
        case .job(.claimed(let part?)): return [HeartbeatPart(part.job, part: part.part, token: part.token)]
        case .job(.extended(let id, let part, _)):
            return [(action as? any ClaimedPartAction).map { HeartbeatPart(id, part: part, token: $0.token) }]
        case .done(let result):
            if let extend = action as? ExtendMessage {
                return [renewal(of: extend.receipt, in: extend.queue)]
            }
            if case .joined(_, let lease, _)? = result.value as? GroupOutcome { return [renewal(of: lease)] }
            guard let receive = action as? ReceiveMessages, let messages = result.value as? ReceivedMessages
            else { return [] }
            return messages.items.map { $0.receipt.map { renewal(of: $0, in: receive.queue) } }
        default: return []
        }
    }

    /// Returns an outcome with what it grants now. A member's partitions may have changed since it joined.
    package func updating(_ outcome: Outcome) -> Outcome {
        if case .replayed(let first, let request) = outcome {
            return .replayed(updating(first), original: request)
        }
        guard case .joined(let old, let lease, let isNew)? = outcome.output(GroupOutcome.self),
            let current = assignment(of: old.worker, in: old.group)
        else { return outcome }
        return .done(GroupOutcome.joined(current, lease, isNew: isNew))
    }

    private func renewal(of granted: Lease) -> (any Action)? {
        let current: Lease = lease(granted.id) ?? granted
        guard current.grantedAt == granted.grantedAt, current.grantedRevision == granted.grantedRevision
        else { return nil }
        return RenewLease(id: granted.id, timeToLive: nil)
    }

    private func renewal(of receipt: Receipt, in queue: String) -> any Action {
        var extend: ExtendMessage = ExtendMessage()
        extend.queue = queue
        extend.receipt = receipt
        // A receipt that has ended is rejected with any timeout.
        extend.visibility = visibility(of: receipt, in: queue) ?? 1
        return extend
    }

    /// Returns the full visibility timeout of a message in flight.
    private func visibility(of receipt: Receipt, in name: String) -> Int64? {
        guard let queue = coordination.queue(name),
            case .inFlight(_, let timer, _, _)? = coordination.message(receipt, in: queue)?.state
        else { return nil }
        return coordination.value(RowKey(.timer, timer), as: TimerRow.self)?.duration
    }
}

extension Outcome {
    /// The first outcome of a request that may have been repeated.
    package var original: Outcome {
        if case .replayed(let first, _) = self { first } else { self }
    }

    /// Whether the request only kept a grant that its client had already.
    package var isRenewal: Bool {
        switch original {
        case .coordinated(.lock(.renewed)), .coordinated(.lock(.proclaimed)), .coordinated(.lease(.renewed)),
            .coordinated(.task(.extended)), .coordinated(.job(.extended)):
            true
        default: original.output(ExtendedMessage.self) != nil
        }
    }

    /// Returns a batch of tasks or messages without those whose element of `isHeld` is false.
    package func keepingGrants(where isHeld: [Bool]) -> Outcome {
        switch self {
        case .replayed(let first, let request):
            return .replayed(first.keepingGrants(where: isHeld), original: request)
        case .coordinated(.task(.claimed(let tasks))):
            return .coordinated(.task(.claimed(zip(tasks, isHeld).filter { $0.1 }.map { $0.0 })))
        default:
            guard var messages = output(ReceivedMessages.self) else { return self }
            messages.items = zip(messages.items, isHeld).filter { $0.1 }.map { $0.0 }
            return .done(messages)
        }
    }
}
