import API
import HTTP
import NodeServices
import Primitives
import Replication
import Testing
import Transport

@testable import NodeRuntime
@testable import ReplicaRuntime

@Suite struct ClusterMetricsEndpointTests {
    @Test(arguments: [
        (200, #"{"times_ms":[7]}"#, #""history":{"times_ms":[7]}"#),
        (200, "<html>", #""missing":"unreachable"},"#),
    ])
    func `clients share one query, which outlasts silent peers`(
        _ status: Int, _ body: String, _ expected: String
    ) throws {
        let harness = try ComponentHarness(members: 3)
        let endpoint = ClusterMetricsEndpoint(
            core: harness.base.core, node: harness.base.shared.node, peerChannel: harness.base.peerChannel,
            responder: harness.base.responder,
            validator: PeerValidator(
                core: harness.base.core, gate: harness.base.gate, responder: harness.base.responder,
                submitter: harness.base.submitter), history: { MetricsHistory() })
        let handles = try (0..<3).map { _ in try harness.request(.get, "/metrics/cluster").1 }
        for handle in handles.prefix(2) { endpoint.serve(RequestTraits(), on: handle) }
        endpoint.requestClosed(handles[1])

        let query = try #require(harness.peers.requests.first)
        let report = PeerReport.responded(
            peer: query.peer, batch: query.batch, status: status, body: Array(body.utf8))
        #expect(endpoint.handleReport(report))
        #expect(harness.transport.responses.isEmpty)

        harness.environment.now = endpoint.deadline
        endpoint.expireQuery()
        endpoint.serve(RequestTraits(), on: handles[2])
        #expect(handles.map { harness.transport.text(of: $0).contains(expected) } == [true, false, true])
        #expect(harness.peers.requests.count == 2)
        #expect(endpoint.deadline == .never)
    }
}
