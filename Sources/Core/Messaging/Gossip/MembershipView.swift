public import Primitives

/// Failure detector counters since the node started.
public struct MembershipCounters: Equatable, Sendable {
    /// Probes sent to live members, and to dead members.
    public var probes: UInt64 = 0, deadProbes: UInt64 = 0
    /// Probes that were acked directly, acked through a helper, and not acked at all.
    public var acks: UInt64 = 0, indirectAcks: UInt64 = 0, failedProbes: UInt64 = 0
    /// Ping requests sent to helpers, and nacks received from them.
    public var indirectProbes: UInt64 = 0, nacks: UInt64 = 0
    /// Acks that matched no outstanding probe.
    public var lateAcks: UInt64 = 0
    /// Pings answered, indirect probes performed for peers, and ping requests rejected because of the limit.
    public var pings: UInt64 = 0, pingRequestsServed: UInt64 = 0, pingRequestsRejected: UInt64 = 0
    /// Pings sent to suspects shortly before their suspicion timed out.
    public var finalPings: UInt64 = 0
    /// Members that became suspect, and suspicions that the member refuted.
    public var suspicions: UInt64 = 0, suspicionsRefuted: UInt64 = 0
    /// Members declared dead, and members that turned out to be alive afterwards without having restarted.
    public var deaths: UInt64 = 0, deathsRefuted: UInt64 = 0
    /// The number of times that this node refuted being suspect or dead.
    public var selfRefutations: UInt64 = 0
    /// The number of times that this node detected that its own process had been paused.
    public var pauses: UInt64 = 0
    /// Datagrams sent, and payload bytes sent and received.
    public var sent: UInt64 = 0, bytesSent: UInt64 = 0, bytesReceived: UInt64 = 0
    /// Malformed datagrams, datagrams from non-members, and updates about non-members.
    public var malformed: UInt64 = 0, unknownSenders: UInt64 = 0, unknownMembers: UInt64 = 0
}

/// How a member can be reached, according to the latest probes.
public enum Reachability: String, Sendable {
    /// The member has not been probed yet.
    case unknown
    /// The member acks direct probes.
    case direct
    /// The member acks only indirect probes, which indicates a broken link rather than a crash.
    case indirect
    /// The member acks neither direct nor indirect probes.
    case none
}

/// A summary of a member's condition, as seen by this node.
public enum Diagnosis: String, Sendable {
    /// The member responds.
    case healthy
    /// The member responds, and reports that its process was recently paused.
    case paused
    /// This node receives the member's messages but no acks, so this node's datagrams are not reaching the
    /// member.
    case onewayTo = "oneway_to"
    /// Other nodes reach the member, but this node receives nothing from it. Traffic from the member to this
    /// node is blocked, and possibly the reverse direction too.
    case onewayFrom = "oneway_from"
    /// No node reaches the member. It has crashed, is paused, or is partitioned.
    case silent
    /// The member has left.
    case left
    /// Nothing is known yet.
    case unknown
}

/// One node's view of one member.
public struct MemberView: Sendable {
    /// The member's ID.
    public var id: NodeID
    /// The member's state.
    public var state: MemberState
    /// The member's incarnation. Its process number is zero if the member was never heard from.
    public var incarnation: Incarnation
    /// When the member entered this state.
    public var since: Instant
    /// The nodes that found the member unreachable, if it is suspect or dead. At most
    /// ``MembershipOptions/maxConfirmers``.
    public var suspectedBy: [NodeID]
    /// When the last direct message arrived, and when the last indirect ack arrived.
    public var lastHeard: Instant?, lastIndirectAck: Instant?
    /// The round-trip time of the last acked probe, and its moving average with weight 1/8.
    public var roundTrip: Instant.TimeAmount?, smoothedRoundTrip: Instant.TimeAmount?
    /// The suspicion level of the phi accrual detector, or nil if there are too few samples.
    public var phi: Double?
    /// The classification of ``phi``.
    public var verdict: PhiDetector.Verdict
    /// How the member can be reached.
    public var reachability: Reachability
    /// The number of consecutive probes without a direct ack.
    public var missed: Int
    /// The length of the member's last pause, if it reported one within about the last minute.
    public var paused: Instant.TimeAmount?
    /// The member's local health score, where 0 is healthy.
    public var health: Int
    /// A summary of the member's condition.
    public var diagnosis: Diagnosis
}

/// One node's view of all members, for display.
public struct MembershipView: Sendable {
    /// The node whose view this is.
    public var localID: NodeID
    /// The incarnation of the local node.
    public var incarnation: Incarnation
    /// The local node's health score (Lifeguard), where 0 is healthy. Timeouts grow by a factor of 1 plus the
    /// score.
    public var health: Int
    /// The length of the local node's last pause, and when the pause ended.
    public var lastPause: (length: Instant.TimeAmount, ended: Instant)?
    /// The other members, ordered by ID.
    public var members: [MemberView]
}

extension Membership {
    /// Returns this node's view of all members and its own local health.
    public func view(at now: Instant) -> MembershipView {
        MembershipView(
            localID: localID, incarnation: incarnation, health: health.score, lastPause: lastPause,
            members: members.map { view(of: $0, at: now) })
    }

    /// Returns a member's state, or nil if the node is not a member.
    public func state(of member: NodeID) -> MemberState? { index(of: member).map { members[$0].state } }

    private func view(of member: Member, at now: Instant) -> MemberView {
        let reachability: Reachability =
            switch member.missed {
            case nil: .unknown
            case 0: .direct
            case .some: member.reachedIndirectly ? .indirect : .none
            }
        var paused: Instant.TimeAmount?
        if let report = member.paused, now - report.told < options.pauseReportDuration {
            paused = .milliseconds(Int(clamping: report.milliseconds))
        }
        return MemberView(
            id: member.id, state: member.state, incarnation: member.incarnation, since: member.since,
            suspectedBy: member.state == .alive ? [] : member.confirmers, lastHeard: member.lastHeard,
            lastIndirectAck: member.lastIndirectAck, roundTrip: member.roundTrip,
            smoothedRoundTrip: member.smoothed, phi: member.phi.phi(at: now),
            verdict: member.phi.verdict(at: now), reachability: reachability, missed: member.missed ?? 0,
            paused: paused,
            health: Int(member.health), diagnosis: diagnosis(of: member, reachability, paused, at: now))
    }

    private func diagnosis(
        of member: Member, _ reachability: Reachability, _ paused: Instant.TimeAmount?, at now: Instant
    ) -> Diagnosis {
        if member.state == .left { return .left }
        // A healthy member probes this node every `members.count` periods on average, with gaps of up to
        // twice that long. A longer silence is abnormal.
        let maxSilence = options.period * (2 * members.count + 2)
        let isHeardRecently = member.lastHeard.map { now - $0 < maxSilence } ?? false
        switch reachability {
        case _ where member.state == .dead: return .silent
        case .unknown: return member.lastHeard == nil ? .unknown : .healthy
        case .direct: return paused == nil ? .healthy : .paused
        case .indirect:
            if member.missed == 1 { return .healthy }
            guard isHeardRecently else { return .onewayFrom }
            // Diagnose a one-way failure only if a message from the member arrived after this node's probes
            // began to go unanswered.
            return member.lastHeard ?? .zero > member.missedSince ?? .zero ? .onewayTo : .healthy
        case .none: return .silent
        }
    }
}
