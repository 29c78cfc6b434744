public import Primitives

/// The features that clients use besides reading and writing keys.
enum CoordinationTopic: String, Sendable, CaseIterable {
    case leases, seats, queues, outcomes, fences, barriers, tasks, messages, groups, jobs
}

/// How much clients use leases, locks, queues and similar features. A run has only a few leases, locks and
/// queues, so that clients contend for them.
public struct CoordinationPlan: Sendable, CustomStringConvertible {
    /// The number of writes per thousand that use these features.
    public internal(set) var writesPerThousand = 0
    /// The number of locks.
    public internal(set) var locks = 1
    /// The number of named leases.
    public internal(set) var leases = 1
    /// The number of queues, not counting the dead-letter queue.
    public internal(set) var queues = 1
    /// The number of writes per thousand that clients give up early and cancel.
    public internal(set) var cancelledPerThousand = 0
    /// The feature (such as locks or queues) that most requests use, if any. Some runs focus on one feature,
    /// because clients that spread over all of them rarely contend (swarm testing: Groce et al., ISSTA 2012).
    var focus: CoordinationTopic?
    /// The maximum duration of a lease, wait or visibility timeout.
    public internal(set) var maxDuration = Instant.TimeAmount.seconds(4)

    /// A one-line description.
    public var description: String {
        writesPerThousand == 0
            ? "none"
            : "used by \(writesPerThousand) of every 1000 writes; \(locks) locks, \(leases) leases, "
                + "\(queues) queues; durations of at most \(maxDuration.milliseconds) ms; "
                + "\(cancelledPerThousand) of every 1000 writes cancelled early"
                + (focus.map { ", mostly \($0)" } ?? "")
    }
}

extension PlanGenerator {
    mutating func fillCoordination(_ plan: inout Plan) {
        let writesPerThousand =
            switch coordination.below(20) {
            case 0...2: 0
            case 3...14: coordination.number(in: 100...280)
            default: coordination.number(in: 300...700)
            }
        plan.coordination = CoordinationPlan(
            writesPerThousand: writesPerThousand, locks: coordination.number(in: 1...2),
            leases: coordination.number(in: 1...3),
            queues: coordination.number(in: 1...2),
            maxDuration: coordination.logUniform(.milliseconds(1_000), .milliseconds(6_000)))
        plan.coordination.cancelledPerThousand =
            coordination.coinFlip() ? coordination.logUniform(10...200) : 0
        if coordination.coinFlip() { plan.coordination.focus = coordination.pick(CoordinationTopic.allCases) }
    }
}
