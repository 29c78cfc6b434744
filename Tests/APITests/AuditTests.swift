// Tests of the audit log: which requests are recorded, which resources they name, and that secrets never
// appear.

import API
import HTTP
import JSON
import Primitives
import Store
import Testing
import Watches

@Suite struct `Audit log` {
    private func requestContext(
        _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
    ) -> AuditedRequest {
        let request = request(method, target, fields, body: body)
        let (plan, route) = api.planAndRoute(for: request)
        return AuditedRequest.of(request, plan, on: route)
    }

    private func line(_ request: AuditedRequest, _ change: (inout AuditRecord) -> Void = { _ in }) throws
        -> JSONValue
    {
        var record = AuditRecord(request)
        change(&record)
        return try JSONValue(parsing: api.line(of: record, .lines))
    }

    @Test(arguments: [
        (HTTP.Method.put, "/kv/a", "x", true), (.delete, "/kv/a", "", true), (.get, "/kv/a", "", false),
        (.post, "/txn", #"{"then":[{"put":{"key":"a","value":"1"}}]}"#, true),
        (.post, "/txn", #"{"then":[{"get":{"key":"a"}}]}"#, false),
        (.post, "/watch", #"{"watches":[{"id":"x","prefix":"a"}]}"#, false),
        (.post, "/leases?ttl=5s", "", true), (.post, "/leases/a/renew", "", false),
        (.get, "/leases/a/hold", "", false), (.post, "/locks/a/renew?token=1", "", false),
        (.post, "/locks/a/release?token=1", "", true), (.post, "/queues/q/receive", "", true),
        (.get, "/inbox/me", "", false), (.get, "/inbox/me?ack=auto", "", true),
        (.put, "/auth/users/zoe", "{}", true), (.put, "/kv/a?nonsense", "x", false),
        (.delete, "/members/n3", "", true), (.delete, "/faults", "", true), (.get, "/faults", "", false),
    ])
    func `requests that change state count as mutating, but reads and renewals do not`(
        _ method: HTTP.Method, _ target: String, _ body: String, _ isChange: Bool
    ) {
        #expect(requestContext(method, target, body: body).isMutating == isChange)
    }

    @Test(arguments: [HTTP.Method.get, .delete])
    func `a secret that is sent instead of a token ID is not recorded`(_ method: HTTP.Method) {
        let secret = String(repeating: "5e", count: 32)
        let record = AuditRecord(requestContext(method, "/auth/tokens/parley-0123456789abcdef-\(secret)"))
        #expect(!String(decoding: api.line(of: record, .lines), as: UTF8.self).contains(secret))
    }

    @Test(arguments: [
        ("/kv/app/db", "app/db"), ("/kv/%61pp%2Fdb", "app/db"), ("/api/v1/kv/app%2fdb", "app/db"),
        ("/kv/../x", "../x"), ("/kv/a%0Ab", "a\nb"),
    ])
    func `a record has the same key name however the path was encoded`(_ target: String, _ name: String)
        throws
    {
        let line = try line(requestContext(.put, target, body: "x"))
        #expect(line["name"]?.string == name && line["route"]?.string == "/kv/{key...}")
    }

    @Test func `a record names two-part resources, binary keys and unknown paths`() throws {
        let link = requestContext(.put, "/faults/links/n1/n2?ttl=1s", body: #"{"drop":1}"#)
        #expect(try line(link)["name"]?.string == "n1/n2")
        #expect(try line(requestContext(.put, "/kv/%ff", body: "x"))["name_b64"]?.string == "/w==")
        let lost = try line(requestContext(.put, "/nowhere/x", body: "x"))
        #expect(lost["route"] == .null && lost["name"]?.string == "/nowhere/x")
    }

    @Test func `a record lists up to 20 keys or recipients from the request body`() throws {
        func items(_ target: String, _ body: String) throws -> [String?]? {
            try line(requestContext(.post, target, body: body))["items"]?.elements?.map(\.string)
        }
        let nested = #"{"then":[{"put":{"key":"a","value":"1"}},{"txn":{"then":[{"delete":{"key":"b"}}]}}]}"#
        #expect(try items("/txn", nested) == ["a", "b"])
        #expect(try items("/messages", #"{"to":["n1","me"],"body":"x"}"#) == ["n1", "me"])
        let lines = (0..<30).map { "{\"key\":\"k\($0)\",\"value\":\"v\"}\n" }.joined()
        #expect(try items("/kv", lines)?.count == 20)
    }

    @Test func `a record includes only the query parameters that identify the target`() throws {
        let range = requestContext(.delete, "/kv?prefix=tmp/")
        #expect(try line(range)["parameters"]?["prefix"]?.string == "tmp/")
        let claim = requestContext(.post, "/elections/e/campaign?candidate=me&value=hidden&ttl=5s")
        let render = try line(claim)["parameters"]
        #expect(render?.members?.map(\.name) == ["candidate"])
    }

    @Test func `a record contains no values, passwords or tokens`() throws {
        let secret = "hidden-9f"
        let requests = [
            requestContext(.put, "/kv/a", body: secret),
            requestContext(
                .put, "/kv/a?password=\(secret)", ["Authorization": "Bearer parley-a-\(secret)"], body: "x"),
            requestContext(.put, "/auth/users/zoe", body: #"{"password":"\#(secret)"}"#),
            requestContext(.post, "/txn", body: #"{"then":[{"put":{"key":"a","value":"\#(secret)"}}]}"#),
            requestContext(.post, "/messages/n1", body: secret),
            requestContext(.post, "/tasks", body: #"{"kind":"k","payload":"\#(secret)"}"#),
            requestContext(.post, "/leases?ttl=5s&meta=\(secret)"),
        ]
        for request in requests {
            let text = String(decoding: api.line(of: AuditRecord(request), .lines), as: UTF8.self)
            #expect(!text.contains(secret), "\(text)")
        }
    }

    @Test func `a record includes the user, address, node, status and request ID`() throws {
        let line = try line(requestContext(.put, "/kv/a", body: "x")) { record in
            (record.principal, record.address) = (Principal(user: "zoe", token: "ab12"), "10.0.0.9")
            (record.status, record.problem) = (403, .permissionDenied)
            record.requestID = RequestID(high: 1, low: 2)
        }
        #expect(line["user"]?.string == "zoe" && line["token"]?.string == "ab12")
        #expect(line["address"]?.string == "10.0.0.9" && line["node"]?.string == "n2")
        #expect(line["status"]?.integer == 403 && line["problem"]?.string == "permission_denied")
        #expect(line["request_id"]?.string == "\(RequestID(high: 1, low: 2))")
    }

    @Test func `a response carries its problem code, even when the error is sent as a stream`() {
        let rejection = api.problem(.permissionDenied, context: Fixture().context)
        #expect(rejection.problem == .permissionDenied && rejection.problem?.isAccessDenial == true)
        let traits = RequestTraits(flags: .events)
        let stream = api.problem(.tooManyWatchers, traits: traits, context: Fixture().context)
        #expect(stream.status == 200 && stream.problem == .tooManyWatchers)
        #expect(HTTP.Response(status: 200).problem == nil)
        for code in ProblemCode.allCases {
            var response = HTTP.Response(status: code.status)
            response.problem = code
            #expect(response.problem == code)
        }
    }

    @Test func `GET /audit lists or streams records and validates its parameters`() throws {
        func ask(_ target: String, _ fields: [String: String] = [:]) throws -> AuditPlan {
            guard case .audit(let request) = plan(.get, target, fields) else {
                throw Unexpected(plan(.get, target, fields))
            }
            return request
        }
        guard case .list(100) = try ask("/audit").mode, case .list(7) = try ask("/audit?max=7").mode else {
            Issue.record("not a list")
            return
        }
        let some = try ask("/audit?user=zoe&after=1f-7&wait=0s&max=3")
        #expect(some.query == AuditQuery(user: "zoe", after: TransitionID(process: 0x1f, number: 7)))
        guard case .follow(.lines, maximum: 3, wait: .zero) = some.mode else {
            Issue.record("not a stream")
            return
        }
        #expect(immediate(.get, "/audit?after=7")?.code == "bad_request")
        #expect(immediate(.get, "/audit?users=zoe")?.json["nearest"]?.string == "user")
    }
}
