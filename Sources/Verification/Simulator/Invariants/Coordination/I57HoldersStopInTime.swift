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
            guard case .write(.coordinate(.seat(let command)), _) = operation.action else { return }
            switch command {
            case .release(let seat, let token): holders[seat]?.removeAll { $0.token == token }
            case .clear(let seat):
                holders[seat] = nil
                broken.insert(seat)
            default: break
            }
        case .returned(let operation):
            guard case .write(.coordinate(.seat(let command)), _) = operation.action,
                case .written(.coordinated(.seat(let outcome)))? = operation.outcome,
                let now = operation.returned
            else { return }
            try end(command, outcome, invoked: operation.invoked, now)
        default: break
        }
    }

    private func end(
        _ command: SeatCommand, _ outcome: SeatOutcome, invoked: Instant, _ now: Instant
    ) throws(Violation) {
        let seat: SeatName
        var holder: Holder
        switch (command, outcome) {
        case (.acquire(let request), .granted(let grant)):
            guard request.lease == nil, request.seat.kind != .semaphore else { return }
            seat = grant.seat
            holder = Holder(
                token: grant.token, mode: grant.mode, timeToLive: request.timeToLive, end: .zero)
        case (.renew(let renewed, let token), .renewed):
            guard let known = holders[renewed]?.first(where: { $0.token == token }) else { return }
            (seat, holder) = (renewed, known)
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
