import Simulator

/// The manual's promises that the profile checks. `NodeSimulator.md` states each one.
enum Invariant: String {
    case linearizable, durable, watch, exclusion, leaseKept, leaseExpires, revocation, deletion, budget,
        backup
    case restore, history, placement, readiness, recovery, response, noCrash, busyLoop, blockedLoop
    case availability, stability, exactlyOnce, deadWaiter, topic, inbox, broadcast, event, clock, monotonic

    func violation(_ details: String) -> Violation { Violation(invariant: rawValue, details: details) }

    func require(_ condition: Bool, _ details: @autoclosure () -> String) throws {
        if !condition { throw violation(details()) }
    }
}
