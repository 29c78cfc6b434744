import Primitives
import Store

/// No two clients believe at the same time that they hold an exclusive lock or leadership. A client is
/// assumed to stop believing so before it releases, and at most one TTL after its last successful request.
/// The check uses only client responses and their times. It skips locks that were forcibly cleared or held
/// under a named lease, because other clients can end those without the holder knowing.
final class HoldersStopInTime: Invariant {
    static let name = "I57"
    static let summary =
        "Two clients never both believe that they lead or hold an exclusive lock, provided that they "
        + "stop when their TTL expires."
    let eventKinds: SimulationEventKinds = [.invoked, .returned]

    private struct Holder {
        var token: UInt64
        var mode: LockMode
        var timeToLive: Int64
        var end: Instant
    }

    private var holders: [LockID: [Holder]] = [:]
    private var broken: Set<LockID> = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .invoked(let operation):
            guard case .write(let write, _) = operation.action else { return }
            switch write.action {
            case let release as ReleaseLock: holders[release.lock]?.removeAll { $0.token == release.token }
            case let action as BreakLock:
                holders[action.lock] = nil
                broken.insert(action.lock)
            default: break
            }
        case .returned(let operation):
            guard case .write(.coordinate(.act(let action)), _) = operation.action,
                case .written(.coordinated(.lock(let outcome)))? = operation.outcome,
                let now = operation.returned
            else { return }
            try end(action.value, outcome, invoked: operation.invoked, now)
        default: break
        }
    }

    private func end(
        _ action: any Action, _ outcome: LockOutcome, invoked: Instant, _ now: Instant
    ) throws(Violation) {
        let lock: LockID
        var holder: Holder
        switch (action, outcome) {
        case (let acquire as AcquireLock, .granted(let grant)):
            let request = acquire.request
            guard request.lease == nil, request.lock.kind != .semaphore else { return }
            lock = grant.lock
            holder = Holder(
                token: grant.token, mode: grant.mode, timeToLive: request.timeToLive, end: .zero)
        case (let renew as RenewLock, .renewed):
            guard let known = holders[renew.lock]?.first(where: { $0.token == renew.token }) else { return }
            (lock, holder) = (renew.lock, known)
        default: return
        }
        guard !broken.contains(lock) else { return }
        holder.end = invoked + TimedSpan.minimumDuration(of: holder.timeToLive)
        // Keep the other holders that still believe that they hold the lock.
        var others = (holders[lock] ?? []).filter { $0.token != holder.token && now <= $0.end }
        if now <= holder.end {
            for other in others where holder.mode == .write || other.mode == .write {
                throw violation(
                    "at \(now.nanoseconds / 1_000_000) ms the clients with tokens \(holder.token) and "
                        + "\(other.token) both believe that they hold \(lock)")
            }
        }
        others.append(holder)
        holders[lock] = others
    }
}
