package import Primitives

// Barriers: a fixed number of parties wait for each other (as in POSIX `pthread_barrier_wait`, with the
// broken state of Java's `CyclicBarrier`). With `leave` they also wait for each other at the end: a double
// barrier (Hunt et al., "ZooKeeper: wait-free coordination for internet-scale systems", 2010, section 2.4).

/// A barrier's configuration.
package struct BarrierSettings: FieldCodable, Equatable {
    /// The behaviour once all parties have arrived.
    package enum Generations: UInt8, StringEnumValue {
        /// The barrier resets for the next round of arrivals (generation).
        case cyclic = 0
        /// The barrier stays open.
        case once = 1
    }

    /// The number of parties that must arrive.
    package var parties = 0
    /// The barrier is deleted this many milliseconds after its last use. Zero means never.
    package var timeToLive: Int64 = 0
    package var generations = Generations.cyclic
    package var isOnce: Bool { generations == .once }
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f(
            "parties", &parties, .number(1...Int64(Limits.parties)).required,
            "the number of parties that must arrive before the barrier releases them")
        try f("ttl", &timeToLive, .duration(1...Limits.queueMilliseconds))
        try f("generations", &generations)
    }
}

/// One party's arrival.
package struct Arrival: FieldCodable, Equatable {
    /// The party's name. Repeated arrivals in one generation count once.
    package var member = ""
    /// How long to wait for the others, in milliseconds. The arrival is withdrawn after a timeout.
    package var wait: Int64 = 0
    /// If this lease ends before all parties have arrived, the barrier breaks.
    package var lease: String?
    /// The barrier generation (round) to arrive in. Nil means the current one, unless the party has not yet
    /// learned that its previous generation was released. Then nil means that previous generation.
    package var generation: UInt64?
    /// The expected number of parties. If the barrier does not exist, it is created with this number. If it
    /// has a different number, the arrival is rejected. Zero accepts any number.
    package var parties = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("member", &member, .name.required, "a name that is unique among the parties of the barrier")
        try f("wait", &wait, .duration(0...Limits.queueMilliseconds))
        try f("lease", &lease, .lease)
        try f("generation", &generation, .number(1...(1 << 53)))
        try f("parties", &parties, .number(1...Int64(Limits.parties)))
    }
}

/// The result of a barrier action.
package enum BarrierOutcome: Sendable, Equatable {
    /// The barrier was created or reconfigured.
    case configured(Barrier, isNew: Bool)
    /// All parties have arrived. `index` is the 1-based arrival position, or nil if the barrier was already
    /// open.
    case released(generation: UInt64, index: Int?, parties: Int)
    /// The party has arrived and waits for the others.
    case waiting(generation: UInt64, arrived: Int, parties: Int)
    /// The party's arrival was counted, but its request returns without waiting for the others.
    case arrived(generation: UInt64, arrived: Int, parties: Int)
    /// The party has left and waits for the others to leave.
    case leaving(generation: UInt64, left: Int, parties: Int)
    /// The party has left. `left` is the number of parties of its generation that have left.
    case left(generation: UInt64, left: Int, parties: Int)
    /// The arrival was withdrawn before the release: by the party, or because it timed out or expired.
    case withdrawn(generation: UInt64, arrived: Int, parties: Int)
    /// The barrier broke while the party waited.
    case broken(BarrierBreak)
    /// The barrier was reset and starts a new generation.
    case reset(Barrier)
    /// The barrier was removed.
    case deleted
}

/// How a generation of a barrier was broken.
public struct BarrierBreak: Sendable, Equatable {
    /// The reason that a barrier broke.
    public enum Cause: Sendable, Equatable {
        /// The lease of this member ended before all had arrived.
        case leaseEnded(member: String)
        /// A client reset the barrier.
        case reset
        /// The barrier was deleted, or its time to live expired.
        case deleted
        /// The next generation was released before all parties of this one had left.
        case overtaken
    }

    /// The barrier's name.
    public internal(set) var barrier: String
    /// The broken generation.
    public internal(set) var generation: UInt64
    package internal(set) var cause: Cause
}

/// The reason that a barrier command was rejected.
public enum BarrierRejection: Sendable, Equatable {
    /// There is no barrier with this name.
    case notFound(String)
    /// The barrier is broken and must be reset.
    case broken(BarrierBreak)
    /// The number of parties differs: an arrival specified another number, or an update tried to change it
    /// after parties had arrived.
    case partiesMismatch(String, parties: Int)
    /// The requested generation (round of the barrier) is no longer stored, or has not started.
    case generationMismatch(String, current: UInt64)
    /// The member has not arrived.
    case notArrived(String, member: String)
}

/// The stored state of a barrier.
package struct Barrier: FieldCodable, Equatable {
    package internal(set) var name = ""
    package internal(set) var settings = BarrierSettings()
    /// The generation (round number) that parties currently arrive in. A one-shot barrier stays in the same
    /// generation after its release.
    package internal(set) var generation: UInt64 = 1
    /// The number of parties that have arrived in the current generation.
    package internal(set) var arrived = 0
    /// The last generation (round) in which all parties arrived, or zero if there is none.
    package internal(set) var released: UInt64 = 0
    /// The number of parties in the last released generation.
    package internal(set) var releasedParties = 0
    /// The number of parties of the last released generation that have left.
    package internal(set) var left = 0
    /// The reason that the current generation broke, or nil if it is intact.
    package internal(set) var broken: BarrierBreak.Cause?
    /// The time at which the barrier was created, taken from the leader's timestamp on the log entry.
    package internal(set) var createdAt = WallTime(milliseconds: 0)
    /// The time-to-live timer, or zero if there is none.
    var timer: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try settings.fields(&f)
        try f.hidden(&generation)
        try f.hidden(&arrived)
        try f.hidden(&released)
        try f.hidden(&releasedParties)
        try f.hidden(&left)
        var storedCause = OptionalBreakCause(cause: broken)
        try f.hidden(&storedCause)
        broken = storedCause.cause
        try f.hidden(&createdAt)
        try f.hidden(&timer)
    }

    /// Whether this is a one-shot barrier that has been released and stays open.
    package var isOpen: Bool { settings.isOnce && released == generation }
}

/// A party that has arrived in one generation (round) of a barrier.
package struct BarrierMember: FieldCodable, Equatable {
    package internal(set) var name = ""
    /// The time of the arrival, taken from the leader's timestamp on the log entry.
    package internal(set) var since = WallTime(milliseconds: 0)
    /// The 1-based arrival position. Zero until the generation is released.
    package internal(set) var index = 0
    /// The lease that the arrival is attached to.
    package internal(set) var lease: String?
    package internal(set) var hasLeft = false
    /// Whether the member has a waiting request.
    package var isWaiting: Bool { request != nil }

    /// A sequence number that orders arrivals.
    var order: UInt64 = 0
    /// Whether the member has been notified that all parties have arrived.
    var isNotified = false
    /// The member's request that is waiting at the barrier, if any.
    var request: RequestID?
    /// The timer that ends the member's waiting request, or an arrival that neither waits nor has a lease.
    var timer: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&since)
        try f.hidden(&index)
        try f.hidden(&lease)
        try f.hidden(&hasLeft)
        try f.hidden(&order)
        try f.hidden(&isNotified)
        try f.hidden(&request)
        try f.hidden(&timer)
    }
}

/// The event that a barrier timer triggers when it expires.
enum BarrierTimer: Equatable, Sendable {
    /// A member's wait times out.
    case wait(barrier: String, generation: UInt64, member: String)
    /// The barrier's time to live expires.
    case expire(barrier: String)
}

extension Limits {
    /// The maximum number of parties of a barrier.
    public static let parties = 4_096
}
