package import Primitives

/// A node's way to another one, as datagrams and requests show it.
package struct LineFigures: Judged {
    /// Which way does not work although others reach the node.
    package enum Cut: String, Sendable {
        /// What this node sends does not arrive.
        case there = "to"
        /// What the other one sends does not, or nothing in either direction.
        case back = "from"
    }

    /// From here on a line is slow: followers wait half a second for their leader.
    private static let slow = Instant.Span.milliseconds(150)
    /// From here on it is thin, in bytes a second.
    private static let thin = 1 << 20

    private let peer, host: String
    /// How long a datagram and its answer take.
    private let roundTrip: Instant.Span?
    private let cut: Cut?
    /// What it carries in a second, if large requests take long.
    private let carries: Int?

    /// The way to a peer on this host.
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
                ? "What \(witness.node) sends to \(peer) does not arrive, though it hears \(peer)."
                : "\(witness.node) hears nothing from \(peer), though other nodes do."
            return [
                Finding(
                    .linkCut, .warning, detail, on: nodes,
                    [
                        Fact("from", cut == .there ? witness.node : peer),
                        Fact("to", cut == .there ? peer : witness.node),
                    ],
                    effect: "If one of them leads, the other one falls behind, and elections may follow.",
                    next: "parley gossip detector --endpoints \(witness.url)  # then look at firewalls")
            ]
        }
        var found: [Finding] = []
        if let roundTrip, roundTrip >= Self.slow {
            found.append(
                Finding(
                    .linkSlow, .warning,
                    "A datagram and its answer take \(words(roundTrip)) between \(witness.node) and \(peer).",
                    on: nodes, [Fact("rtt_ms", roundTrip)],
                    effect: "A write takes that long if its leader needs this line for a majority.",
                    next: next))
        }
        if let carries, carries <= Self.thin {
            found.append(
                Finding(
                    .linkThin, .warning,
                    "The line from \(witness.node) to \(peer) carries no more than \(size(carries)) "
                        + "a second.",
                    on: nodes, [Fact("bytes_per_second", carries)],
                    effect:
                        "Large values take seconds to be copied, and a node that was away comes back late.",
                    next: next))
        }
        return found
    }
}

/// How a peer's name is found.
package struct NameFigures: Judged {
    private let peer, place: String
    /// How long it took last.
    private let took: Instant.Span
    private let isFound: Bool

    /// The name in a peer's URL, as it was looked up last.
    package init(of peer: String, place: String, took: Instant.Span, isFound: Bool) {
        (self.peer, self.place, self.took, self.isFound) = (peer, place, took, isFound)
    }

    /// From when on a lookup is slow.
    package static let slow = Instant.Span.seconds(1)

    /// Whether there is nothing to tell.
    package var isWell: Bool { isFound && took < Self.slow }

    package func findings(by witness: Witness) -> [Finding] {
        let host = String(place.prefix { $0 != ":" })
        guard !isWell else { return [] }
        let detail =
            isFound
            ? "\(witness.node) takes \(words(took)) to find the address of \(host), where \(peer) is."
            : "\(witness.node) finds no address for \(host), where \(peer) should be."
        return [
            Finding(
                isFound ? .nameSlow : .nameNotFound, .warning, detail, on: [witness.node, peer],
                [Fact("host", host), Fact("took_ms", took)],
                effect: isFound
                    ? "Nobody notices until \(peer) gets another address, which is found that much later."
                    : "\(witness.node) can't send anything to \(peer), unless it knows an older address.",
                next: "time getent hosts \(quoted(host))  # on \(witness.node)")
        ]
    }
}

/// Faults that somebody has set on purpose.
package struct FaultFigures: Judged {
    private let faults: [String]

    /// In words.
    package init(_ faults: [String]) { self.faults = faults }

    package func findings(by witness: Witness) -> [Finding] {
        guard !faults.isEmpty else { return [] }
        return [
            Finding(
                .faultsAct, .notice, "Faults that were set on purpose act: \(list(faults)).",
                [Fact("active", faults.count)], effect: "The cluster is as bad as they make it.",
                next: "parley fault heal --endpoints \(witness.url)")
        ]
    }
}
