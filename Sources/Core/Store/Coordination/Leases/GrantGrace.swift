package import Primitives

/// Gives clients time to renew after an outage, by restarting a batch of the timers that they can renew.
package struct GrantGrace: Action {
    package static let code: ActionCode = ActionCode(150, 1)
    /// The longest grace period. It exceeds the reconnection backoff of common clients, and keeps a restart
    /// from renewing a key that lives for a day. Changing it would make replicas diverge.
    package static let maxMilliseconds: Int64 = 300_000
    /// The number of timers that one entry visits. Changing it would make replicas diverge.
    package static let batchSize: Int = 4_096

    /// The batch begins after the timer with this number.
    package var after: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&after) }

    /// Requires no permissions, because no route creates this action.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        for timer in batch(in: state.coordination).timers {
            let key = RowKey(.timer, timer.number)
            guard var row = state.coordination.value(key, as: TimerRow.self) else { continue }
            row.remaining = timer.milliseconds
            state.coordination.set(key, row)
            state.coordination.notifications.append(.armed(timer.number, milliseconds: timer.milliseconds))
        }
        return Acknowledgement()
    }

    /// Returns the new remaining times of the batch's renewable timers, and the next batch's ``after``.
    package func batch(in state: Coordination) -> (timers: [TimerCommand.RemainingTime], next: UInt64?) {
        var timers: [TimerCommand.RemainingTime] = []
        var visited: Int = 0
        var next: UInt64?
        state.forEach(RowKey(.timer), after: RowKey(.timer, after)) { key, value in
            let timer: TimerRow = Coordination.decode(value)
            if state.isRenewable(timer.target) {
                let remaining: Int64 = max(timer.remaining, min(timer.duration, Self.maxMilliseconds))
                timers.append(TimerCommand.RemainingTime(number: key.lastNumber, milliseconds: remaining))
            }
            visited += 1
            if visited == Self.batchSize { next = key.lastNumber }
            return next == nil
        }
        return (timers, next)
    }
}

extension Coordination {
    /// Whether a client must reach the cluster to keep the timer from taking something away from it.
    fileprivate func isRenewable(_ target: TimerTarget) -> Bool {
        switch target {
        case .lease, .waiterLease, .task(.claim), .job(.claim), .revocation: return true
        case .queue(.message(let batch, let number)):
            guard let queue = queue(ofBatch: batch), case .inFlight? = message(number, in: queue)?.state
            else { return false }
            return true
        case .sweep, .lockWait, .lockDelay, .keyLockDelay, .outcomes, .queue, .barrier, .task, .schedules,
            .job, .message, .sequence, .inbox, .restoreDelay, .deletedLocks:
            return false
        }
    }
}
