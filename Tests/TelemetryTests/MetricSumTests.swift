import Telemetry
import Testing

struct MetricSumTests {
    @Test func `each change is added once, and a closed source takes only its gauges along`() {
        var source = Metrics()
        var total = Metrics()
        var earlier = Metrics()
        let requests = source.family("requests_total", .counter, help: "", labels: ["route"])
        let open = source.gauge("open", help: "")
        let latency = source.histogram("latency", help: "")
        _ = source.gauge("term", help: "")
        func contribute() -> [Substring] {
            total.add(source, since: earlier) { $0 == "term" ? nil : $0 }
            earlier = source
            return String(decoding: total.exposition(.prometheus), as: UTF8.self).split(separator: "\n")
        }
        for route in ["a", "b", "a"] {
            source.increment(source.counter(in: requests, [route]))
            source.set(open, to: 3)
            source.observe(1, in: latency)
            #expect(contribute().contains("open 3"))
        }
        source.resetGauges()
        let lines = Set(contribute())
        #expect(lines.isSuperset(of: [#"requests_total{route="a"} 2"#, "open 0", "latency_count 3"]))
        #expect(!lines.contains("term 0"))
    }
}
