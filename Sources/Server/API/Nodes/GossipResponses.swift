// Responses with a node's SWIM membership view and failure detector state.

import JSON
public import Messaging
public import Primitives

/// A node's gossip view of the other members, with its statistics.
public struct GossipStatus: Sendable {
    /// The counters of the node's datagram socket.
    public struct Datagrams: Sendable {
        /// The numbers of datagrams that the kernel accepted for sending (`sent`), that the kernel refused
        /// (`unsent`), and that this node received and accepted (`received`).
        public var sent, unsent, received: UInt64
        /// Dropped datagrams, by reason.
        public var rejected: [(reason: String, count: UInt64)]

        /// Creates the counters.
        public init(
            sent: UInt64, unsent: UInt64, received: UInt64, rejected: [(reason: String, count: UInt64)]
        ) {
            self.sent = sent
            self.unsent = unsent
            self.received = received
            self.rejected = rejected
        }
    }

    /// The membership view.
    public var view: MembershipView
    /// The protocol's counters.
    public var counters: MembershipCounters
    /// The nodes' names.
    public var names: [NodeID: String]
    /// The socket's counters.
    public var datagrams: Datagrams
    /// The time of this snapshot, on the node's monotonic clock.
    public var at: Instant
    /// The protocol's settings.
    public var options: MembershipOptions

    package init(
        view: MembershipView, counters: MembershipCounters, names: [NodeID: String], datagrams: Datagrams,
        at: Instant, options: MembershipOptions
    ) {
        self.view = view
        self.counters = counters
        self.names = names
        self.datagrams = datagrams
        self.at = at
        self.options = options
    }

    fileprivate func name(of node: NodeID) -> String { names[node] ?? "\(node)" }
}

extension HTTPAPI {
    func write(gossip status: GossipStatus?, to json: inout JSONWriter) {
        guard let status else { preconditionFailure("the gossip status was not collected") }
        json.field("node", status.name(of: status.view.localID))
        json.field("incarnation", text(of: status.view.incarnation))
        json.field("local_health", status.view.health)
        json.field("period_ms", status.options.period.milliseconds)
        json.field("probe_timeout_ms", status.options.probeTimeout.milliseconds)
        json.name("members")
        json.beginArray()
        for member in status.view.members {
            json.beginObject()
            json.field("name", status.name(of: member.id))
            json.field("state", "\(member.state)")
            json.field("incarnation", text(of: member.incarnation))
            json.field("since_ms", (status.at - member.since).milliseconds)
            json.name("suspected_by")
            json.beginArray()
            for node in member.suspectedBy { json.string(status.name(of: node)) }
            json.endArray()
            if let trip = member.roundTrip { json.field("rtt_ms", milliseconds(trip)) }
            if let trip = member.smoothedRoundTrip { json.field("smoothed_rtt_ms", milliseconds(trip)) }
            json.field("local_health", member.health)
            json.endObject()
        }
        json.endArray()
        json.name("counters")
        json.beginObject()
        for (name, count) in status.counters.named { json.field(name, count) }
        json.endObject()
        json.name("datagrams")
        json.beginObject()
        json.field("sent", status.datagrams.sent)
        json.field("unsent", status.datagrams.unsent)
        json.field("received", status.datagrams.received)
        json.name("refused")
        json.beginObject()
        for (reason, count) in status.datagrams.rejected { json.field(reason, count) }
        json.endObject()
        json.endObject()
    }

    func write(detector status: GossipStatus?, to json: inout JSONWriter) {
        guard let status else { preconditionFailure("the gossip status was not collected") }
        json.field("node", status.name(of: status.view.localID))
        json.name("members")
        json.beginArray()
        for member in status.view.members {
            json.beginObject()
            json.field("name", status.name(of: member.id))
            json.field("diagnosis", member.diagnosis.rawValue)
            json.field("reach", member.reachability.rawValue)
            json.field("missed", member.missed)
            json.field("verdict", "\(member.verdict)")
            if let phi = member.phi { json.field("phi", (min(phi, 1_000) * 100).rounded() / 100) }
            if let heard = member.lastHeard { json.field("heard_ms", (status.at - heard).milliseconds) }
            if let heard = member.lastIndirectAck {
                json.field("heard_through_others_ms", (status.at - heard).milliseconds)
            }
            if let paused = member.paused { json.field("paused_ms", paused.milliseconds) }
            json.endObject()
        }
        json.endArray()
        if let pause = status.view.lastPause {
            json.name("own_pause")
            json.beginObject()
            json.field("length_ms", pause.length.milliseconds)
            json.field("ended_ms", (status.at - pause.ended).milliseconds)
            json.endObject()
        }
    }

    private func text(of incarnation: Incarnation) -> String {
        "\(incarnation.process).\(incarnation.refutation)"
    }

    private func milliseconds(_ duration: Instant.TimeAmount) -> Double {
        Double(duration.microseconds) / 1_000
    }
}

extension MembershipCounters {
    /// All counters, with the names used in responses and metrics.
    public var named: [(name: String, count: UInt64)] {
        [
            ("probes", probes), ("acks", acks), ("indirect_probes", indirectProbes),
            ("indirect_acks", indirectAcks), ("nacks", nacks), ("late_acks", lateAcks),
            ("failed_probes", failedProbes), ("dead_probes", deadProbes), ("last_calls", finalPings),
            ("pings", pings), ("helps", pingRequestsServed),
            ("helps_refused", pingRequestsRejected), ("suspicions", suspicions),
            ("suspicions_refuted", suspicionsRefuted), ("deaths", deaths), ("deaths_refuted", deathsRefuted),
            ("objections", selfRefutations), ("pauses", pauses), ("sent", sent), ("bytes_sent", bytesSent),
            ("bytes_received", bytesReceived), ("malformed", malformed),
            ("unknown_senders", unknownSenders), ("unknown_members", unknownMembers),
        ]
    }
}
