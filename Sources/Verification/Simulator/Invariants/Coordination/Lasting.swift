import Consensus
import Primitives
import Store

// How time is looked at by those who demand that nothing ends early: true time, which no node knows, between
// the entries that began and ended something came into being. Clocks of the nodes may be fast by a twentieth:
// so much less is allowed, and a millisecond for rounding.

/// An entry, and when it came into being, if that is known.
struct Moment {
    var index: LogIndex
    var made: Instant?
}

/// Since when something lasts, and how long it is to last, in milliseconds.
struct Lasting {
    var since: Instant?
    var milliseconds: Int64
    /// The request that has it, if that matters.
    var request = RequestID.none
    /// In which mode a lock was held that is kept closed.
    var mode = SeatMode.write

    /// What has to pass at least before something ends that is to last for so many milliseconds.
    static func least(of milliseconds: Int64) -> Instant.Span {
        let nanoseconds: Int64 = milliseconds * 1_000_000
        return Instant.Span(nanoseconds: nanoseconds * 20 / 21 - 1_000_000)
    }
}

extension Invariant {
    /// Whether the time of something may be over by now.
    func isOver(_ lasting: Lasting, _ now: Moment) -> Bool {
        guard let since = lasting.since, let made = now.made else { return true }
        return made - since >= Lasting.least(of: lasting.milliseconds)
    }

    /// Something ends now: its time must be over.
    func demand(_ lasting: Lasting, is now: Moment, _ what: String) throws(Violation) {
        guard let since = lasting.since, let made = now.made else { return }
        try demand(
            isOver(lasting, now),
            "\(what) was to last \(lasting.milliseconds) ms, and entry \(now.index) ends it after "
                + "\((made - since).microseconds) us")
    }
}

/// A promise about how long things last that are begun and ended by entries.
protocol LastingInvariant: Invariant, AnyObject {
    /// Takes in the next committed entry about leases, locks, queues and the like.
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
