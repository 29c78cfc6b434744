package import Primitives

/// The state of the link to a peer, measured from datagrams and requests.
package struct LinkStats: DiagnosticCheck {
    /// The direction in which messages between this node and the peer are lost, while other nodes can still
    /// reach the peer.
    package enum BlockedDirection: String, Sendable {
        /// Messages from this node do not arrive.
        case outbound = "to"
        /// Messages from the peer do not arrive, or both directions are blocked.
        case inbound = "from"
    }

    /// A link is slow if its round trip has doubled and reaches the threshold, or if it comes close to the
    /// default election timeout. Otherwise the peer is merely distant.
    private static let maxRoundTrip: Instant.TimeAmount = .milliseconds(350)
    private static let slowThreshold = Instant.TimeAmount.milliseconds(150)
    /// The throughput up to which a link counts as low-bandwidth, in bytes per second.
    private static let lowBandwidthThreshold = 1 << 20

    private let peer, host: String
    /// The round-trip time of a datagram.
    private let roundTrip: Instant.TimeAmount?
    private let fastestRoundTrip: Instant.TimeAmount
    private let blocked: BlockedDirection?
    /// The link's measured throughput. It is set only if large requests to the peer are slow.
    private let bytesPerSecond: Int?

    package init(
        to peer: String, at host: String, blocked: BlockedDirection?, roundTrip: Instant.TimeAmount?,
        bytesPerSecond: Int?, fastestRoundTrip: Instant.TimeAmount = .zero
    ) {
        self.fastestRoundTrip = fastestRoundTrip
        (self.peer, self.host, self.blocked) = (peer, host, blocked)
        (self.roundTrip, self.bytesPerSecond) = (roundTrip, bytesPerSecond)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let nodes = [reporter.node, peer]
        let next = "ping -c 5 \(shellQuoted(host))  # on \(reporter.node)"
        if let blocked {
            let detail =
                blocked == .outbound
                ? """
                Messages from \(reporter.node) do not reach \(peer), although the opposite direction works.
                """
                : "\(reporter.node) receives nothing from \(peer), although other nodes do."
            return [
                Finding(
                    .linkCut, .warning, detail, on: nodes,
                    [
                        Evidence("from", blocked == .outbound ? reporter.node : peer),
                        Evidence("to", blocked == .outbound ? peer : reporter.node),
                    ],
                    effect:
                        """
                        If one of the two nodes is the leader, the other falls behind, which may cause \
                        elections.
                        """,
                    next: "parley gossip detector --endpoints \(reporter.url)  # then check the firewalls")
            ]
        }
        var found: [Finding] = []
        if let roundTrip, roundTrip >= min(max(Self.slowThreshold, fastestRoundTrip * 2), Self.maxRoundTrip) {
            found.append(
                Finding(
                    .linkSlow, .warning,
                    """
                    The round-trip time between \(reporter.node) and \(peer) is \(formatDuration(roundTrip)).
                    """,
                    on: nodes, [Evidence("rtt_ms", roundTrip)],
                    effect:
                        """
                        Each write takes at least one such round trip whenever the leader needs this link \
                        for a quorum.
                        """,
                    next: next))
        }
        if let bytesPerSecond, bytesPerSecond <= Self.lowBandwidthThreshold {
            found.append(
                Finding(
                    .linkThin, .warning,
                    "The link from \(reporter.node) to \(peer) carries at most "
                        + "\(formatBytes(bytesPerSecond)) per second.",
                    on: nodes, [Evidence("bytes_per_second", bytesPerSecond)],
                    effect:
                        "Large values take seconds to replicate, and a node that was down catches up slowly.",
                    next: next))
        }
        return found
    }
}

/// The result of the latest DNS lookup of a peer's host name.
package struct DNSStats: DiagnosticCheck {
    private let peer, authority: String
    private let elapsed: Instant.TimeAmount
    private let isResolved: Bool

    /// `authority` is the host and port from the peer's URL.
    package init(of peer: String, authority: String, elapsed: Instant.TimeAmount, isResolved: Bool) {
        (self.peer, self.authority, self.elapsed, self.isResolved) = (peer, authority, elapsed, isResolved)
    }

    /// The duration from which a lookup counts as slow.
    package static let slowThreshold = Instant.TimeAmount.seconds(1)

    package var isHealthy: Bool { isResolved && elapsed < Self.slowThreshold }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let host = String(authority.prefix { $0 != ":" })
        guard !isHealthy else { return [] }
        let detail =
            isResolved
            ? "\(reporter.node) takes \(formatDuration(elapsed)) to resolve \(host), the host of \(peer)."
            : "\(reporter.node) can't resolve \(host), the host of \(peer)."
        return [
            Finding(
                isResolved ? .nameSlow : .nameNotFound, .warning, detail, on: [reporter.node, peer],
                [Evidence("host", host), Evidence("took_ms", elapsed)],
                effect: isResolved
                    ? """
                    There is no impact until the address of \(peer) changes. The slow DNS lookup then \
                    delays reconnecting.
                    """
                    : "\(reporter.node) can't send anything to \(peer), unless it has a cached address.",
                next: "time getent hosts \(shellQuoted(host))  # on \(reporter.node)")
        ]
    }
}

/// The injected faults that are active.
package struct FaultStats: DiagnosticCheck {
    private let faults: [String]

    /// `faults` holds a description of each active fault.
    package init(_ faults: [String]) { self.faults = faults }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard !faults.isEmpty else { return [] }
        return [
            Finding(
                .faultsAct, .notice, "Injected faults are active: \(formatList(faults)).",
                [Evidence("active", faults.count)],
                effect: "The cluster is degraded until these faults expire or are healed.",
                next: "parley fault heal --endpoints \(reporter.url)")
        ]
    }
}
