import Consensus
import Primitives
import Store

// Time measurement for the invariants that forbid early expiry. A duration is the true time between the
// creation of the entries that start and end it. Node clocks may run 5% fast, so the minimum is reduced by
// that much, and by a millisecond for rounding.

/// An entry's index and its creation time, if known.
struct Moment {
    var index: LogIndex
    var made: Instant?
}

/// A start time and an intended duration in milliseconds.
struct Lasting {
    var since: Instant?
    var milliseconds: Int64
    /// The request that owns the span, if relevant.
    var request = RequestID.none
    /// For a lock delay, the mode in which the lock was held.
    var mode = SeatMode.write

    /// Returns the minimum true time that must pass for a nominal duration.
    static func least(of milliseconds: Int64) -> Instant.Span {
        let nanoseconds: Int64 = milliseconds * 1_000_000
        return Instant.Span(nanoseconds: nanoseconds * 20 / 21 - 1_000_000)
    }
}

extension Invariant {
    /// Returns whether the span may have elapsed by `now`.
    func isOver(_ lasting: Lasting, _ now: Moment) -> Bool {
        guard let since = lasting.since, let made = now.made else { return true }
        return made - since >= Lasting.least(of: lasting.milliseconds)
    }

    /// Requires that a span which ends at `now` has elapsed.
    func demand(_ lasting: Lasting, is now: Moment, _ what: String) throws(Violation) {
        guard let since = lasting.since, let made = now.made else { return }
        try demand(
            isOver(lasting, now),
            "\(what) should last \(lasting.milliseconds) ms, but entry \(now.index) ends it after "
                + "\((made - since).microseconds) us")
    }
}

/// An invariant about durations that log entries start and end.
protocol LastingInvariant: Invariant, AnyObject {
    /// Checks the next committed coordination entry.
    func look(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: Moment
    ) throws(Violation)
}

extension LastingInvariant {
    var facts: FactKinds { .grown }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        try chronicle.forEachCoordination(from: from, upTo: upTo) {
            index, applied, ghost throws(Violation) in
            try look(applied, ghost, Moment(index: index, made: chronicle.committed(index)?.made))
        }
    }
}
