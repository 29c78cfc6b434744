import API
import Messaging
import NodeServices
import Telemetry

/// The metrics of links, broadcasts and events.
struct LinkMetrics {
    private let messages: Metrics.Family
    private let payloads: Metrics.Family
    private let sent: Metrics.Family
    private let broadcasts: Metrics.Family
    private let events: Metrics.Family

    init(_ metrics: inout Metrics) {
        messages = metrics.family(
            "parley_link_messages_total", .counter,
            help: "Messages on the UDP links between nodes, by delivery guarantee (label rung) and event.",
            labels: ["rung", "event"])
        payloads = metrics.family(
            "parley_link_payloads_total", .counter,
            help: "Datagram payloads on the UDP links between nodes, by event.",
            labels: ["event"])
        events = metrics.family(
            "parley_events_total", .counter, help: "Gossiped events, by outcome.",
            labels: ["event"])
        sent = metrics.family(
            "parley_messages_total", .counter,
            help: "Messages from this node to inboxes, by delivery guarantee and result.",
            labels: ["delivery", "result"])
        for delivery in MessageDelivery.allCases {
            for state in MessageRecord.State.allCases {
                _ = metrics.counter(in: sent, [delivery.rawValue, state.rawValue])
            }
        }
        broadcasts = metrics.family(
            "parley_broadcasts_total", .counter,
            help: "Broadcast messages handled by this node, by type of event.",
            labels: ["event"])
    }

    func set(_ counters: MessageCounters, in metrics: inout Metrics) {
        set(counters.links, counters.broadcasts, in: &metrics)
        for (delivery, states) in counters.sent {
            for (state, count) in states {
                metrics.set(metrics.counter(in: sent, [delivery.rawValue, state.rawValue]), to: count)
            }
        }
        set(counters.events, in: &metrics)
    }

    private func set(_ counters: EventCounters, in metrics: inout Metrics) {
        for (name, count) in [
            ("published", counters.published), ("delivered", counters.delivered),
            ("duplicate", counters.duplicates), ("expired", counters.expired), ("evicted", counters.evicted),
            ("given_up", counters.skipped), ("comparison", counters.comparisons),
            ("repair", counters.repairs), ("sent", counters.sent), ("malformed", counters.malformed),
            ("unknown", counters.unknownSenders + counters.unknownOrigins), ("stale", counters.stale),
        ] {
            metrics.set(metrics.counter(in: events, [name]), to: count)
        }
    }

    private func set(
        _ links: [LinkCounters], _ broadcastCounters: BroadcastCounters, in metrics: inout Metrics
    ) {
        for guarantee in DeliveryGuarantee.allCases {
            var sums: [String: UInt64] = [:]
            for link in links {
                for (name, count) in link[guarantee].named { sums[name, default: 0] += count }
            }
            for (name, count) in sums.sorted(by: { $0.key < $1.key }) {
                metrics.set(metrics.counter(in: messages, [guarantee.name, name]), to: count)
            }
        }
        for (name, count) in [
            ("sent", links.reduce(0) { $0 + $1.payloadsSent }),
            ("received", links.reduce(0) { $0 + $1.payloadsReceived }),
            ("malformed", links.reduce(0) { $0 + $1.malformed }),
            ("stale", links.reduce(0) { $0 + $1.stale }),
            ("misaddressed", links.reduce(0) { $0 + $1.misaddressed }),
        ] as [(String, UInt64)] {
            metrics.set(metrics.counter(in: payloads, [name]), to: count)
        }
        for (name, count) in [
            ("broadcast", broadcastCounters.broadcast), ("relayed", broadcastCounters.relayed),
            ("delivered", broadcastCounters.delivered),
            ("duplicate", broadcastCounters.duplicates), ("malformed", broadcastCounters.malformed),
            ("late", broadcastCounters.late),
            ("forgotten", broadcastCounters.evicted), ("overflow", broadcastCounters.overflows),
            ("skipped", broadcastCounters.skipped),
        ] {
            metrics.set(metrics.counter(in: broadcasts, [name]), to: count)
        }
    }
}
