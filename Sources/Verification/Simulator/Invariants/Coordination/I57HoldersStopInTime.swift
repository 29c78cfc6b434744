import Primitives
import Store

/// No two clients think at a time that they lead, or that a lock is theirs alone, if each does as clients
/// have to: it goes on for its time to live at most since it asked for what was answered last, and has
/// stopped before it gives anything back. As ``PartitionsHaveOneWorker`` it looks only at what clients were
/// told and when. Things that somebody may have taken away from their holder, who is not told so, are left
/// out; so are those under leases with a name, which others can revoke.
final class HoldersStopInTime: Invariant {
    static let name = "I57"
    static let promise =
        "Two clients never both think that they lead, or that a lock is theirs, if they stop when their time "
        + "is over."
    let facts: FactKinds = [.invoked, .returned]

    private struct Holder {
        var token: UInt64
        var mode: SeatMode
        var timeToLive: Int64
        var end: Instant
    }

    private var holders: [SeatName: [Holder]] = [:]
    private var broken: Set<SeatName> = []

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .invoked(let operation):
            guard case .write(let write, _) = operation.action else { return }
            switch write.action {
            case let release as ReleaseLock: holders[release.seat]?.removeAll { $0.token == release.token }
            case let action as BreakLock:
                holders[action.seat] = nil
                broken.insert(action.seat)
            default: break
            }
        case .returned(let operation):
            guard case .write(.coordinate(.act(let action)), _) = operation.action,
                case .written(.coordinated(.seat(let outcome)))? = operation.outcome,
                let now = operation.returned
            else { return }
            try end(action.value, outcome, invoked: operation.invoked, now)
        default: break
        }
    }

    private func end(
        _ action: any Action, _ outcome: SeatOutcome, invoked: Instant, _ now: Instant
    ) throws(Violation) {
        let seat: SeatName
        var holder: Holder
        switch (action, outcome) {
        case (let acquire as AcquireLock, .granted(let grant)):
            let request = acquire.request
            guard request.lease == nil, request.seat.kind != .semaphore else { return }
            seat = grant.seat
            holder = Holder(
                token: grant.token, mode: grant.mode, timeToLive: request.timeToLive, end: .zero)
        case (let renew as RenewLock, .renewed):
            guard let known = holders[renew.seat]?.first(where: { $0.token == renew.token }) else { return }
            (seat, holder) = (renew.seat, known)
        default: return
        }
        guard !broken.contains(seat) else { return }
        holder.end = invoked + Lasting.least(of: holder.timeToLive)
        // Of the others those are left that still think so.
        var others = (holders[seat] ?? []).filter { $0.token != holder.token && now <= $0.end }
        if now <= holder.end {
            for other in others where holder.mode == .write || other.mode == .write {
                throw violation(
                    "at \(now.nanoseconds / 1_000_000) ms \(seat) is with who has token \(holder.token) and "
                        + "with who has \(other.token), as both think")
            }
        }
        others.append(holder)
        holders[seat] = others
    }
}
