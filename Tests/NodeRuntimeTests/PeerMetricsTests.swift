import API
import Telemetry
import Testing
import Transport

@testable import ReplicaRuntime

@Suite struct PeerMetricsTests {
    @Test func `a removed host's series are deleted`() {
        var metrics = Metrics()
        let status = StatusMetrics(&metrics)
        var sample = StatusMetrics.Sample(
            status: NodeStatus(), server: HTTPServer.Counters(), connections: 0, connectionLimit: 0,
            requests: 0, waiters: 0)
        for number in 1...3 {
            sample.status.links = ["voter", "host\(number)"].map { NodeStatus.Peer(name: $0, state: "up") }
            sample.status.links[0].failed = 7
            status.set(sample, in: &metrics)
        }
        let lines = String(decoding: metrics.exposition(.prometheus), as: UTF8.self).split(separator: "\n")
        #expect(
            lines.filter { $0.hasPrefix("parley_peer_requests_failed_total") } == [
                #"parley_peer_requests_failed_total{peer="voter"} 7"#,
                #"parley_peer_requests_failed_total{peer="host3"} 0"#,
            ])
        #expect(lines.count { $0.hasPrefix("parley_peer_") } == 12)
    }
}
