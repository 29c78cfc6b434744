// Metrics for datagrams, gossip membership and clocks.
import API
import Messaging
import Telemetry

/// The datagram and gossip membership metrics.
struct GossipMetrics {
    private let datagrams: [Metrics.Counter]
    private let rejected: Metrics.Family
    private let events: Metrics.Family
    private let members: Metrics.Family

    init(_ metrics: inout Metrics) {
        datagrams = [
            metrics.counter("parley_datagrams_sent_total", help: "Datagrams sent."),
            metrics.counter(
                "parley_datagrams_unsent_total",
                help:
                    """
                    Datagrams not sent because the kernel rejected them or the receiver's address is unknown.
                    """
            ),
            metrics.counter("parley_datagrams_received_total", help: "Datagrams received and accepted."),
        ]
        rejected = metrics.family(
            "parley_datagrams_refused_total", .counter, help: "Datagrams received and dropped, by reason.",
            labels: ["reason"])
        for reason in DatagramRejection.allCases { _ = metrics.counter(in: rejected, [reason.rawValue]) }
        events = metrics.family(
            "parley_membership_total", .counter,
            help: "Gossip membership events, by kind.", labels: ["event"])
        members = metrics.family(
            "parley_members", .gauge, help: "Other nodes, by their state in this node's gossip view.",
            labels: ["state"])
    }

    func set(_ status: GossipStatus, in metrics: inout Metrics) {
        let counts = [status.datagrams.sent, status.datagrams.unsent, status.datagrams.received]
        for (counter, count) in zip(datagrams, counts) { metrics.set(counter, to: count) }
        for (reason, count) in status.datagrams.rejected {
            metrics.set(metrics.counter(in: rejected, [reason]), to: count)
        }
        for (name, count) in status.counters.named {
            metrics.set(metrics.counter(in: events, [name]), to: count)
        }
        for state in MemberState.allCases {
            let count = status.view.members.count { $0.state == state }
            metrics.set(metrics.gauge(in: members, ["\(state)"]), to: count)
        }
    }
}

/// The clock metrics.
struct ClockMetrics {
    private let isWrong: Metrics.Gauge
    private let correction: Metrics.Gauge
    private let rejected: Metrics.Counter

    init(_ metrics: inout Metrics) {
        isWrong = metrics.gauge(
            "parley_clock_wrong",
            help: "1 if the machine's clock is far from the time that a majority of nodes agree on.")
        correction = metrics.gauge(
            "parley_clock_correction_seconds",
            help: "Offset added to the machine's clock to match the majority's time.")
        rejected = metrics.counter(
            "parley_clock_refused_total",
            help: "Hybrid timestamps from peers that were rejected for being too far ahead.")
    }

    func set(_ monitor: ClockMonitor, in metrics: inout Metrics) {
        metrics.set(isWrong, to: monitor.isWrong ? 1 : 0)
        metrics.set(correction, to: Double(monitor.correction) / 1_000_000)
        metrics.set(rejected, to: monitor.rejectedCount)
    }
}
