import HTTP
import JSON
import Testing

@testable import API

struct BodyParameterTests {
    @Test func `every route reads a documented body, or takes parameters from it`() throws {
        let paths = try #require(immediate(.get, "/openapi.json")?.json["paths"]?.members)
        let operations = paths.flatMap { $0.value.members ?? [] }.map(\.value)
        for route in RouteEntry.all {
            let operation = try #require(operations.first { $0["operationId"]?.string == route.name })
            #expect(route.properties.readsBody == (operation["requestBody"] != nil), "\(route.name)")
            guard !route.properties.readsBody else { continue }
            let target = try #require(operation["x-parley-examples"]?.elements?.first?["target"]?.string)
            let response = immediate(
                route.method, String(target.prefix { $0 != "?" }), body: #"{"pretty":"maybe"}"#)
            #expect(response?.json["parameter"]?.string == "pretty", "\(route.name)")
        }
    }

    @Test(arguments: [
        ("/locks/a/acquire", #"{"ttl":"5m","hold":true,"owner":null}"#, "ttl=5m&hold=true"),
        ("/locks/a/acquire?wait=1s", #"{"ttl_ms":500}"#, "wait=1s&ttl=500ms"),
        ("/locks/a/acquire", "ttl=5m&owner=a+b\r\n", "ttl=5m&owner=a%20b"),
        ("/locks/a/acquire", #"{"owner":"a&ttl=1"}"#, "owner=a%26ttl%3D1"),
        ("/tasks/claim", #"{"kinds":["a","b"]}"#, "kinds=a%2Cb"),
        ("/leases", #"{"TTL":5,"time":null}"#, "ttl=5"), ("/leases?ttl=1s", #"{"ttl":"1s"}"#, "ttl=1s"),
        ("/leases", "ttl=5&hold", "ttl=5&hold=true"), ("/leases", "{}", ""), ("/leases", "null", ""),
        ("/leases", "\n", ""),
    ])
    func `parameters move to the query`(target: String, body: String, query: String) throws {
        let moved = try #require(api.movingBodyParameters(of: request(.post, target, body: body)))
        #expect(String(decoding: moved.query, as: UTF8.self) == query)
        #expect(moved.body.isEmpty)
    }

    @Test(arguments: [
        #"{"if_revision":9}"#, #"{"if_rev":9"#, #"{"if_rev":{}}"#, #"{"if_rev":[]}"#, #"{"revision":9}"#,
        "if_rev=9&a=1%",
    ])
    func `an unreadable condition deletes nothing`(body: String) {
        #expect(immediate(.delete, "/kv/a", body: body)?.status == 400)
    }

    @Test(
        arguments: [
            ("/leases?ttl=5", "text", nil), ("/leases?ttl=5", "[1]", nil),
            ("/leases", #"{"ttl":5,"comment":1}"#, "comment"), ("/leases?ttl=1s", #"{"ttl":"2s"}"#, "ttl"),
            ("/tasks/cancel", #"{"kind":["a"]}"#, "kind"),
            ("/tasks/claim?worker=w", #"{"kinds":[]}"#, "kinds"),
            ("/tasks/claim?worker=w", #"{"kinds":["a",null]}"#, "kinds"), ("/leases?ttl=5", "id=", "id"),
        ] as [(String, String, String?)])
    func `content that would be ignored is rejected`(target: String, body: String, name: String?) throws {
        let response = try #require(immediate(.post, target, body: body))
        #expect(response.status == 400 && response.json["parameter"]?.string == name)
    }
}
