// Rendering of datagram link statistics.

import JSON
public import Messaging

extension HTTPAPI {
    /// Writes a link's datagram counters for each delivery guarantee.
    func write(_ stats: NodeStatus.Peer.DatagramStats, to json: inout JSONWriter) {
        let counters = stats.counters
        json.name("datagrams")
        json.beginObject()
        json.field("connected", stats.isConnected)
        json.field("rtt_ms", stats.roundTrip)
        json.field("loss_pct", counters[.perfect].lossPercentage)
        json.field("sent", counters.payloadsSent)
        json.field("received", counters.payloadsReceived)
        json.field("refused", counters.malformed + counters.stale + counters.misaddressed)
        json.field("overflows", counters.overflows)
        json.field("restarts", counters.restarts)
        json.name("rungs")
        json.beginObject()
        for guarantee in DeliveryGuarantee.allCases {
            json.name(guarantee.name)
            json.beginObject()
            for (name, count) in counters[guarantee].named { json.field(name, count) }
            json.endObject()
        }
        json.endObject()
        json.endObject()
    }
}

extension DeliveryCounters {
    /// The percentage of transmissions that were retransmissions, which estimates the link's packet loss.
    fileprivate var lossPercentage: Double {
        let all = sent + retransmitted
        return all == 0 ? 0 : (Double(retransmitted) / Double(all) * 1000).rounded() / 10
    }

    /// All counters, with the names used in responses and metrics.
    public var named: [(name: String, count: UInt64)] {
        [
            ("sent", sent), ("retransmitted", retransmitted), ("acknowledged", acknowledged),
            ("delivered", delivered), ("duplicates_dropped", duplicates), ("reordered", reordered),
            ("expired", expired), ("lost", lost), ("refused", rejected),
        ]
    }
}
