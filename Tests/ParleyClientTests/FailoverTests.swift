import JSON
import Primitives
import Testing

@testable import ParleyClient

@Suite(.timeLimit(.minutes(1))) struct FailoverTests {
    private static let put = #"{"key":"k","revision":7,"version":1}"#

    private func client(_ urls: String..., timeout: Int = 2000) throws -> ClusterClient<CurlTransport> {
        let endpoints = try Endpoint.list(urls.joined(separator: ",")).get()
        return ClusterClient(
            endpoints: endpoints, timeout: .milliseconds(timeout), transport: CurlTransport())
    }

    @Test func `the client skips an unreachable endpoint`() throws {
        let node = try FakeEndpoint(.response(201, body: Self.put))
        defer { node.stop() }
        var client = try client(try FakeEndpoint.unusedAddress(), node.url)
        let result = try client.put([107], [118])
        #expect(result.revision == Revision(7))
        #expect(result.created)
        #expect(node.lines == ["PUT /kv/k?timeout=1999ms HTTP/1.1"] || node.lines.count == 1)
    }

    @Test func `a write rejected with 503 is retried at the next node, once per node`() throws {
        let busy = try FakeEndpoint(
            .response(503, body: #"{"code":"no_leader","detail":"nobody leads","applied":"no"}"#))
        let node = try FakeEndpoint(.response(200, body: Self.put))
        defer {
            busy.stop()
            node.stop()
        }
        var client = try client(busy.url, node.url)
        #expect(try client.put([107], [118]).created == false)
        #expect(busy.requests.count == 1)
        #expect(node.requests.count == 1)
    }

    @Test(arguments: [
        FakeReply.response(504, body: #"{"code":"outcome_unknown","applied":"unknown"}"#), .close,
        .silence(.milliseconds(2500)),
    ])
    func `an idempotent write is retried at another node`(reply: FakeReply) throws {
        let first = try FakeEndpoint(reply)
        let second = try FakeEndpoint(.response(200, body: #"{"renewed":true}"#))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url, timeout: 600)
        try client.renew(.lock, "a/b", token: 7)
        #expect(first.requests.count == 1)
        #expect(second.lines.first?.hasPrefix("POST /locks/a%2Fb/renew?token=7&timeout=") == true)
    }

    @Test func `an acquire goes to one node and returns held, not acquired or an unknown outcome`() throws {
        let node = try FakeEndpoint(
            .response(200, body: #"{"token":51}"#),
            .response(409, body: #"{"code":"lock_held","detail":"a has it"}"#),
            .response(503, body: #"{"code":"no_leader"}"#), .close,
            .response(404, body: #"{"code":"lease_not_found"}"#))
        defer { node.stop() }
        var client = try client(node.url, timeout: 300)
        func ask(_ kind: LockKind = .lock) throws -> LockAcquireResult {
            try client.acquire(
                kind, "x", query: [("wait", "5s")], idempotencyKey: "k-1", at: client.endpoints[0])
        }
        guard case .held(51, _) = try ask(), case .inVain = try ask(.semaphore),
            case .open = try ask(.election),
            case .open = try ask()
        else {
            Issue.record("an answer was taken for another")
            return
        }
        #expect(throws: ClientError.self) { _ = try ask() }
        #expect(
            node.lines == [
                "POST /locks/x/acquire?wait=5s HTTP/1.1", "POST /semaphores/x/acquire?wait=5s HTTP/1.1",
                "POST /elections/x/campaign?wait=5s HTTP/1.1", "POST /locks/x/acquire?wait=5s HTTP/1.1",
                "POST /locks/x/acquire?wait=5s HTTP/1.1",
            ])
        #expect(node.requests.allSatisfy { $0.contains("Idempotency-Key: k-1\r\n") })
    }

    @Test(arguments: [
        FakeReply.response(504, body: #"{"code":"outcome_unknown","applied":"unknown"}"#),
        .response(503, body: #"{"code":"shutting_down","applied":"unknown"}"#), .response(500), .close,
        .raw("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"), .raw("not HTTP at all\r\n\r\n"),
        .silence(.milliseconds(2500)), .response(502), .response(503), .response(404, body: "<html>"),
        .response(408), .response(413), .response(421), .response(429),
    ])
    func `a conditional write of unknown outcome is never retried`(reply: FakeReply) throws {
        let first = try FakeEndpoint(reply)
        let second = try FakeEndpoint(.response(200, body: Self.put))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url, timeout: 300)
        let error = #expect(throws: ClientError.self) { _ = try client.put([107], [118], if: .absent) }
        guard case .unknownOutcome? = error else {
            Issue.record("not an unknown outcome: \(String(describing: error))")
            return
        }
        #expect(first.requests.count == 1)
        #expect(second.requests.isEmpty)
        #expect(!first.requests[0].contains("Idempotency-Key"))
    }

    @Test(arguments: [
        FakeReply.response(504, body: #"{"code":"outcome_unknown","applied":"unknown"}"#), .close,
        .silence(.milliseconds(2500)),
    ])
    func `an unconditional put is retried with the same idempotency key`(reply: FakeReply) throws {
        func key(_ node: FakeEndpoint) -> Substring? {
            node.requests.first?.split(separator: "\r\n").first { $0.hasPrefix("Idempotency-Key: put-") }
        }
        let first = try FakeEndpoint(reply)
        let second = try FakeEndpoint(.response(200, body: Self.put))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url, timeout: 600)
        #expect(try client.put([107], [118]).revision == Revision(7))
        #expect(key(first) != nil && key(first) == key(second))
    }

    @Test(arguments: [503, 403, 429])
    func `a write's outcome stays unknown when its retry is rejected as not applied`(status: Int) throws {
        let first = try FakeEndpoint(.close)
        let second = try FakeEndpoint(.response(status, body: #"{"code":"c","applied":"no"}"#))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url)
        let error = #expect(throws: ClientError.self) { _ = try client.put([107], [118]) }
        guard case .unknownOutcome? = error else {
            Issue.record("not an unknown outcome: \(String(describing: error))")
            return
        }
        #expect(first.requests.count == 1 && second.requests.count == 1)
    }

    @Test func `an unknown-outcome error includes the request ID`() throws {
        let node = try FakeEndpoint(
            .response(
                504, fields: ["Parley-Request-Id: 01JD"], body: #"{"code":"outcome_unknown","detail":"lost"}"#
            ))
        defer { node.stop() }
        var client = try client(node.url)
        let error = #expect(throws: ClientError.self) { _ = try client.delete([107]) }
        #expect("\(error.map { "\($0)" } ?? "")".hasSuffix("outcome_unknown: lost (request 01JD)"))
    }

    @Test(arguments: [
        FakeReply.response(504), .response(500), .response(503), .close,
        .raw("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx"),
        .silence(.milliseconds(1500)),
    ])
    func `a read is retried at the next node after a server or connection failure`(reply: FakeReply) throws {
        let first = try FakeEndpoint(reply)
        let second = try FakeEndpoint(.response(200, fields: ["ETag: \"42\""], body: "value"))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url, timeout: 600)
        let found = try client.get([107])
        #expect(found?.value == Array("value".utf8))
        #expect(found?.revision == Revision(42))
        #expect(first.requests.count == 1)
    }

    @Test func `a definite rejection is not retried at another node`() throws {
        let first = try FakeEndpoint(
            .response(
                412, body: #"{"code":"precondition_failed","detail":"at 44","status":412,"applied":"no"}"#))
        let second = try FakeEndpoint(.response(200, body: Self.put))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url)
        let error = #expect(throws: ClientError.self) {
            _ = try client.put([107], [118], if: .revision(Revision(42)))
        }
        guard case .refused(let problem)? = error else {
            Issue.record("not refused")
            return
        }
        #expect(problem.status == 412)
        #expect(problem.code == "precondition_failed")
        #expect(second.requests.isEmpty)
        #expect(first.requests[0].contains("\r\nIf-Match: \"42\"\r\n"))
    }

    @Test func `the client tries the last responsive node first`() throws {
        let first = try FakeEndpoint(.response(503))
        let second = try FakeEndpoint(.response(200, body: "x"))
        defer {
            first.stop()
            second.stop()
        }
        var client = try client(first.url, second.url)
        for _ in 0..<3 { _ = try client.get([107]) }
        #expect(first.requests.count == 1)
        #expect(second.requests.count == 3)
    }

    @Test func `when no node is available, the error lists each node's reason`() throws {
        let absent = try FakeEndpoint.unusedAddress()
        let busy = try FakeEndpoint(
            .response(503, body: #"{"code":"no_quorum","detail":"two of three are gone"}"#))
        defer { busy.stop() }
        var client = try client(absent, busy.url)
        let error = #expect(throws: ClientError.self) { _ = try client.put([107], [118]) }
        guard case .unavailable(let reasons, let problem)? = error else {
            Issue.record("not unavailable")
            return
        }
        #expect(reasons.contains(absent) && reasons.contains(busy.url))
        #expect(problem?.code == "no_quorum")
    }

    @Test func `a get of a missing key returns nil rather than an error`() throws {
        let node = try FakeEndpoint(
            .response(404, body: #"{"code":"key_not_found"}"#), .response(404, body: "proxy"))
        defer { node.stop() }
        var client = try client(node.url)
        #expect(try client.get([107]) == nil)
        // A 404 from a server that is not a node must not be mistaken for a missing key.
        #expect(throws: ClientError.self) { _ = try client.get([107]) }
    }

    @Test func `a listing follows its cursor and decodes both text and base64 fields`() throws {
        let node = try FakeEndpoint(
            .response(
                200,
                body:
                    #"{"revision":9,"items":[{"key":"a","value":"1","revision":3}],"next":"c+/=","count":2}"#),
            .response(200, body: #"{"revision":9,"items":[{"key_b64":"/w==","value_b64":"AAE="}]}"#))
        defer { node.stop() }
        var client = try client(node.url)
        let first = try client.list(prefix: [97, 38, 255], limit: 1)
        #expect(first.items.map(\.key) == [[97]])
        #expect(first.next == "c+/=")
        let second = try client.list(prefix: [97, 38, 255], limit: 1, cursor: first.next)
        #expect(second.items.map(\.key) == [[255]])
        #expect(second.items.map(\.value) == [[0, 1]])
        #expect(second.next == nil)
        #expect(
            node.lines == [
                "GET /kv?prefix=a%26%FF&limit=1 HTTP/1.1",
                "GET /kv?prefix=a%26%FF&limit=1&cursor=c%2B%2F%3D HTTP/1.1",
            ])
    }

    @Test func `dots, slashes and special bytes in a key are preserved in the request path`() throws {
        let node = try FakeEndpoint(.response(200, body: "x"))
        defer { node.stop() }
        var client = try client(node.url)
        for key in ["a/../b", "./x", "a//b/", "ü ?#%2F"] { _ = try client.get(Array(key.utf8)) }
        #expect(
            node.lines == [
                "GET /kv/a/%2E%2E/b HTTP/1.1", "GET /kv/%2E/x HTTP/1.1", "GET /kv/a//b/ HTTP/1.1",
                "GET /kv/%C3%BC%20%3F%23%252F HTTP/1.1",
            ])
    }

    @Test func `status queries every member and reports the unreachable ones`() throws {
        let absent = try FakeEndpoint.unusedAddress()
        let report = #"{"term":4,"leader":"n1","revision":12,"commit_index":15,"health":"degraded"}"#
        let members = #"{"items":[{"name":"n1","url":"URL"},{"name":"n2","url":"\#(absent)"}]}"#
        let node = try FakeEndpoint(
            .response(200, body: members.replacing("URL", with: "http://n1.invalid:1")),
            .response(200, fields: ["Parley-Node: n1"], body: report))
        defer { node.stop() }
        var client = try client(node.url)
        let nodes = try client.status()
        // n1's advertised URL is unreachable from here, but the endpoint turns out to be n1.
        #expect(nodes.map(\.name) == ["n1", "n2"])
        #expect(nodes[0].report?.commitIndex == 15)
        #expect(nodes[1].report == nil && nodes[1].failure != nil)
    }

    @Test(arguments: [
        (#"{"id":"b","history":"1"}"#, true), (#"{"id":"a","history":"2"}"#, true), (#"{"id":"a"}"#, false),
    ])
    func `status recognizes a node of another cluster at a member's URL`(report: String, isForeign: Bool)
        throws
    {
        let own = #"{"id":"a","history":"1"}"#
        let first = try FakeEndpoint(.response(200, fields: ["Parley-Node: n1"], body: report))
        let second = try FakeEndpoint(.response(200, fields: ["Parley-Node: n2"], body: own))
        let members = #"{"items":[{"name":"n1","url":"\#(first.url)"},{"name":"n2","url":"\#(second.url)"}]}"#
        let third = try FakeEndpoint(
            .response(200, body: members), .response(200, fields: ["Parley-Node: n3"], body: own))
        defer { for node in [first, second, third] { node.stop() } }
        var client = try client(third.url)
        let nodes = try client.status()
        #expect(nodes.map(\.name) == ["n1", "n2", "n3"])
        #expect(nodes.map(\.isForeign) == [isForeign, false, false])
        #expect((nodes[0].report == nil) == isForeign)
    }

    @Test(arguments: [(401, "unauthenticated"), (400, "cross_shard")])
    func `status reports a rejection as such, not as an unavailable cluster`(status: Int, code: String) throws
    {
        let body = #"{"code":"\#(code)","status":\#(status),"detail":"rejected"}"#
        let node = try FakeEndpoint(.response(status, body: body), .response(status, body: body))
        defer { node.stop() }
        var client = try client(node.url)
        let error = #expect(throws: ClientError.self) { try client.status() }
        guard case .refused(let problem) = error else { throw try #require(error) }
        #expect(problem.code == code)
    }
}

@Suite struct EndpointTests {
    @Test(arguments: [
        ("127.0.0.1:7071", "http://127.0.0.1:7071"), ("http://a:1/", "http://a:1"),
        ("https://a", "https://a"),
        ("http://[::1]:7071", "http://[::1]:7071"), ("http://p/parley/", "http://p/parley"),
    ])
    func `endpoints are parsed`(text: String, url: String) {
        #expect(Endpoint(text)?.url == url)
    }

    @Test(arguments: [
        "", "http://", "ftp://a", "http://a:0", "http://a:65536", "http://a:x", "http://a b", "http://u@a",
        "http://a?x", "http://a#x", "http://::1", "http://:7071", "http://[]:1",
    ])
    func `an invalid endpoint is rejected`(text: String) {
        #expect(Endpoint(text) == nil)
    }

    @Test func `an endpoint list drops duplicates and names an invalid entry`() throws {
        #expect(try Endpoint.list("a:1, b:2,a:1").get().map(\.url) == ["http://a:1", "http://b:2"])
        guard case .failure(let error) = Endpoint.list("a:1,b:x") else {
            Issue.record("not refused")
            return
        }
        #expect("\(error)" == "\"b:x\" is not of the form http://host:port")
    }
}
