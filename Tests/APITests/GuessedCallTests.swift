import HTTP
import JSON
import Testing

@testable import API

@Suite struct GuessedCallTests {
    /// Sends `METHOD TARGET [BODY]`, and returns the error, if any.
    private func problem(_ call: String, body: String? = nil, on server: HTTPAPI = api) throws -> JSONValue? {
        let parts = call.split(separator: " ", maxSplits: 2).map(String.init)
        let method = try #require(HTTP.Method.allCases.first { $0.name.description == parts[0] })
        let plan = server.plan(for: request(method, parts[1], body: parts.count > 2 ? parts[2] : body))
        guard case .response(let response) = plan else { return nil }
        return response.json
    }

    private static let guesses: [(String, String)] = [
        ("GET /kv/app/?prefix=true", "GET /kv?prefix=app/"),
        ("GET /kv/app/?recurse", "GET /kv?prefix=app/"),
        ("DELETE /kv/app/?recurse=true", "DELETE /kv?prefix=app/"),
        ("DELETE /kv/?recurse", "DELETE /kv?prefix=KEY"),
        ("GET /kv/app/?keys&separator=/", "GET /kv?delimiter=/&prefix=app/&keys"),
        ("PUT /kv/app/x?cas=0 v", "PUT /kv/app/x?if_absent"),
        ("PUT /kv/app/x?cas=7&ttl=30 v", "PUT /kv/app/x?if_rev=7&ttl=30"),
        ("PUT /kv/a?nx&ex=30 v", "PUT /kv/a?ttl=30&if_absent"),
        ("PUT /kv/a?value=1", "PUT /kv/a"),
        ("POST /kv/app/x hello", "PUT /kv/app/x"),
        ("POST /kv/hits/incr", "POST /kv/hits?op=incr"),
        ("GET /kv/app/x?watch=true", "GET /watch?key=app/x"),
        ("GET /kv?prefix=app/&watch=true", "GET /watch?prefix=app/"),
        ("GET /kv/app/x?index=5&wait=30s", "GET /kv/app/x?after=5&wait=30s"),
        ("GET /kv/user:1?raw", "GET /kv/user:1"),
        ("GET /kv?key=app/x", "GET /kv/app/x"),
        ("GET /keys", "GET /kv"),
        ("GET /v1/kv/app/x", "GET /kv/app/x"),
        ("GET /v1/kv/app/?recurse", "GET /kv?prefix=app/"),
        ("GET /v1/kv/?recurse", "GET /kv"),
        ("PUT /v1/kv/app/lead?acquire=s1 me", "POST /locks/app%2Flead/acquire?lease=s1"),
        (#"PUT /v1/session/create {"TTL":"15s"}"#, "POST /leases?ttl=15s"),
        ("PUT /v2/keys/app/x?prevExist=false value=1", "PUT /kv/app/x?if_absent"),
        ("GET /v2/keys/app/?wait=true&recursive=true&waitIndex=7", "GET /watch?from=7&prefix=app/"),
        (#"POST /v3/kv/put {"key":"YXBwL3g=","value":"MQ=="}"#, "PUT /kv/app/x"),
        (#"POST /v3/kv/range {"key":"YS8=","range_end":"YTA="}"#, "GET /kv?start=a/&end=a0"),
        (#"POST /v3/lease/grant {"TTL":30}"#, "POST /leases?ttl=30"),
        (#"POST /v3/lock/lock {"name":"am9i"}"#, "POST /locks/job/acquire"),
        ("GET /set/color/red", "PUT /kv/color"),
        ("GET /watch/app/", "GET /watch?prefix=app/"),
        ("GET /watch/app/x", "GET /watch?key=app/x"),
        ("GET /watch?key=app/&prefix=true", "GET /watch?prefix=app/"),
        ("POST /barriers/b/wait", "POST /barriers/b/arrive?member=MEMBER&wait=1m"),
        ("POST /lock/deploy?ttl=30", "POST /locks/deploy/acquire?ttl=30"),
        ("PUT /locks/deploy", "POST /locks/deploy/acquire"),
        ("DELETE /lock/deploy", "POST /locks/deploy/release?token=TOKEN"),
        ("DELETE /locks/deploy?token=7", "POST /locks/deploy/release?token=7"),
        ("GET /locks/deploy/acquire", "POST /locks/deploy/acquire"),
        ("POST /locks/app/db/acquire", "POST /locks/app%2Fdb/acquire"),
        (#"POST /locks {"name":"deploy"}"#, "POST /locks/deploy/acquire"),
        ("POST /lease?ttl=30", "POST /leases?ttl=30"),
        ("POST /leases/grant?ttl=30", "POST /leases?ttl=30"),
        ("PUT /leases/web/keepalive", "POST /leases/web/renew"),
        ("POST /election/primary", "POST /elections/primary/campaign?candidate=CANDIDATE"),
        ("GET /elections/primary/leader", "GET /elections/primary"),
        ("POST /queue/mail/push hi", "POST /queues/mail"),
        ("POST /queues/mail/messages hi", "POST /queues/mail"),
        ("GET /queues/mail/pop", "POST /queues/mail/receive"),
        ("GET /queues/mail/receive", "POST /queues/mail/receive"),
        ("GET /tasks?status=failed", "GET /tasks?state=failed"),
        ("GET /tasks?status=", "GET /tasks?state=STATE"),
        ("GET /tasks/claim", "POST /tasks/claim?worker=WORKER"),
        ("GET /tasks/next", "POST /tasks/claim?worker=WORKER"),
        ("POST /tasks/mail {}", "POST /tasks"),
        ("POST /tasks/t-1/done", "POST /tasks/t-1/complete?token=TOKEN"),
        ("POST /tasks/t-1/cancel", "DELETE /tasks/t-1"),
        ("GET /kv/%7Bkey%7D%20$(x)%0A'%26/?recurse", "GET /kv?prefix=%7Bkey%7D%20%24%28x%29%0A%27%26/"),
    ]

    @Test(arguments: guesses) func `a guess shows a call that works`(guess: String, right: String) throws {
        let error = try #require(try problem(guess))
        #expect(error["suggestion"]?.string == right)
        #expect(error["detail"]?.string?.contains("; try \(right)") == true && error["nearest"] == nil)
        let filled = right.replacing("TOKEN", with: "7").replacing("STATE", with: "failed")
        #expect(try problem(filled, body: right == "POST /tasks" ? #"{"kind":"a"}"# : "") == nil)
    }

    @Test(arguments: [
        "DELETE /kv/app/?recurse=false", "DELETE /faults/", "GET /kv?prefix=true&limit=0", "GET /nothing",
        "GET /watch/services/web?colour=red", "POST /kv/a?op=incr&by=x", "POST /locks/a/acquire?ttl=x",
    ])
    func `other mistakes get no call`(call: String) throws {
        let error = try #require(try problem(call))
        #expect(error["suggestion"] == nil)
    }

    @Test(arguments: ["app/", "app/*"]) func `a missing directory shows the listing`(key: String) throws {
        #expect(try Fixture().get("/kv/\(key)")?.json["suggestion"]?.string == "GET /kv?prefix=app/")
    }

    @Test(arguments: ["orders", "orders.3"]) func `the call stays in its namespace`(name: String) throws {
        #expect(RouteScope(.post, Array("/lock/a".utf8)[...]) == .namespace)
        let error = try problem("GET /kv/a/?recurse", on: api.inNamespace(name))
        #expect(error?["suggestion"]?.string == "GET /ns/orders/kv?prefix=a/")
    }
}
