import Platform
package import Primitives

/// The start time of the event loop's current turn.
package final class LoopClock {
    private static let longTurn: Instant.TimeAmount = .milliseconds(50)
    private static let recovery: Instant.TimeAmount = .seconds(1)

    /// A plain number that is only read or assigned whole, so it needs no exclusivity checks.
    @exclusivity(unchecked) package private(set) var now: Instant = Clock.now()

    /// Until when latencies are distorted by a long turn.
    @exclusivity(unchecked) package private(set) var busyUntil: Instant = .zero

    package init() {}

    package func endTurn() {
        let time: Instant = Clock.now()
        if time - now >= Self.longTurn { busyUntil = time + Self.recovery }
    }

    /// The requests of this loop also pass through one that has had a long turn.
    package func recordDelay(until time: Instant) { busyUntil = max(busyUntil, time) }

    package func beginTurn() {
        let time: Instant = Clock.now()
        invariant(time >= now, "the monotonic clock went backwards")
        now = time
    }
}
