// Tests that cross-site requests are blocked, and that allowed origins are accepted.

import API
import HTTP
import JSON
import Primitives
import Testing

@Suite struct Origins {
    private func api(cors: [String] = []) -> HTTPAPI {
        var settings = settings
        settings.corsOrigins = cors
        return HTTPAPI(settings: settings)
    }

    private func answer(_ plan: Plan) -> HTTP.Response? {
        if case .response(let response) = plan { response } else { nil }
    }

    @Test(arguments: [
        ("http://evil.example", false), ("https://n2.example:7070", true), ("http://n2.example:7070", true),
        ("http://N2.EXAMPLE:7070", true), ("http://n2.example", false),
        ("http://n2.example:7070.evil", false),
        ("null", false), ("ftp://n2.example:7070", false), ("", false), ("http://ops.example", true),
        ("http://n2.example:7070, http://evil.example", false),
    ])
    func `only the same origin or a listed origin may write`(_ origin: String, _ isAllowed: Bool) throws {
        let api = api(cors: ["http://ops.example"])
        for (method, target) in [
            (HTTP.Method.put, "/kv/a"), (.post, "/kv/a?op=incr"), (.delete, "/kv/a"), (.post, "/messages/n1"),
            (.post, "/leader/transfer"), (.post, "/inbox/n1/ack?id=1"), (.post, "/compact?keep=1"),
        ] {
            let response = answer(api.plan(for: request(method, target, ["Origin": origin], body: "{}")))
            #expect((response == nil) == isAllowed, "\(method) \(target)")
            if !isAllowed {
                #expect(response?.status == 403)
                #expect(response?.code == "origin_denied")
                #expect(response?.fieldText("Access-Control-Allow-Origin") == nil)
            }
        }
        #expect(answer(api.plan(for: request(.get, "/kv/a", ["Origin": origin]))) == nil)
    }

    @Test func `CORS response headers are sent only to listed origins`() throws {
        let api = api(cors: ["http://ops.example"])
        var fixture = Fixture()
        fixture.put("a", "1")
        for (origin, isListed) in [("http://ops.example", true), ("http://evil.example", false)] {
            guard case .read(let plan) = api.plan(for: request(.get, "/kv/a", ["Origin": origin])),
                case .response(let response) = api.render(
                    read: plan, keyspace: fixture.keyspace, context: fixture.context)
            else { continue }
            #expect(response.fieldText("Access-Control-Allow-Origin") == (isListed ? origin : nil))
            #expect(response.fieldText("Vary") == (isListed ? "Origin" : nil))
            #expect(response.fieldText("Access-Control-Allow-Credentials") == nil)
            #expect(
                response.fieldText("Access-Control-Expose-Headers")?.contains("Parley-Revision") ?? false
                    == isListed)
            let problem = try #require(answer(api.plan(for: request(.get, "/nothing", ["Origin": origin]))))
            #expect(problem.fieldText("Access-Control-Allow-Origin") == (isListed ? origin : nil))
        }
        let all = self.api(cors: ["*"])
        let version = try #require(answer(all.plan(for: request(.get, "/version", ["Origin": "http://x"]))))
        #expect(version.fieldText("Access-Control-Allow-Origin") == "http://x")
    }

    @Test func `a CORS preflight is granted only for a listed origin`() throws {
        let fields = ["Origin": "http://ops.example", "Access-Control-Request-Method": "PUT"]
        let response = try #require(
            answer(api(cors: ["http://ops.example"]).plan(for: request(.options, "/kv/a", fields))))
        #expect(response.status == 204)
        #expect(response.fieldText("Access-Control-Allow-Origin") == "http://ops.example")
        #expect(response.fieldText("Access-Control-Allow-Methods")?.contains("PUT") == true)
        #expect(response.fieldText("Access-Control-Allow-Headers")?.contains("if-match") == true)
        #expect(response.fieldText("Access-Control-Max-Age") == "600")
        let denied = try #require(answer(api().plan(for: request(.options, "/kv/a", fields))))
        #expect(denied.fieldText("Access-Control-Allow-Origin") == nil)
        #expect(denied.fieldText("Access-Control-Allow-Methods") == nil)
    }

    @Test func `control characters are escaped in response headers`() throws {
        var fixture = Fixture()
        let response = try fixture.answer(.put, "/kv/a%0d%0aSet-Cookie:%20x=1", body: "1")
        #expect(response.fieldText("Set-Cookie") == nil)
        #expect(response.fieldText("Location") == "/kv/a%0D%0ASet-Cookie%3A%20x%3D1")
        let origin = "http://ops.example"
        let evil = try #require(
            answer(api(cors: ["*"]).plan(for: request(.get, "/version", ["Origin": origin + "\u{1}x"]))))
        #expect(evil.fieldText("Access-Control-Allow-Origin") == origin + "%01x")
    }

    @Test func `two Authorization headers are rejected`() throws {
        let fields = [("Host", "n2.example"), ("Authorization", "Bearer a"), ("authorization", "Bearer b")]
        let request = HTTP.Request(method: .get, target: "/version", fields: fields)
        #expect(answer(settings.api.plan(for: request))?.code == "bad_request")
    }
}

extension HTTPAPI.Settings {
    fileprivate var api: HTTPAPI { HTTPAPI(settings: self) }
}
