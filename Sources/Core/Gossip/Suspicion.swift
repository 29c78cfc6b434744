internal import Primitives

/// The time that a suspect has to refute a suspicion. It shrinks as other nodes independently confirm the
/// suspicion (Lifeguard, section IV-B, "Dogpile").
struct Suspicion: Sendable {
    var member: NodeID
    /// The nodes that found the member unreachable, in the order of their reports.
    private(set) var confirmers: [NodeID]
    private var start: Instant
    private let shortest, longest: Instant.Span
    /// The number of pings still to be sent to the member before it is declared dead.
    private var calls: Int
    /// The interval between those pings.
    private let callPeriod: Instant.Span
    /// The number of confirmations, after the first report, that reduce the timeout to its minimum.
    private let needed: Int

    init(of member: NodeID, by first: NodeID, members: Int, options: MembershipOptions, at now: Instant) {
        self.member = member
        confirmers = [first]
        start = now
        calls = options.lastCalls
        callPeriod = Instant.Span(
            nanoseconds: options.probeTimeout.nanoseconds / Int64(max(1, options.lastCalls)))
        // A small cluster has too few nodes to confirm a suspicion (memberlist does the same).
        needed = members - 2 < options.confirmations ? 0 : options.confirmations
        let scale = max(1, binaryLogarithm(Double(max(2, members))))
        shortest = options.period * (options.suspicionPeriods * scale)
        longest = shortest * max(1, options.suspicionStretch)
    }

    /// The number of confirmations that count towards shortening the timeout.
    private var counted: Int { min(confirmers.count - 1, needed) }

    /// When the suspicion times out.
    var deadline: Instant {
        guard needed > 0 else { return start + shortest }
        let share = naturalLogarithm(Double(counted + 1)) / naturalLogarithm(Double(needed + 1))
        return start + longest - (longest - shortest) * share
    }

    /// When the next ping is due.
    var nextCall: Instant { calls == 0 ? .never : deadline - callPeriod * Double(calls) }

    /// Records a ping. Other overdue pings are skipped.
    mutating func noteCall(at now: Instant) {
        repeat { calls -= 1 } while nextCall <= now
    }

    /// Records a confirmation. Returns true if it is new and shortens the timeout, in which case it should be
    /// gossiped.
    mutating func confirm(by node: NodeID) -> Bool {
        guard !confirmers.contains(node), confirmers.count < MembershipOptions.mostConfirmers else {
            return false
        }
        confirmers.append(node)
        return confirmers.count - 1 <= needed
    }

    /// Extends the timeout by the length of this node's own pause.
    mutating func postpone(by span: Instant.Span) { start = start + span }
}

extension Instant {
    static func - (a: Instant, span: Span) -> Instant {
        Instant(nanoseconds: a.nanoseconds - span.nanoseconds)
    }
}

extension Instant.Span {
    static func * (a: Instant.Span, factor: Double) -> Instant.Span {
        Instant.Span(nanoseconds: Int64((Double(a.nanoseconds) * factor).rounded()))
    }
}
