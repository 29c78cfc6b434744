import Primitives
import Testing

@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct RenewalBudgetTests {
    /// Nodes whose writes take four seconds, without actually waiting.
    private struct SlowNodes: Transport {
        func perform(
            _: ParleyRequest, at endpoint: Endpoint, timeout: Instant.TimeAmount,
            connectTimeout _: Instant.TimeAmount
        ) -> TransportResult {
            guard timeout >= .seconds(4) else { return .failed(reason: "timed out", mayHaveArrived: true) }
            return .answered(ParleyResponse(status: 200, headers: [], body: [], endpoint: endpoint))
        }
    }

    @Test func `a blocking renewal waits for a slow write at the first of five nodes`() throws {
        let endpoints = try Endpoint.list((1...5).map { "http://127.0.0.1:\($0)" }.joined(separator: ","))
            .get()
        var client = ClusterClient(endpoints: endpoints, timeout: .seconds(1), transport: SlowNodes())
        let response = try client.renewing(within: .seconds(8)) { client throws(ClientError) in
            try client.sendChecked(.idempotentPost("/leases/a/renew"))
        }
        #expect(response.endpoint == endpoints[0] && client.timeout == .seconds(1))
    }

    @Test func `an async renewal lets the node use the longest attempt`() async throws {
        let node = try FakeEndpoint(.response(200, body: "{}"))
        defer { node.stop() }
        let sender = RequestSender(try AsyncParley.Configuration(endpoints: [node.url]))
        try await sender.renew(.idempotentPost("/leases/a/renew"), within: .seconds(50))
        #expect(node.lines == ["POST /leases/a/renew?timeout=10000ms HTTP/1.1"])
    }
}
