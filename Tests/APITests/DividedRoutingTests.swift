import HTTP
import Primitives
import Testing
import Watches

@testable import API
@testable import Store

/// The namespace `s`, which had no shards up to revision 40, then two up to 70 and 80, and now has four.
private struct Divided {
    var root: Keyspace = Keyspace()
    let leases: LeaseLocations = LeaseLocations()
    let plan: DivisionPlan = DivisionPlan { ($0.id, $0.oldCount, $0.sharding.count) = (ShardID(10), 2, 4) }

    init() {
        root.setHistory(HistoryStamp(origin: nil, id: HistoryID(5), since: .zero))
        var lineage: ShardLineage = ShardLineage()
        lineage.latest = plan
        lineage.layouts = [
            ShardLineage.Layout {
                ($0.shards, $0.history, $0.revisions) = ([ShardID(2)], HistoryID(7), [Revision(40)])
            },
            ShardLineage.Layout {
                ($0.shards, $0.revisions) = ([ShardID(3), ShardID(4)], [Revision(70), Revision(80)])
            },
        ]
        lineage.layouts[0].endedAt = WallTime(milliseconds: 1_000)
        lineage.layouts[1].endedAt = WallTime(milliseconds: 2_000)
        root.coordination.set(RowKey(.shardLineage, "s"), lineage)
    }

    func route(_ method: HTTP.Method, _ target: String, in name: String = "s") -> ShardRoute {
        let shards: [Namespace] = (0..<4).map { index in
            Namespace { ($0.name, $0.residence.shard) = ("s.\(index)", plan.childID(at: index)) }
        }
        let router: ShardRouter = ShardRouter(name, plan.sharding, api: api).naming(
            shards, in: root, leases: leases)
        return router.quickRoute(request(method, target)) ?? router.route(request(method, target))
    }

    /// Returns the steps of the search for a lease, given the time of its grant in each shard that has it.
    func search(_ method: HTTP.Method, _ target: String, in name: String, grants: [Int: Int64]) -> [String] {
        guard case .merged(let search) = route(method, target, in: name) else { return [] }
        var steps: [String] = []
        while let step = search.next() {
            if case .respond(let response) = step { return steps + ["\(response.status)"] }
            if case .forward(_, let shard) = step { return steps + ["forward \(shard)"] }
            guard case .request(let sent, let shard) = step else { continue }
            steps.append("\(sent.method == method ? "ask" : "renew") \(shard)")
            let grant: String? = grants[shard].map {
                #"{"granted_at":"\#(WallTime(milliseconds: $0).rfc3339)"}"#
            }
            search.receive(
                head: Response(status: grant == nil ? 404 : 200),
                body: Array((grant ?? #"{"code":"lease_not_found"}"#).utf8), isLast: true, from: shard)
        }
        return steps
    }

    /// Returns the body of a merged response, given the status and the body from each shard.
    func response(_ method: HTTP.Method, _ target: String, from shards: (Int) -> (Int, String)) -> String {
        guard case .merged(let merger) = route(method, target) else { return "" }
        while let step = merger.next() {
            if case .respond(let response) = step { return String(decoding: response.body, as: UTF8.self) }
            guard case .request(_, let shard) = step else { continue }
            let (status, body): (Int, String) = shards(shard)
            merger.receive(
                head: Response(status: .init(status)), body: Array(body.utf8), isLast: true, from: shard)
        }
        return ""
    }

    /// Returns the queries that the shards get; none if the request is not merged.
    func queries(for target: String) -> [String] {
        guard case .merged(let merger) = route(.get, target) else { return [] }
        var queries: [String] = []
        while case .request(let sent, _)? = merger.next() {
            queries.append(String(decoding: sent.query, as: UTF8.self))
        }
        return queries
    }
}

@Suite struct DividedRoutingTests {
    @Test func `a replayed deletion from before a division counts once`() {
        func deleted(at revision: Int) -> String {
            Divided().response(.delete, "/kv?prefix=d") { _ in
                (200, #"{"deleted":10,"revision":\#(revision)}"#)
            }
        }
        #expect(deleted(at: 40).contains(#""deleted":10,"#))
        #expect(deleted(at: 41).contains(#""deleted":20,"#))
        #expect(deleted(at: 71).contains(#""deleted":30,"#))
        #expect(deleted(at: 81).contains(#""deleted":40,"#))
    }

    @Test func `a watch of a whole shard does not continue without the keys that it has given away`() {
        func isRefused(_ query: String, in name: String) -> Bool {
            guard case .rejected(let problem) = Divided().route(.get, "/watch?\(query)", in: name) else {
                return false
            }
            return problem.code == .compacted
        }
        let two: StreamPosition = StreamPosition(
            [50, 60], history: StreamPosition.history(of: [ShardID(3), ShardID(4)], in: 5))
        for from in ["2", "81", "p81-7", "\(two)"] { #expect(isRefused("from=\(from)", in: "s.1")) }
        for query in ["", "from=1", "from=82", "snapshot"] { #expect(!isRefused(query, in: "s.1")) }
        #expect(!isRefused("from=72", in: "s.0") && !isRefused("from=50", in: "s.3"))
        #expect(["s.0", "s.1"].allSatisfy { !isRefused("key=a&from=50", in: $0) })
    }

    @Test func `an idempotency key is looked up in all shards`() {
        let absent: (Int, String) = (404, #"{"code":"request_not_found"}"#)
        func lookup(_ third: (Int, String)) -> String {
            Divided().response(.get, "/requests/key:k") { $0 == 2 ? third : absent }
        }
        #expect(lookup((200, #"{"outcome":"applied"}"#)).contains(#""outcome":"applied","shard":2"#))
        #expect(lookup(absent).contains("request_not_found"))
        #expect(lookup((503, #"{"code":"namespace_unavailable"}"#)).contains("shard s.2"))
    }

    @Test func `a child refuses its parent's page token`() {
        guard case .shard(1, let sent) = Divided().route(.get, "/kv", in: "s.1") else {
            Issue.record("the list was not routed to its shard")
            return
        }
        func isAccepted(tokenOf list: HTTP.Request) -> Bool? {
            guard case .read(let read) = api.plan(for: list), case .range(let range) = read.target else {
                return nil
            }
            let token: String = CursorPosition(revision: Revision(50), anchor: .key([97])).token(
                for: range.fingerprint)
            guard case .shard = Divided().route(.get, "/kv?cursor=\(token)", in: "s.1") else { return false }
            return true
        }
        #expect(isAccepted(tokenOf: sent) == true)
        #expect(isAccepted(tokenOf: request(.get, "/kv")) == false)
    }

    @Test func `a child continues a watch from its parent's revision`() {
        let divided: Divided = Divided()
        let two: StreamPosition = StreamPosition(
            [50, 60], history: StreamPosition.history(of: [ShardID(3), ShardID(4)], in: 5))
        #expect(divided.queries(for: "/watch?from=\(two)") == ["from=50", "from=60", "from=50", "from=60"])
        for from in ["41", "p41-7"] {
            #expect(divided.queries(for: "/watch?from=\(from)") == Array(repeating: "from=41", count: 4))
        }
        for from in ["42", "p42-7", "p41-8", "p50.60-1"] {
            #expect(divided.queries(for: "/watch?from=\(from)").isEmpty)
        }
    }

    @Test(arguments: ["a", "b", "c", "d", "e", "f"]) func `a parent's name reaches only its children`(
        key: String
    ) {
        let divided: Divided = Divided()
        let shard: Int = divided.plan.sharding.shard(of: Array(key.utf8))
        for addressed in 0..<4 {
            let routed: Int? =
                if case .shard(let index, _) = divided.route(.get, "/kv/\(key)", in: "s.\(addressed)") {
                    index
                } else { nil }
            #expect(routed == (addressed == shard || addressed == shard % 2 ? shard : nil))
        }
    }

    @Test(arguments: ["l-5.1", "web"]) func `a hold finds its lease under the parent's name`(id: String) {
        let steps: [String] = Divided().search(.get, "/leases/\(id)/hold", in: "s.1", grants: [3: 0])
        #expect(steps == ["renew 1", "renew 3", "forward 3"])
    }

    @Test func `a chosen ID does not reach a lease that another shard has granted since`() {
        let divided: Divided = Divided()
        func steps(_ method: HTTP.Method, _ path: String, in name: String, _ grants: [Int: Int64]) -> String {
            divided.search(method, "/leases/web" + path, in: name, grants: grants).joined(separator: ", ")
        }
        #expect(steps(.delete, "", in: "s.1", [3: 2_001]) == "ask 1, renew 3, 404")
        #expect(steps(.post, "/renew", in: "s.1", [3: 2_001]) == "ask 1, ask 3, 404")
        #expect(steps(.delete, "", in: "s.1", [3: 1_500]) == "ask 1, renew 3, forward 3")
        #expect(steps(.post, "/renew", in: "s.1", [1: 3_000, 3: 1_500]) == "ask 1, 200")
        #expect(steps(.delete, "", in: "s", [0: 1_500, 2: 500]) == "renew 0, renew 1, renew 2, forward 2")
    }

    @Test func `a lease is searched among the children, and then remembered`() {
        let divided: Divided = Divided()
        var asked: [Int] = []
        var status: Int = 0
        if case .merged(let search) = divided.route(.post, "/leases/l-5.1/renew", in: "s.1") {
            while status == 0, let step = search.next() {
                if case .respond(let response) = step { status = Int(response.status) }
                guard case .request(_, let shard) = step else { continue }
                asked.append(shard)
                let body: [UInt8] = Array(#"{"code":"lease_not_found"}"#.utf8)
                search.receive(
                    head: Response(status: shard == 3 ? 200 : 404), body: body, isLast: true, from: shard)
            }
        }
        #expect(asked == [1, 3] && status == 200)
        guard case .shard(3, _) = divided.route(.delete, "/leases/l-5.1", in: "s.1") else {
            Issue.record("the lease was searched again")
            return
        }
    }
}
