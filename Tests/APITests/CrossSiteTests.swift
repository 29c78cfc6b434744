// Tests of the checks before a request is executed: which site sent it, and whether its body may be parsed.

import API
import HTTP
import Primitives
import Store
import Testing

private let browser = ["User-Agent": "Mozilla/5.0", "Accept-Language": "en"]

@Suite struct `Cross-site requests` {
    private static let foreign: [[String: String]] = [
        ["Origin": "https://other.example"], ["Sec-Fetch-Site": "cross-site"],
        ["Sec-Fetch-Site": "same-site"],
        ["Sec-Fetch-Site": "cross-site", "Referer": "http://n2.example:7070/"],
        browser, browser.merging(["Referer": "http://other.example/n2.example:7070"]) { $1 },
    ]

    private func isDenied(_ plan: Plan) -> Bool {
        if case .response(let response) = plan { response.problem == .originDenied } else { false }
    }

    @Test(arguments: foreign)
    func `cross-site GETs are denied only on routes with side effects`(_ fields: [String: String]) throws {
        var (seen, denied): (Set<String>, Set<String>) = ([], [])
        let probes = ["/livez/loop", "/readyz/loop", "/startupz/loop"].map { request(.get, $0, fields) }
        for request in try exampleRequests(adding: fields) + probes where request.method == .get {
            let (plan, route) = api.planAndRoute(for: request)
            let entry = try #require(route).entry
            seen.insert(entry.name)
            #expect(!plan.hasSideEffects, "\(entry.name)")
            if isDenied(plan) { denied.insert(entry.pattern) }
        }
        #expect(Set(RouteEntry.all.filter { $0.method == .get }.map(\.name)).subtracting(seen) == [])
        #expect(
            denied == [
                "/leases/{id}/hold", "/inbox/{participant}", "/inbox/{participant}/stream", "/snapshots/{id}",
                "/verify",
            ])
        // Cross-check against the permissions in the route table. A subscriber's reads move no cursor.
        let reads = ["readSubscription", "watchSubscription"]
        for entry in RouteEntry.all where entry.method == .get && !reads.contains(entry.name) {
            guard case .permission(let permission, _, _) = entry.authorization,
                permission == .write || permission == .acquire
            else {
                continue
            }
            #expect(denied.contains(entry.pattern), "\(entry.name)")
        }
    }

    @Test(arguments: foreign)
    func `a cross-site HEAD with side effects is denied`(_ fields: [String: String]) {
        #expect(isDenied(plan(.head, "/inbox/b?ack=auto", fields)))
        #expect(!isDenied(plan(.head, "/kv/a", fields)))
    }

    @Test(arguments: [
        [:], ["Origin": "http://n2.example:7070"], ["Sec-Fetch-Site": "same-origin"],
        ["Sec-Fetch-Site": "none"],
        ["User-Agent": "Mozilla/5.0 PowerShell/7.4"],
        browser.merging(["Referer": "http://n2.example:7070/ui/"]) { $1 },
        ["Origin": "http://ops.example", "Sec-Fetch-Site": "cross-site"],
    ])
    func `non-browser, same-origin and allowed-origin requests are not denied`(_ fields: [String: String]) {
        var settings = settings
        settings.corsOrigins = ["http://ops.example"]
        let plan = HTTPAPI(settings: settings).plan(for: request(.get, "/leases/a/hold", fields))
        #expect(plan.hasSideEffects)
    }
}

@Suite struct `Unauthenticated requests` {
    @Test func `body parsing is deferred for unauthenticated requests`() throws {
        var count = 0
        for var request in try exampleRequests() where !request.method.isSafe {
            request.body = Array("{".utf8)
            let (plan, route) = api.planAndRoute(for: request, defersBody: true)
            // The body of a key request is its value and is never parsed.
            if route?.entry.pattern == "/kv/{key...}" { continue }
            if case .deferred = plan { count += 1 } else { Issue.record("\(route?.entry.name ?? "")") }
        }
        #expect(count > 80)
    }

    @Test(arguments: ["/auth/login", "/auth/bootstrap"])
    func `login and bootstrap reject large bodies`(_ target: String) {
        let body = #"{"user":"zoe","password":"secret words"}"# + String(repeating: " ", count: 17_000)
        #expect(immediate(.post, target, body: body)?.code == "content_too_large")
    }

    @Test func `HEAD /leader is public, but GET /leader is not`() throws {
        let route = try #require(api.planAndRoute(for: request(.head, "/leader")).route)
        #expect(HTTPAPI.isPublic(.head, route))
        #expect(!HTTPAPI.isPublic(.get, route) && !HTTPAPI.isPublic(.options, route))
        let opened = RouteIndex.all.filter { HTTPAPI.isPublic(.head, $0) != HTTPAPI.isPublic(.get, $0) }
        #expect(opened == [route])
    }
}
