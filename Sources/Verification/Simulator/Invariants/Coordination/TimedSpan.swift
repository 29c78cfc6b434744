import Consensus
import Primitives
import Store

// Time measurement for the invariants that forbid early expiry. A duration is measured in the simulator's
// true time, between the creation of the log entries that start and end it. Node clocks may run 5% fast, so a
// duration may be 5% shorter than requested, and another millisecond shorter because of rounding.

/// An entry's index and its creation time, if known.
struct EntryTime {
    var index: LogIndex
    var createdAt: Instant?
}

/// A start time and an intended duration in milliseconds.
struct TimedSpan {
    var since: Instant?
    var milliseconds: Int64
    /// The request that owns the span, if relevant.
    var request = RequestID.none
    /// For a lock delay, the mode in which the lock was held.
    var mode = LockMode.write

    /// Returns the minimum true time that must pass for a nominal duration.
    static func minimumDuration(of milliseconds: Int64) -> Instant.TimeAmount {
        let nanoseconds: Int64 = milliseconds * 1_000_000
        return Instant.TimeAmount(nanoseconds: nanoseconds * 20 / 21 - 1_000_000)
    }
}

extension Invariant {
    /// Returns whether the span may have elapsed by `now`.
    func hasElapsed(_ span: TimedSpan, _ now: EntryTime) -> Bool {
        guard let since = span.since, let createdAt = now.createdAt else { return true }
        return createdAt - since >= TimedSpan.minimumDuration(of: span.milliseconds)
    }

    /// Requires that a span which ends at `now` has elapsed.
    func require(_ span: TimedSpan, elapsedAt now: EntryTime, _ what: String) throws(Violation) {
        guard let since = span.since, let createdAt = now.createdAt else { return }
        try require(
            hasElapsed(span, now),
            "\(what) should last \(span.milliseconds) ms, but entry \(now.index) ends it after only "
                + "\((createdAt - since).microseconds) us")
    }
}

/// An invariant about durations that log entries start and end.
protocol DurationInvariant: Invariant, AnyObject {
    /// Checks the next committed coordination entry.
    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: EntryTime
    ) throws(Violation)
}

extension DurationInvariant {
    var eventKinds: SimulationEventKinds { .firstCommitted }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        try observations.forEachCoordination(from: from, upTo: upTo) {
            index, applied, ghost throws(Violation) in
            try check(
                applied, ghost, EntryTime(index: index, createdAt: observations.committed(index)?.createdAt))
        }
    }
}
