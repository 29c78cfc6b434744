import ParleyClient
import Primitives
import Testing

@Suite(.timeLimit(.minutes(1))) struct WatchHistoryTests {
    @Test func `a blocking watch passes a node without a history, and ends in another history`() throws {
        let node = try FakeEndpoint(
            .response(200, fields: ["Parley-History: a"], body: "{\"bookmark\":1}\n"),
            .response(200, body: "{\"bookmark\":2}\n"),
            .response(200, fields: ["Parley-History: b"], body: "{\"bookmark\":3}\n"))
        defer { node.stop() }
        let stream = ChangeStream(
            [], from: 1, endpoints: try Endpoint.list(node.url).get(), timeout: .seconds(9))
        var count = 0
        let error = #expect(throws: ClientError.self) {
            try stream.follow(
                pause: {},
                { _ in
                    count += 1
                    return count < 3
                })
        }
        #expect(error?.rejectionCode == "future_revision" && count == 2)
    }
}
