import JSON
import Primitives
import Testing

@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct ReconnectionTests {
    private static let change = #"{"revision":8,"events":[]}"# + "\n"

    private func endpoints(_ urls: String...) throws -> [Endpoint] {
        try Endpoint.list(urls.joined(separator: ",")).get()
    }

    @Test func `a client that was connected never gives up, and reports the outage`() throws {
        var events: [ConnectionEvent] = []
        let nodes = try endpoints("http://127.0.0.1:1", "http://127.0.0.1:2")
        var reconnection = Reconnection(endpoints: nodes, timeout: .seconds(5)) { events.append($0) }
        reconnection.succeeded()
        let start = ContinuousClock.now
        var pauses: [Bool] = []
        for step in 0..<5 { pauses.append(try reconnection.failed("down", at: start + .seconds(10 * step))) }
        reconnection.succeeded()
        #expect(pauses == [false, true, false, true, false])
        #expect(
            events == [
                .lost("\(nodes[0]): down"), .stillLost(.seconds(30), "\(nodes[0]): down; \(nodes[1]): down"),
                .restored("\(nodes[1])"),
            ])
    }

    @Test func `a client tries every endpoint before giving up, even if failures are slow`() throws {
        let nodes = try endpoints("http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3")
        var reconnection = Reconnection(endpoints: nodes, timeout: .seconds(5)) { _ in }
        let start = ContinuousClock.now
        _ = try reconnection.failed("slow", at: start)
        _ = try reconnection.failed("slow", at: start + .seconds(6))
        #expect(throws: ClientError.self) { try reconnection.failed("slow", at: start + .seconds(12)) }
    }

    @Test(arguments: [
        #"{"error":{"status":503,"code":"no_quorum"}}"#, #"{"error":{"status":429,"code":"slow_consumer"}}"#,
        #"{"bye":"shutting_down"}"#,
    ])
    func `a watch stream ended by one node resumes at the next node`(lastLine: String) throws {
        let first = try FakeEndpoint(.response(200, body: #"{"bookmark":7}"# + "\n" + lastLine + "\n"))
        let second = try FakeEndpoint(.response(200, body: Self.change))
        defer { for node in [first, second] { node.stop() } }
        let stream = ChangeStream(
            [], from: 3, endpoints: try endpoints(first.url, second.url), timeout: .seconds(1))
        var events: [ConnectionEvent] = []
        try stream.follow(pause: {}, reporting: { events.append($0) }) { $0.json["events"] == nil }
        #expect(first.lines.count == 1 && second.lines == ["GET /watch?wait=5000ms&from=8 HTTP/1.1"])
        #expect(events.count == 2)
    }

    @Test func `a compacted stream is not resumed`() throws {
        let node = try FakeEndpoint(
            .response(200, body: #"{"error":{"status":410,"code":"compacted"}}"# + "\n"))
        defer { node.stop() }
        let stream = ChangeStream([], from: 3, endpoints: try endpoints(node.url), timeout: .seconds(1))
        #expect(throws: ClientError.self) { try stream.follow(pause: {}, reporting: { _ in }) { _ in true } }
        #expect(node.lines.count == 1)
    }
}
