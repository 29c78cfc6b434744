import HTTP
import Testing

@testable import API

@Suite struct NamespaceRoutingTests {
    @Test(arguments: [
        ("/ns/a/kv/x", "a /kv/x"), ("/api/v1/ns/a/kv", "a /kv"), ("/ns/a/api/v1/txn", "a /txn"),
        ("/ns/a/", "a /"),
        ("/ns/a/api/v1", "a /"), ("/ns/a/kv/ns/b/c", "a /kv/ns/b/c"), ("/ns/a", nil), ("/ns/", nil),
        ("/kv/ns/a/b", nil), ("/nsx/a/b", nil),
    ])
    func `a path is split into the namespace and the rest`(path: String, expected: String?) {
        let parts = NamespacePath(Array(path.utf8)).map {
            [$0.name, $0.rest].map { String(decoding: $0, as: UTF8.self) }
        }
        #expect(parts?.joined(separator: " ") == expected)
    }

    /// A new route that stores data would otherwise silently use the default namespace.
    @Test func `only the listed routes ignore the namespace`() {
        let shared = RouteEntry.all.filter { RouteScope($0.method, Array($0.pattern.utf8)[...]) == .cluster }
        #expect(
            Set(shared.map { String($0.pattern.split(separator: "/").first ?? "") }) == [
                "alerts.yaml", "audit", "auth", "clock", "dashboard.json", "detector", "doctor", "faults",
                "gossip", "help", "info", "livez", "ns", "openapi.json", "placement", "problems", "spec",
                "members", "startupz", "top", "version", "ca", "join",
            ])
        #expect(shared.map(\.pattern).filter { $0.hasPrefix("/members") } == ["/members/{name}/check-stop"])
    }

    @Test func `every route declares a scope, and its requests get it`() {
        for route in RouteEntry.all {
            let scope: RouteScope = RouteScope(route.method, ArraySlice(route.pattern.utf8))
            #expect(scope == route.properties.scope, "\(route.name)")
        }
    }

    @Test(arguments: [
        (HTTP.Method.put, "/auth/whoami", RouteScope.namespace), (.get, "/auth/x", .cluster),
        (.get, "/metrics/x", .namespace), (.post, "/metrics", .replica), (.options, "/members", .namespace),
        (.post, "/members/n1/check-stop", .unsupported), (.get, "/state/snapshot", .namespace),
        (.get, "/state/snapshot/x", .unsupported), (.get, "/peer/x", .unsupported), (.get, "/x", .cluster),
    ])
    func `a request without a route goes where similar routes go`(
        method: HTTP.Method, path: String, scope: RouteScope
    ) {
        #expect(RouteScope(method, ArraySlice(path.utf8)) == scope)
    }

    @Test(arguments: ["/%6bv/a", "/auth/%71uotas"])
    func `percent-encoding does not lead out of the namespace`(path: String) {
        #expect(RouteScope(.put, Array(path.utf8)[...]) == .namespace)
    }

    @Test func `relative links get the prefix, and absolute ones don't`() {
        var response = Response(status: 201)
        response.addField("Location", "http://n2/ns/a/kv/x" as String)
        response.addField("Link", "</kv?cursor=1>; rel=\"next\"" as String)
        response.prefixLinks(with: "/ns/a")
        #expect(response.fieldText("location") == "http://n2/ns/a/kv/x")
        #expect(response.fieldText("link") == "</ns/a/kv?cursor=1>; rel=\"next\"")
    }
}
