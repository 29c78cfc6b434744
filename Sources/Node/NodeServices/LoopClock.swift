import Platform
package import Primitives

/// The start time of the event loop's current turn.
package final class LoopClock {
    /// A plain number that is only read or assigned whole, so it needs no exclusivity checks.
    @exclusivity(unchecked) package private(set) var now: Instant = Clock.now()

    package init() {}

    package func beginTurn() {
        let time: Instant = Clock.now()
        assert(time >= now, "the monotonic clock went backwards")
        now = time
    }
}
