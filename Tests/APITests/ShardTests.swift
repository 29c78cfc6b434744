import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

private let sharding = Sharding { ($0.count, $0.depth) = (3, 1) }

private func route(_ request: HTTP.Request, in name: String = "s") -> ShardRoute {
    let router = ShardRouter(name, sharding, api: api)
    return router.quickRoute(request) ?? router.route(request)
}

private func makeMerger(_ request: HTTP.Request) -> (any ShardMerger)? {
    if case .merged(let merger) = route(request) { merger } else { nil }
}

@Suite struct ShardRouterTests {
    @Test(arguments: [
        ("/kv/a/x", "a"), ("/kv/%61/x", "a"), ("/kv?prefix=a/", "a"), ("/locks/a", "a"),
        ("/watch?prefix=a/b", "a"),
        ("/diff?prefix=a/&from=1", "a"), ("/kv?prefix=a", "merged"), ("/kv?count", "merged"),
        ("/watch", "merged"),
        ("/locks", "merged"), ("/kv?rev=2", "cross_shard"), ("/watch?from=5", "cross_shard"),
        ("/leader", "cross_shard"), ("/tasks", "cross_shard"),
    ])
    func `a read goes to one shard, is merged, or is rejected`(target: String, expected: String) {
        switch route(request(.get, target)) {
        case .shard(let index, _): #expect(expected == "a" && index == sharding.shard(of: Array("a".utf8)))
        case .merged: #expect(expected == "merged")
        case .rejected(let problem): #expect(problem.code.name == expected)
        case .response(let response): Issue.record("unexpected \(response.status)")
        }
    }

    @Test func `ending the restore delay needs a shard`() {
        let result = route(request(.delete, "/locks/restore-delay"), in: "s")
        guard case .rejected = result else {
            Issue.record("\(result)")
            return
        }
    }

    @Test(arguments: 0..<3) func `each shard's restore delay can be ended`(shard: Int) {
        let result = route(request(.delete, "/locks/restore-delay"), in: "s.\(shard)")
        guard case .shard(shard, _) = result else {
            Issue.record("\(result)")
            return
        }
    }

    @Test func `a shard rejects the keys of another`() {
        let other = (sharding.shard(of: Array("a".utf8)) + 1) % 3
        guard case .rejected(let problem) = route(request(.put, "/kv/a/x", body: "v"), in: "s.\(other)")
        else {
            Issue.record("the write was routed")
            return
        }
        #expect(problem.code == .crossShard)
    }
}

@Suite struct ShardMergerTests {
    @Test func `a list reports its pages, and can end early with a token for the rest`() throws {
        let merger = try #require(makeMerger(request(.get, "/kv?limit=100")))
        #expect(merger.bufferedBytes == 0 && merger.paging?.isExport == false)
        let value = String(repeating: "x", count: 300_000)
        for _ in 0..<3 {
            guard case .request(_, let shard) = merger.next() else { continue }
            #expect(merger.endEarly() == nil)
            let page = #"{"revision":1,"items":[{"key":"\#(shard)","value":"\#(value)"}],"next":"t"}"#
            merger.receive(head: Response(status: 200), body: Array(page.utf8), isLast: true, from: shard)
        }
        #expect(merger.bufferedBytes > 3 * value.utf8.count)
        _ = merger.next()
        let page = try JSONValue(parsing: try #require(merger.endEarly()).body)
        #expect(page["items"]?.elements?.count == 1 && page["next"] != nil)
    }
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `a merged watch has every change in its shard's order, however the streams are split`(seed: UInt64)
        throws
    {
        let merger = try #require(makeMerger(request(.get, "/watch?from=1")))
        var random = SeededRandom(seed: seed)
        var streams = (0..<3).map { shard in
            ArraySlice((2...20).flatMap { #"{"revision":\#($0),"events":[{"key":"\#(shard)"}]}\#n"#.utf8 })
        }
        var output: [UInt8] = []
        func drain() {
            while let step = merger.next() { if case .write(let bytes) = step { output += bytes } }
        }
        drain()
        for shard in 0..<3 {
            merger.receive(head: Response(status: 200), body: [], isLast: false, from: shard)
        }
        while streams.contains(where: { !$0.isEmpty }) {
            let shard = Int(random.next(below: 3))
            let part = streams[shard].prefix(Int(random.next(below: 100)))
            streams[shard].removeFirst(part.count)
            merger.receive(head: nil, body: Array(part), isLast: false, from: shard)
            drain()
        }
        let lines = try output.split(separator: UInt8(ascii: "\n")).map { try JSONValue(parsing: $0) }
        for shard in 0..<3 as Range<UInt64> {
            #expect(
                lines.filter { $0["shard"]?.unsigned == shard }.map { $0["revision"]?.unsigned }
                    == Array(2...20))
        }
        #expect(lines.last?["position"]?.string == "p21.21.21")
    }

    @Test(arguments: [
        (HTTP.Method.get, "/kv?count", 503), (.get, "/kv", 503), (.delete, "/kv?prefix=a", 504),
    ])
    func `a failed shard fails the request, and is named`(method: HTTP.Method, target: String, status: Int)
        throws
    {
        let merger = try #require(makeMerger(request(method, target)))
        var response: Response?
        while response == nil, let step = merger.next() {
            switch step {
            case .request(_, shard: 1): merger.fail(Problem(.namespaceUnavailable), from: 1)
            case .request(_, let shard):
                let body = Array(#"{"revision":1,"count":0,"deleted":0,"items":[]}"#.utf8)
                merger.receive(head: Response(status: 200), body: body, isLast: true, from: shard)
            case .respond(let sent): response = sent
            default: break
            }
        }
        #expect(try Int(#require(response).status) == status)
        #expect(try JSONValue(parsing: response?.body ?? [])["shard"]?.unsigned == 1)
    }
}
