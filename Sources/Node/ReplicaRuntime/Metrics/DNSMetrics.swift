import DNS
import Telemetry

/// The metrics of the DNS port.
struct DNSMetrics {
    private var responses: [DNSResponse.Code: Metrics.Counter] = [:]

    init(_ metrics: inout Metrics) {
        let family = metrics.family(
            "parley_dns_responses_total", .counter, help: "DNS responses, by response code.", labels: ["code"]
        )
        for code in DNSResponse.Code.allCases {
            responses[code] = metrics.counter(in: family, [code.mnemonic])
        }
    }

    func record(_ code: DNSResponse.Code, in metrics: inout Metrics) {
        if let counter = responses[code] { metrics.increment(counter) }
    }
}
