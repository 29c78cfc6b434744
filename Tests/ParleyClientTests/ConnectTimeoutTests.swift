import Primitives
import Testing

@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct ConnectTimeoutTests {
    /// A node whose first connection fails after a delay.
    private struct BusyNode: Transport {
        var delay: Duration?

        mutating func perform(
            _: ParleyRequest, at endpoint: Endpoint, timeout _: Instant.TimeAmount,
            connectTimeout _: Instant.TimeAmount
        ) -> TransportResult {
            guard let delay = delay.take() else {
                return .answered(ParleyResponse(status: 200, headers: [], body: [], endpoint: endpoint))
            }
            RetryPolicy.sleep(until: .now + delay)
            return .failed(reason: "no connection", mayHaveArrived: false)
        }
    }

    @Test(arguments: [(1, 60, true), (1, 1, false), (0, 60, false)])
    func `only a connect timeout is retried, within the request's timeout`(
        delay: Int, timeout: Int, succeeds: Bool
    ) throws {
        var client = ClusterClient(
            endpoints: try Endpoint.list("http://127.0.0.1:1").get(), timeout: .seconds(timeout),
            transport: BusyNode(delay: .seconds(delay)))
        let response = try? client.perform(ParleyRequest("PUT", "/kv/a"))
        #expect((response != nil) == succeeds)
    }
}
