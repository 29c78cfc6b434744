// Tests of each route's required permissions, using the examples in the OpenAPI document.

import API
import Admission
import HTTP
import JSON
import Primitives
import Store
import Testing

/// Returns the example requests in the OpenAPI document.
func exampleRequests(adding extra: [String: String] = [:]) throws -> [HTTP.Request] {
    let document = try JSONValue(parsing: documentOnDisk())
    return try #require(document["paths"]?.members).flatMap { path in
        (path.value.members ?? []).flatMap { $0.value["x-parley-examples"]?.elements ?? [] }
    }.compactMap { example in
        guard
            let method = HTTP.Method.allCases.first(where: {
                $0.name.description == example["method"]?.string
            })
        else { return nil }
        var fields = extra
        for member in example["headers"]?.members ?? [] { fields[member.name] = member.value.string }
        return request(method, example["target"]?.string ?? "", fields, body: example["body"]?.string)
    }
}

@Suite struct `Demands` {
    /// The public routes. All others require authentication.
    static let open = [
        "specifications", "specification", "livez", "livezCheck", "readyz", "readyzCheck", "startupz",
        "startupzCheck", "health", "metrics", "root", "help", "helpTopic", "problems", "problem", "openAPI",
        "version", "getAuthorities", "joinCluster", "issueCertificate", "bootstrap", "loginWithJWT",
        "listSignOns", "signOn", "pageRedirect", "page", "pageFile",
        "alerts", "dashboard",
    ]

    @Test func `only probes, static content, bootstrap, joining and issuers allow anonymous access`() {
        #expect(RouteEntry.all.filter { $0.authorization == .anonymous }.map(\.name) == Self.open)
    }

    @Test func `every protected route yields required permissions, never empty for a message`() throws {
        var routes: Set<String> = []
        for request in try exampleRequests() {
            let (plan, route) = api.planAndRoute(for: request)
            let index = try #require(route)
            let needs = api.requiredPermissions(of: request, plan, on: index, kindOf: { _ in nil })
            routes.insert(index.entry.name)
            #expect((needs == nil) == Self.open.contains(index.entry.name), "\(index.entry.name)")
            if case .permission = index.entry.authorization, case .message = plan {} else { continue }
            #expect(needs?.isEmpty == false, "\(index.entry.name)")
        }
        #expect(routes.count > RouteEntry.all.count - 5)
    }

    private func needs(
        _ method: HTTP.Method, _ target: String, body: String? = nil
    ) throws -> [RequiredPermission]? {
        let request = request(method, target, body: body)
        let (plan, route) = api.planAndRoute(for: request)
        return api.requiredPermissions(of: request, plan, on: try #require(route), kindOf: { _ in nil })
    }

    @Test(arguments: [
        (HTTP.Method.get, "/kv/app/db", RequiredPermission(.read, .kv, "app/db")),
        (.get, "/kv/a%2fb", RequiredPermission(.read, .kv, "a/b")),
        (.get, "/api/v1/kv/a%2fb", RequiredPermission(.read, .kv, "a/b")),
        (.get, "/kv/../x", RequiredPermission(.read, .kv, "../x")),
        (.head, "/kv/a", RequiredPermission(.read, .kv, "a")),
        (.delete, "/kv/a", RequiredPermission(.write, .kv, "a")),
        (.options, "/leader", RequiredPermission(.read, .cluster)),
        (.get, "/locks?prefix=a", RequiredPermission(.read, .locks, .all(.prefix([97])))),
        (.get, "/locks", RequiredPermission(.read, .locks)),
        (.get, "/tasks?kind=x", RequiredPermission(.read, .tasks, "x")),
        (.get, "/jobs/j-1", RequiredPermission(.read, .jobs)),
        (.get, "/tasks/t-1", RequiredPermission(.read, .tasks, .some)),
        (.get, "/inbox/node:n1", RequiredPermission(.acquire, .participants, "n1")),
        (.get, "/watch?prefix=", RequiredPermission(.watch, .kv, .some)),
        (.get, "/snapshots/latest", RequiredPermission(.admin, .cluster)),
        (.get, "/raft/log", RequiredPermission(.admin, .cluster)),
        (.post, "/faults/partition?ttl=1s", RequiredPermission(.admin, .cluster)),
    ])
    func `the required permission is derived from the path or parameters`(
        _ method: HTTP.Method, _ target: String, _ permission: RequiredPermission
    )
        throws
    {
        #expect(try needs(method, target) == [permission])
    }

    @Test(arguments: [
        ("/messages/a?from=b", "x"), ("/messages/a?from=b&delivery=logged", "x"),
        ("/messages", #"{"to":"a","from":"b","body":"x"}"#),
        ("/messages?from=node:b", #"{"to":"*","body":"x"}"#),
        ("/messages", #"[{"to":"a","body":"x"},{"to":"a","from":"b","body":"x"}]"#),
        ("/broadcast?abstraction=atomic&from=b", "x"), ("/broadcast?abstraction=reliable&from=b", "x"),
    ])
    func `a sender's name needs acquire on that participant`(_ target: String, _ body: String) throws {
        let needed = try needs(.post, target, body: body)?.filter { $0.permission == .acquire }
        #expect(needed == [RequiredPermission(.acquire, .participants, "b")])
    }

    @Test func `a message needs permission on its recipients, and a step on its participant too`() throws {
        let body = #"{"to":["a","node:n1"],"body":"x"}"#
        #expect(
            try needs(.post, "/messages", body: body)
                == [
                    RequiredPermission(.write, .participants, "a"),
                    RequiredPermission(.write, .participants, "n1"),
                ])
        #expect(
            try needs(.post, "/messages", body: #"{"to":"*","body":"x"}"#) == [
                RequiredPermission(.write, .participants)
            ])
        let step = #"{"send":[{"to":"b","body":"x"}]}"#
        #expect(
            try needs(.post, "/participants/a/step", body: step)
                == [
                    RequiredPermission(.acquire, .participants, "a"),
                    RequiredPermission(.write, .participants, "b"),
                ])
    }

    @Test(arguments: [
        ("Bearer parley-ab12-cd34", "token ab12 cd34"), ("bearer parley-ab12-cd34", "token ab12 cd34"),
        ("Basic em9lOmE6Yg==", "password zoe a:b"), ("Bearer x", "unreadable"),
        ("Bearer parley-a", "unreadable"),
        ("Basic %%", "unreadable"), ("Basic em9l", "unreadable"), ("Digest x", "unreadable"),
        ("x", "unreadable"),
    ])
    func `the Authorization header is parsed into token or password credentials`(
        _ field: String, _ wanted: String
    ) {
        let request = request(.get, "/kv/a", ["Authorization": field])
        let got: String =
            switch api.credentials(of: request, on: api.planAndRoute(for: request).route!) {
            case .none: "none"
            case .malformed: "unreadable"
            case .token(let id, let secret): "token \(id) \(String(decoding: secret.bytes, as: UTF8.self))"
            case .password(let user, let text):
                "password \(user) \(String(decoding: text.bytes, as: UTF8.self))"
            }
        #expect(got == wanted)
    }

    @Test func `renewal, release and admin routes are exempt from rate limits, data routes are not`() {
        let urgent = Set(RouteEntry.all.filter(\.callClass.isRateLimitExempt).map(\.name))
        let some = [
            "renewLock", "releaseLock", "revokeLease", "heartbeatTask", "completePart", "livez", "metrics",
        ]
        #expect(urgent.isSuperset(of: some + ["members", "putUser", "login", "putLimits", "audit"]))
        let others = [
            "putKey", "getKey", "transact", "acquireLock", "grantLease", "claimTasks", "watch", "help",
        ]
        #expect(urgent.isDisjoint(with: others + ["listKeys", "sendMessage", "receiveMessages", "openAPI"]))
    }

    @Test(arguments: [
        (HTTP.Method.put, "/kv/a?timeout=1s&ttl=5s", true), (.put, "/kv/a", false),
        (.put, "/kv/ttl?lease=ttl", false), (.post, "/txn", false), (.put, "/workers/w", true),
        (.put, "/participants/p", true), (.post, "/groups/g/join", true), (.put, "/services/s/i", true),
        (.post, "/services/s/i/warn", true), (.post, "/locks/l/acquire?ttl=5s", false),
    ])
    func `registrations and puts with a TTL may renew`(method: HTTP.Method, target: String, mayRenew: Bool) {
        let request = request(method, target)
        #expect(api.route(of: request) != nil)
        #expect(api.hasRenewalRoute(request, on: api.route(of: request)) == mayRenew)
    }

    @Test func `credentials are read from the body only on login`() {
        for (target, isLogin) in [("/auth/login", true), ("/auth/tokens", false)] {
            let request = request(.post, target, body: #"{"user":"zoe","password":"secret words"}"#)
            let found = api.credentials(of: request, on: api.planAndRoute(for: request).route!)
            if case .password("zoe", _) = found { #expect(isLogin) } else { #expect(!isLogin) }
        }
    }
}

@Suite struct `User, role and token requests` {
    @Test(arguments: [
        (HTTP.Method.put, "/auth/users/a%20b", #"{}"#, "bad_request"),
        (.put, "/auth/users/a", #"{"password":"short"}"#, "invalid"),
        (.put, "/auth/users/a", #"{"pasword":"long enough"}"#, "unknown_parameter"),
        (.put, "/auth/users/a", #"{"password_hash":"scrypt:30:8:5:00:00"}"#, "invalid"),
        (.put, "/auth/users/a", #"{"roles":"x"}"#, "invalid"), (.put, "/auth/users/a", "[", "bad_json"),
        (.put, "/auth/roles/a", #"{}"#, "invalid"),
        (.put, "/auth/roles/a", #"{"grants":[{"resource":"kv","actions":["fly"]}]}"#, "invalid"),
        (.put, "/auth/roles/a", #"{"grants":[{"resource":"keys","actions":["read"]}]}"#, "invalid"),
        (
            .put, "/auth/roles/a", #"{"grants":[{"resource":"kv","actions":["read"],"denny":true}]}"#,
            "unknown_parameter"
        ),
        (.post, "/auth/tokens", #"{"ttl":"soon"}"#, "invalid"),
        (.post, "/auth/tokens", #"{"prefix":"x:y"}"#, "invalid"),
        (.get, "/auth/check?action=fly&resource=kv", "", "bad_request"),
        (.get, "/auth/check?action=read", "", "bad_request"),
        (.put, "/auth/limits/zoe", #"{"requests":5}"#, "unknown_parameter"),
        (.put, "/auth/limits/zoe", #"{"connections":0}"#, "invalid"),
        (.put, "/auth", "", "bad_request"), (.put, "/auth?enabled=perhaps", "", "bad_request"),
    ])
    func `invalid user, role and token requests are rejected`(
        _ method: HTTP.Method, _ target: String, _ body: String, _ code: String
    ) {
        #expect(immediate(method, target, body: body)?.code == code)
    }

    @Test func `requests that involve a password or token reject an idempotency key`() {
        let key = ["Idempotency-Key": "k"]
        #expect(
            immediate(.put, "/auth/users/a", key, body: #"{"password":"long enough"}"#)?.code == "bad_request"
        )
        #expect(immediate(.post, "/auth/tokens", key, body: "{}")?.code == "bad_request")
    }

    @Test func `enabling auth needs an administrator, and a 401 lists the auth schemes`() throws {
        var fixture = Fixture()
        #expect(try fixture.answer(.put, "/auth?enabled=true", body: "").code == "no_administrator")
        #expect(try fixture.get("/auth")?.json["has_administrator"]?.serialized() == Array("false".utf8))
        let refused = api.problem(.unauthenticated, context: fixture.context)
        #expect(refused.status == 401)
        #expect(try challenges(of: refused) == [#"Bearer realm="parley""#, #"Basic realm="parley""#])
        // A script prompts for the password itself; a Basic challenge would make the browser prompt first.
        var traits = RequestTraits()
        traits.flags.insert(.isFromScript)
        let forScript = api.problem(.unauthenticated, traits: traits, context: fixture.context)
        #expect(try challenges(of: forScript) == [#"Bearer realm="parley""#])
    }

    /// The `WWW-Authenticate` headers as they are sent.
    private func challenges(of response: HTTP.Response) throws -> [String] {
        let moment = TickContext(now: .zero, wallTime: WallTime(milliseconds: 0), server: "test")
        var connection = Connection(at: moment)
        connection.received(Array("GET / HTTP/1.1\r\nHost: n\r\n\r\n".utf8), at: moment)
        let request = connection.nextRequest()
        try #require(request != nil)
        connection.respond(response, at: moment)
        let name = "WWW-Authenticate: "
        return String(decoding: connection.output, as: UTF8.self).split(separator: "\r\n")
            .filter { $0.hasPrefix(name) }.map { String($0.dropFirst(name.count)) }
    }
}
