import API
import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import NodeServices

/// A node's records, and the API that renders them.
private struct Member {
    let trail: AuditTrail
    let api: HTTPAPI
    let name: String

    init(_ number: UInt64) {
        name = "n\(number)"
        trail = AuditTrail(process: number, hasFile: false)
        api = HTTPAPI(
            settings: HTTPAPI.Settings(
                nodeName: name, advertisedURL: "http://n1:1", clusterName: "test", version: "0.1.0"))
    }

    func plan(_ method: HTTP.Method, _ target: String) -> (Plan, AuditedRequest) {
        let body: [UInt8] = method == .put && target.hasPrefix("/kv/") ? [1] : []
        let request = HTTP.Request(method: method, target: target, fields: [("host", "n1")], body: body)
        let (plan, route) = api.planAndRoute(for: request)
        return (plan, .of(request, plan, on: route))
    }

    func record(_ method: HTTP.Method, _ target: String, by user: String, at time: Int64, status: Int = 200) {
        var record = AuditRecord(plan(method, target).1)
        (record.principal, record.status) = (Principal(user: user), status)
        record.time = WallTime(milliseconds: time)
        trail.record(record)
    }
}

@Suite struct `Merged audit log` {
    private let first = Member(1)
    private let second = Member(2)

    private func list(_ query: String, from members: [Member]? = nil) throws -> JSONValue {
        guard case .audit(let plan) = first.plan(.get, "/audit?" + query).0, case .list(let limit) = plan.mode
        else { return .null }
        var merged = MergedAudit(plan, limit: limit, nodes: ["n1", "n2"])
        for member in members ?? [first, second] {
            let name = member.name
            let request = try #require(AuditPageRequest(decoding: merged.request(to: name).encoded[...]))
            let page = member.trail.page(for: request, start: WallTime(milliseconds: 0))
            merged.add(page.encoded(for: request, member.api), from: name)
        }
        return try JSONValue(
            parsing: merged.response(first.api, context: ResponseContext(revision: .zero)).body)
    }

    private func users(_ list: JSONValue) -> [String] {
        (list["items"]?.elements ?? []).compactMap { $0["user"]?.string }
    }

    @Test func `the newest records of all nodes are listed in time order`() throws {
        for time in Int64(1)...6 {
            (time % 3 == 0 ? second : first).record(.put, "/kv/a", by: "u\(time)", at: time)
        }
        let cut = try list("max=4")
        #expect(users(cut) == ["u3", "u4", "u5", "u6"] && cut["more"] == .bool(true))
        #expect(try list("max=6")["more"] == nil)
    }

    @Test func `a cursor skips and repeats nothing, also of a node that was missing`() throws {
        first.record(.put, "/kv/a", by: "old", at: 1)
        var cursor = try #require(try list("max=1")["cursor"]?.string)
        for time in Int64(2)...7 {
            (time % 2 == 0 ? second : first).record(.put, "/kv/a", by: "u\(time)", at: time)
        }
        var seen: [String] = []
        for round in 0..<4 {
            let page = try list("max=2&cursor=\(cursor)", from: round == 0 ? [first] : nil)
            #expect((page["nodes"]?[1]?["missing"] != nil) == (round == 0))
            seen += users(page)
            cursor = try #require(page["cursor"]?.string)
        }
        #expect(seen == ["u3", "u5", "u2", "u4", "u6", "u7"])
        #expect(try list("cursor=n1:9-1")["missed"] == .bool(true))
    }

    @Test func `a key selects its writes and the deletions around it, but not failures`() throws {
        first.record(.put, "/kv/%61%2Fb", by: "put", at: 1)
        second.record(.delete, "/kv?prefix=a/", by: "prefix", at: 2)
        first.record(.delete, "/kv?start=a&end=b", by: "range", at: 3)
        first.record(.delete, "/kv?start=a&end=a/b", by: "outside", at: 4)
        first.record(.put, "/kv/a/bc", by: "longer", at: 5)
        first.record(.put, "/queues/a%2Fb", by: "queue", at: 6)
        for status in [400, 403, 412] { first.record(.put, "/kv/a/b", by: "failed", at: 7, status: status) }
        #expect(users(try list("key=a/b")) == ["put", "prefix", "range"])
        #expect(users(try list("key=a/b&ns=orders")).isEmpty)
    }

    @Test func `a key selects the creation, restore and deletion of its namespace`() throws {
        first.record(.put, "/ns/orders", by: "create", at: 1, status: 201)
        first.record(.put, "/ns/orders", by: "settings", at: 2)
        first.record(.post, "/ns/orders/restore?dry_run", by: "trial", at: 3)
        second.record(.post, "/ns/orders.1/restore", by: "restore", at: 4, status: 202)
        first.record(.delete, "/ns/orders", by: "unconfirmed", at: 5, status: 400)
        first.record(.delete, "/ns/orders?confirm=orders", by: "delete", at: 6)
        first.record(.put, "/ns/other", by: "other", at: 7, status: 201)
        #expect(users(try list("key=a&ns=orders")) == ["create", "restore", "delete"])
        #expect(users(try list("key=a&ns=default")).isEmpty)
    }

    @Test func `a node says from when it has all records`() throws {
        for time in Int64(1)...5_010 { second.record(.put, "/kv/b", by: "zoe", at: time) }
        let nodes = try list("key=a")["nodes"]
        #expect(nodes?[0]?["cause"]?.string == "start" && nodes?[1]?["cause"]?.string == "overflow")
        #expect(nodes?[1]?["since"]?.string == WallTime(milliseconds: 10).rfc3339)
    }
}
