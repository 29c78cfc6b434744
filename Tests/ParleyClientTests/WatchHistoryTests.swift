import ParleyClient
import Primitives
import Testing

@Suite(.timeLimit(.minutes(1))) struct WatchHistoryTests {
    @Test func `a blocking watch resumes at its last position, and ends in another history`() throws {
        let node = try FakeEndpoint(
            .response(
                200, fields: ["Parley-Revision: 1"], body: #"{"revision":2,"events":[],"more":true}"# + "\n"),
            .response(200, body: #"{"bookmark":2,"position":"p3-a"}"# + "\n"),
            .response(200, body: #"{"error":{"status":410,"code":"compacted"}}"# + "\n"))
        defer { node.stop() }
        let stream = ChangeStream(
            [], at: .now, endpoints: try Endpoint.list(node.url).get(), timeout: .seconds(9))
        let error = #expect(throws: ClientError.self) { try stream.follow(pause: {}, { _ in true }) }
        #expect(error?.rejectionCode == "compacted")
        let starts = node.lines.map { $0.split(separator: " ")[1].split(separator: "&").dropFirst().joined() }
        #expect(starts == ["", "from=2", "from=p3-a"])
    }
}
