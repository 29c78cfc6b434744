import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct MergedLivenessTests {
    private func start(_ request: HTTP.Request) throws -> any ShardMerger {
        let route = ShardRouter("s", Sharding { $0.count = 3 }, api: api).route(request)
        let merger: (any ShardMerger)? = if case .merged(let merger) = route { merger } else { nil }
        for _ in 0..<3 { _ = merger?.next() }
        return try #require(merger)
    }

    private func output(of merger: any ShardMerger) -> String {
        var bytes: [UInt8] = []
        while let step = merger.next() { if case .write(let part) = step { bytes += part } }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test func `a merged watch sends a heartbeat only when all shards have shown life`() throws {
        let merger = try start(request(.get, "/watch"))
        var head = HTTP.Response(status: 200)
        head.setField("Parley-Revision", 1)
        for shard in 0..<3 { merger.receive(head: head, body: [], isLast: false, from: shard) }
        _ = output(of: merger)
        let hasHeartbeat = [0, 0, 1, 0, 2, 0, 1].map { shard in
            merger.receive(head: nil, body: Array("{\"bookmark\":1}\n".utf8), isLast: false, from: shard)
            return output(of: merger).contains("position")
        }
        #expect(hasHeartbeat == [false, false, false, false, true, false, false])
    }

    @Test(arguments: [#"{"error":{"code":"no_quorum"}}"#, #"{"bye":"shutting_down"}"#])
    func `a merged watch that ends within a revision sends no position`(last: String) throws {
        let merger = try start(request(.get, "/watch?from=1"))
        let head = HTTP.Response(status: 200)
        for shard in 0..<3 { merger.receive(head: head, body: [], isLast: false, from: shard) }
        _ = output(of: merger)
        let lines = #"{"revision":2,"events":[],"more":true}"# + "\n\(last)\n"
        merger.receive(head: nil, body: Array(lines.utf8), isLast: true, from: 0)
        let bytes: [UInt8] = if case .end(let bytes)? = merger.next() { bytes } else { [] }
        #expect(try bytes.split(separator: 10).map { try JSONValue(parsing: $0)["position"] } == [nil, nil])
    }

    @Test(arguments: [true, false])
    func `a merged watch follows a shard that moves, or else says goodbye`(isServed: Bool) throws {
        let merger = try start(request(.get, "/watch"))
        var head = HTTP.Response(status: 200)
        head.setField("Parley-Revision", 1)
        for shard in 0..<3 { merger.receive(head: head, body: [], isLast: false, from: shard) }
        _ = output(of: merger)
        let lines = #"{"revision":5,"events":[]}"# + "\n" + #"{"bye":"shutting_down"}"# + "\n"
        merger.receive(head: nil, body: Array(lines.utf8), isLast: true, from: 1)
        let query: [UInt8] =
            if case .request(let resumed, shard: 1)? = merger.next() { resumed.query } else { [] }
        #expect(String(decoding: query, as: UTF8.self) == "from=6")
        guard isServed else {
            merger.fail(Problem(.namespaceUnavailable), from: 1)
            let bytes: [UInt8] = if case .end(let bytes)? = merger.next() { bytes } else { [] }
            let last = try JSONValue(parsing: try #require(bytes.split(separator: 10).last))
            #expect(last["bye"] != nil && last["position"]?.string?.hasSuffix("2.6.2") == true)
            return
        }
        head.setField("Parley-Revision", 9)
        merger.receive(head: head, body: [], isLast: false, from: 1)
        merger.receive(head: nil, body: Array(#"{"revision":2,"events":[]}\#n"#.utf8), isLast: false, from: 0)
        let text = output(of: merger)
        #expect(text.contains("3.6.2") && !text.contains("bye"))
    }

    @Test func `an export whose shard fails is broken off`() throws {
        let merger = try start(request(.get, "/kv", ["Accept": "application/x-ndjson"]))
        let page = Array(#"{"revision":2,"items":[{"key":"a"}],"next":"x"}"#.utf8)
        for shard in 0..<3 {
            merger.receive(head: HTTP.Response(status: 200), body: page, isLast: true, from: shard)
        }
        while merger.next() != nil {}
        merger.fail(Problem(.namespaceUnavailable), from: 0)
        let last: [UInt8] = if case .abort(let bytes)? = merger.next() { bytes } else { [] }
        #expect(try JSONValue(parsing: last)["error"]?["code"]?.string == "namespace_unavailable")
    }

    @Test(arguments: [
        (["pending", "applied", "expired"], "applied"), (["never", "expired", "never"], "expired"),
        (["never", "pending", "never"], "pending"), (["never", "never", "never"], "never"),
    ])
    func `a request has had no effect only if every shard says so`(outcomes: [String], expected: String)
        throws
    {
        let merger = try start(request(.get, "/requests/\(RequestID(high: 1, low: 1))"))
        for (shard, outcome) in outcomes.enumerated() {
            let body = Array(#"{"outcome":"\#(outcome)"}"#.utf8)
            merger.receive(head: HTTP.Response(status: 200), body: body, isLast: true, from: shard)
        }
        let response: HTTP.Response? =
            if case .respond(let response)? = merger.next() { response } else { nil }
        #expect(try JSONValue(parsing: response?.body ?? [])["outcome"]?.string == expected)
    }
}
