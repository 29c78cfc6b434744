internal import Primitives

/// The time that a suspect has to refute a suspicion. It shrinks as other nodes independently confirm the
/// suspicion (Lifeguard, section IV-B, "Dogpile").
struct Suspicion: Sendable {
    var member: NodeID
    /// The nodes that found the member unreachable, in the order of their reports.
    private(set) var confirmers: [NodeID]
    private var start: Instant
    private let minTimeout, maxTimeout: Instant.TimeAmount
    /// The number of pings still to be sent to the member before it is declared dead.
    private var remainingPings: Int
    /// The interval between the final pings to the suspect.
    private let pingInterval: Instant.TimeAmount
    /// The number of confirmations, after the first report, that reduce the timeout to its minimum.
    private let expectedConfirmations: Int

    init(of member: NodeID, by first: NodeID, members: Int, options: MembershipOptions, at now: Instant) {
        self.member = member
        confirmers = [first]
        start = now
        remainingPings = options.finalPings
        pingInterval = Instant.TimeAmount(
            nanoseconds: options.probeTimeout.nanoseconds / Int64(max(1, options.finalPings)))
        // If the cluster has too few other nodes to supply the confirmations, expect none and use the minimum
        // timeout (as HashiCorp's memberlist does).
        expectedConfirmations = members - 2 < options.confirmations ? 0 : options.confirmations
        let scale = max(1, binaryLogarithm(Double(max(2, members))))
        minTimeout = options.period * (options.suspicionPeriods * scale)
        maxTimeout = minTimeout * max(1, options.suspicionMaxMultiplier)
    }

    /// The number of confirmations that count towards shortening the timeout.
    private var countedConfirmations: Int { min(confirmers.count - 1, expectedConfirmations) }

    /// When the suspicion times out.
    var deadline: Instant {
        guard expectedConfirmations > 0 else { return start + minTimeout }
        let fraction =
            naturalLogarithm(Double(countedConfirmations + 1))
            / naturalLogarithm(Double(expectedConfirmations + 1))
        return start + maxTimeout - (maxTimeout - minTimeout) * fraction
    }

    /// When the next ping is due.
    var nextPing: Instant { remainingPings == 0 ? .never : deadline - pingInterval * Double(remainingPings) }

    /// Records that a ping was sent to the suspected member. Any other pings that are already overdue are
    /// skipped.
    mutating func recordPing(at now: Instant) {
        repeat { remainingPings -= 1 } while nextPing <= now
    }

    /// Records a confirmation. Returns true if it is new and shortens the timeout, in which case it should be
    /// gossiped.
    mutating func confirm(by node: NodeID) -> Bool {
        guard !confirmers.contains(node), confirmers.count < MembershipOptions.maxConfirmers else {
            return false
        }
        confirmers.append(node)
        return confirmers.count - 1 <= expectedConfirmations
    }

    /// Extends the suspicion timeout by `span`, the time for which this node's own process was paused.
    mutating func postpone(by span: Instant.TimeAmount) { start = start + span }
}

extension Instant {
    static func - (a: Instant, span: TimeAmount) -> Instant {
        Instant(nanoseconds: a.nanoseconds - span.nanoseconds)
    }
}

extension Instant.TimeAmount {
    static func * (a: Instant.TimeAmount, factor: Double) -> Instant.TimeAmount {
        Instant.TimeAmount(nanoseconds: Int64((Double(a.nanoseconds) * factor).rounded()))
    }
}
