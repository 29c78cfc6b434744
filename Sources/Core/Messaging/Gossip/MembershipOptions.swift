public import Primitives

/// The settings of ``Membership``. This module's documentation explains the defaults.
public struct MembershipOptions: Sendable, Equatable {
    /// The SWIM protocol period (T'). A node starts one probe per period.
    public var period = Instant.TimeAmount.seconds(1)
    /// How long to wait for a direct ack before probing indirectly.
    public var probeTimeout = Instant.TimeAmount.milliseconds(500)
    /// The number of helpers for an indirect probe (SWIM's k).
    public var helpers = 3
    /// The minimum suspicion timeout, in periods, before scaling by log2 of the cluster size (SWIM, section
    /// 4.2; Lifeguard's alpha).
    public var suspicionPeriods = 1.0
    /// The ratio of the maximum to the minimum suspicion timeout (Lifeguard's beta).
    public var suspicionMaxMultiplier = 3.0
    /// The number of confirmations that reduce the suspicion timeout to its minimum (Lifeguard's K).
    public var confirmations = 2
    /// The number of extra pings sent to a suspected member just before it is declared dead. They are spread
    /// over one ``probeTimeout``.
    public var finalPings = 4
    /// The number of times that an update is retransmitted is this value times log2 of the cluster size
    /// (SWIM's lambda).
    public var retransmitMultiplier = 3
    /// The number of periods between probes of a dead member.
    public var deadProbeEvery = 4
    /// The maximum local health score (Lifeguard's S). Timeouts grow by a factor of up to 1 plus this value.
    public var maxHealthScore = 8
    /// If a timer fires late by more than this time, the node considers itself to have been paused.
    public var pauseThreshold = Instant.TimeAmount.milliseconds(250)
    /// How long a node keeps reporting its last pause to its peers.
    public var pauseReportDuration = Instant.TimeAmount.seconds(60)

    /// Creates the default options.
    public init() {}

    /// The maximum number of members, excluding this node.
    public static let maxMembers = 1_024
    /// The maximum payload size, in bytes.
    public static let maxPayloadBytes = 1_200
    /// The maximum number of indirect probes in flight on behalf of other nodes.
    public static let maxIndirectProbes = 64
    /// The maximum number of confirming nodes that are remembered per suspicion, for display.
    public static let maxConfirmers = 16
}
