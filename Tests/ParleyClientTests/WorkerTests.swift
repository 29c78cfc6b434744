import Glibc
import Platform
import Primitives
import Testing

@testable import Commands
@testable import ParleyClient

@Suite struct TailTests {
    @Test func `the tail buffer keeps the end of the output, starting at a character boundary`() {
        var tail = TailBuffer(limit: 5)
        tail.append(Array("abc".utf8))
        #expect(tail.suffix() == Array("abc".utf8) && !tail.isTruncated)
        tail.append(Array("de".utf8))
        #expect(tail.suffix() == Array("abcde".utf8) && !tail.isTruncated)
        tail.append(Array("é€x".utf8))
        #expect(tail.suffix() == Array("€x".utf8) && tail.isTruncated)
        #expect(tail.suffix(2) == Array("x".utf8))
        for _ in 0..<1_000 { tail.append([1, 2, 3]) }
        #expect(tail.suffix() == [2, 3, 1, 2, 3])
        #expect(TailBuffer(limit: 5).suffix() == [])
    }
}

@Suite(.timeLimit(.minutes(1))) struct WorkerClientTests {
    private func client(_ nodes: FakeEndpoint...) throws -> ClusterClient<CurlTransport> {
        let endpoints = try Endpoint.list(nodes.map(\.url).joined(separator: ",")).get()
        return ClusterClient(endpoints: endpoints, timeout: .seconds(2), transport: CurlTransport())
    }

    private let task =
        #"{"id":"t-7","kind":"k","payload":{"n": 1.50},"attempt":1,"max_attempts":3,"#
        + #""token":9,"deadline":"x","timeout_ms":3000}"#

    @Test func `a claimed task carries its payload byte for byte`() throws {
        let node = try FakeEndpoint(
            .response(200, body: task), .response(204), .response(503), .response(400))
        defer { node.stop() }
        var client = try client(node)
        func ask() throws -> TaskClaimResult {
            try client.claimTask(
                for: "w", kinds: ["a", "b"], wait: .seconds(1), idempotencyKey: "k1", at: client.endpoints[0])
        }
        guard case .task(let handout) = try ask() else {
            Issue.record("no task")
            return
        }
        #expect(handout.id == "t-7" && handout.token == 9 && handout.timeout == .seconds(3))
        #expect(handout.payload == Array(#"{"n": 1.50}"#.utf8))
        guard case .none = try ask(), case .open = try ask() else {
            Issue.record("something else")
            return
        }
        #expect(throws: ClientError.self) { try ask() }
        #expect(node.lines[0].hasPrefix("POST /tasks/claim?worker=w&kinds=a%2Cb&wait=1000ms "))
        #expect(node.requests[0].lowercased().contains("idempotency-key: k1"))
    }

    @Test func `a task result is retried at another node with the same idempotency key`() throws {
        let (dead, node) = (try FakeEndpoint(.close), try FakeEndpoint(.response(200, body: "{}")))
        defer {
            dead.stop()
            node.stop()
        }
        var client = try client(dead, node)
        let handout = TaskClaim(
            id: "t-7", kind: "k", payload: [], attempt: 1, maximumAttempts: 3, token: 9, timeout: .seconds(3))
        try client.report(.fail(Array("done".utf8)), of: handout, idempotencyKey: "k2")
        for request in [dead.requests[0], node.requests[0]] {
            #expect(request.hasPrefix("POST /tasks/t-7/fail?token=9"))
            #expect(request.lowercased().contains("idempotency-key: k2") && request.hasSuffix("done"))
        }
    }
}
