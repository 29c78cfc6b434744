package import Primitives

/// The state of the link to a peer, measured from datagrams and requests.
package struct LineFigures: Judged {
    /// The direction that is blocked even though other nodes reach the peer.
    package enum Cut: String, Sendable {
        /// Messages from this node do not arrive.
        case there = "to"
        /// Messages from the peer do not arrive, or both directions are blocked.
        case back = "from"
    }

    /// The round-trip time from which a link counts as slow. Followers wait half a second for their leader.
    private static let slow = Instant.Span.milliseconds(150)
    /// The throughput up to which a link counts as low-bandwidth, in bytes per second.
    private static let thin = 1 << 20

    private let peer, host: String
    /// The round-trip time of a datagram.
    private let roundTrip: Instant.Span?
    private let cut: Cut?
    /// The measured throughput, if large requests are slow.
    private let carries: Int?

    package init(to peer: String, at host: String, cut: Cut?, roundTrip: Instant.Span?, carries: Int?) {
        (self.peer, self.host, self.cut) = (peer, host, cut)
        (self.roundTrip, self.carries) = (roundTrip, carries)
    }

    package func findings(by witness: Witness) -> [Finding] {
        let nodes = [witness.node, peer]
        let next = "ping -c 5 \(quoted(host))  # on \(witness.node)"
        if let cut {
            let detail =
                cut == .there
                ? "Messages from \(witness.node) do not reach \(peer), although the opposite direction works."
                : "\(witness.node) receives nothing from \(peer), although other nodes do."
            return [
                Finding(
                    .linkCut, .warning, detail, on: nodes,
                    [
                        Fact("from", cut == .there ? witness.node : peer),
                        Fact("to", cut == .there ? peer : witness.node),
                    ],
                    effect:
                        "If one of them is the leader, the other falls behind, which may cause elections.",
                    next: "parley gossip detector --endpoints \(witness.url)  # then check the firewalls")
            ]
        }
        var found: [Finding] = []
        if let roundTrip, roundTrip >= Self.slow {
            found.append(
                Finding(
                    .linkSlow, .warning,
                    "The round-trip time between \(witness.node) and \(peer) is \(words(roundTrip)).",
                    on: nodes, [Fact("rtt_ms", roundTrip)],
                    effect:
                        "Writes take at least that long whenever the leader needs this link for a quorum.",
                    next: next))
        }
        if let carries, carries <= Self.thin {
            found.append(
                Finding(
                    .linkThin, .warning,
                    "The link from \(witness.node) to \(peer) carries at most \(size(carries)) per "
                        + "second.",
                    on: nodes, [Fact("bytes_per_second", carries)],
                    effect:
                        "Large values take seconds to replicate, and a node that was down catches up slowly.",
                    next: next))
        }
        return found
    }
}

/// The result of the latest DNS lookup of a peer's host name.
package struct NameFigures: Judged {
    private let peer, place: String
    private let took: Instant.Span
    private let isFound: Bool

    /// `authority` is the host and port from the peer's URL.
    package init(of peer: String, place: String, took: Instant.Span, isFound: Bool) {
        (self.peer, self.place, self.took, self.isFound) = (peer, place, took, isFound)
    }

    /// The duration from which a lookup counts as slow.
    package static let slow = Instant.Span.seconds(1)

    package var isWell: Bool { isFound && took < Self.slow }

    package func findings(by witness: Witness) -> [Finding] {
        let host = String(place.prefix { $0 != ":" })
        guard !isWell else { return [] }
        let detail =
            isFound
            ? "\(witness.node) takes \(words(took)) to resolve \(host), the host of \(peer)."
            : "\(witness.node) can't resolve \(host), the host of \(peer)."
        return [
            Finding(
                isFound ? .nameSlow : .nameNotFound, .warning, detail, on: [witness.node, peer],
                [Fact("host", host), Fact("took_ms", took)],
                effect: isFound
                    ? """
                    There is no impact until the address of \(peer) changes; reconnecting then takes that \
                    much longer.
                    """
                    : "\(witness.node) can't send anything to \(peer), unless it has a cached address.",
                next: "time getent hosts \(quoted(host))  # on \(witness.node)")
        ]
    }
}

/// The injected faults that are active.
package struct FaultFigures: Judged {
    private let faults: [String]

    /// `faults` holds their descriptions.
    package init(_ faults: [String]) { self.faults = faults }

    package func findings(by witness: Witness) -> [Finding] {
        guard !faults.isEmpty else { return [] }
        return [
            Finding(
                .faultsAct, .notice, "Injected faults are active: \(list(faults)).",
                [Fact("active", faults.count)],
                effect: "The cluster is degraded until these faults expire or are healed.",
                next: "parley fault heal --endpoints \(witness.url)")
        ]
    }
}
