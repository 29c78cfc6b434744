import ConsulAPI
import Telemetry

/// The metrics of the DNS port.
struct DNSMetrics {
    private var responses: [DNSResponse.Code: Metrics.Counter] = [:]
    private let stale: Metrics.Counter

    init(_ metrics: inout Metrics) {
        stale = metrics.counter(
            "parley_dns_stale_responses_total", help: "DNS responses from a state that no leader confirms.")
        let family = metrics.family(
            "parley_dns_responses_total", .counter, help: "DNS responses, by response code.", labels: ["code"]
        )
        for code in DNSResponse.Code.allCases {
            responses[code] = metrics.counter(in: family, [code.mnemonic])
        }
    }

    func record(_ response: DNSResponse, in metrics: inout Metrics) {
        if response.staleness != nil { metrics.increment(stale) }
        if let counter = responses[response.code] { metrics.increment(counter) }
    }
}
