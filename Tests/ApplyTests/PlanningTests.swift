import JSON
import Testing

@testable import Apply

@Suite struct PlanningTests {
    private static let cluster: String = """
        issuers: {i: {url: 'https://localhost', audience: a}}
        roles: {ops: {grants: [{resource: auth, actions: [admin]}]}, app: {grants: []}}
        users: {me: {roles: [ops]}, other: {roles: [app]}}
        bindings: {ci: {issuer: i, user: me, claims: {sub: s}}}
        """

    private func details(from old: String, to new: String) throws -> [String]? {
        let resource: Resource = try manifest(new).resources[0]
        return Change(resource.id, from: try manifest(old).resources[0].settings, to: resource.settings)?
            .details
    }

    private func check(_ text: String, pruning pruned: [ResourceID] = []) -> String {
        failure {
            var model: AccessModel = AccessModel(
                resources: try manifest(Self.cluster).declared.mapValues(\.settings),
                caller: try yaml("{user: me, token: {binding: ci}}"))
            let new: Manifest = try manifest(text)
            let changes: [Change] = new.resources.compactMap {
                Change($0.id, from: model.resources[$0.id], to: $0.settings)
            }
            try model.check(changes + pruned.map { Change(deleting: $0) }, of: new)
        }
    }

    @Test(arguments: [
        ("queues: {q: {visibility_ms: 30000, order: fifo}}", "queues: {q: {}}"),
        ("users: {u: {roles: [], max_token_ttl: 1h}}", "users: {u: {max_token_ttl: 60m}}"),
        ("quotas: {a/: {max_bytes: 1024}}", "quotas: {a/: {max_bytes: 1KiB}}"),
        (
            "roles: {r: {grants: [{resource: kv, actions: [read, write]}]}}",
            "roles: {r: {grants: [{resource: 'default/kv:*', actions: [write, read], deny: false}]}}"
        ),
    ])
    func `defaults and spellings are no change`(old: String, new: String) throws {
        #expect(try details(from: old, to: new) == nil)
    }

    @Test(arguments: [
        ("{u: {roles: []}}", ["u", "a", "b"]), ("{u: {roles: [b]}}", ["b", "u", "a"]),
        ("{u: {roles: [b]}, v: {roles: [a]}}", []),
    ])
    func `a role changes after users leave it, and before they join it`(users: String, order: [String]) throws
    {
        let old: String =
            "roles: {a: {grants: []}, b: {grants: []}}\nusers: {u: {roles: [a]}, v: {roles: [b]}}"
        let role: String = "{grants: [{resource: kv, actions: [read]}]}"
        let current: [ResourceID: Tree] = try manifest(old).declared.mapValues(\.settings)
        let new: Manifest = try manifest("roles: {a: \(role), b: \(role)}\nusers: \(users)")
        let changes: [Change] = new.resources.compactMap {
            Change($0.id, from: current[$0.id], to: $0.settings)
        }
        let ordered: [Change] = AccessOrder(changes, from: current, to: new)?.changes ?? []
        #expect(ordered.map(\.id.name) == order)
    }

    @Test(arguments: [false, true])
    func `a denial is in force while the grant that it restricts is`(isReversed: Bool) throws {
        let roles = "roles: {d: {grants: [{resource: 'kv:x', actions: [read], deny: true}]}, a: {grants: "
        var versions = try [
            manifest(roles + "[]}}\nusers: {u: {roles: [a]}}"),
            manifest(roles + "[{resource: kv, actions: [read]}]}}\nusers: {u: {roles: [a, d]}}"),
        ]
        if isReversed { versions.reverse() }
        let current = versions[0].declared.mapValues(\.settings)
        let changes = versions[1].resources.compactMap {
            Change($0.id, from: current[$0.id], to: $0.settings)
        }
        let ordered = AccessOrder(changes, from: current, to: versions[1])?.changes.map(\.id.name)
        #expect(ordered == (isReversed ? ["a", "u"] : ["u", "a"]))
    }

    @Test func `the difference has only what changes, and omitted fields are reset`() throws {
        #expect(
            try details(
                from: "users: {u: {roles: [a, b], max_token_ttl: 1h}}", to: "users: {u: {roles: [b, c]}}")
                == ["- roles: a", "+ roles: c", "- max_token_ttl: \"1h\""])
        #expect(
            try details(from: "queues: {q: {order: fifo, max_length: 5}}", to: "queues: {q: {}}") == [
                "- max_length: 5"
            ])
    }

    @Test(arguments: [
        "users: {me: {roles: [app]}}", "roles: {ops: {grants: []}}",
        "roles: {app: {grants: [{resource: '*', actions: [read], deny: true}]}}\n"
            + "users: {me: {roles: [ops, app]}}",
        "bindings: {ci: {issuer: i, user: other, claims: {sub: s}}}",
        "issuers: {i: {url: 'https://localhost', audience: b}}",
    ])
    func `the caller keeps its access`(text: String) {
        #expect(check(text).contains("your own access"))
    }

    @Test func `references must exist afterwards`() {
        #expect(check("users: {me: {roles: [admin]}}", pruning: [ResourceID(.role, "ops")]) == "")
        #expect(check("users:\n  u:\n    roles: [ap]").hasPrefix("t.yaml:3: user u: the role ap does not"))
        #expect(check("limits: {u: {watches: 1}}").contains("the user u does not exist"))
        #expect(check("owner: o", pruning: [ResourceID(.role, "app")]).contains("user other still needs"))
        #expect(check("owner: o", pruning: [ResourceID(.binding, "ci")]).contains("your own access"))
    }

    @Test func `a record owns only keys that were created with it`() throws {
        let record: KeyRecord? = KeyRecord(try yaml(#"{key: r, revision: 7, version: 1, value: '["a"]'}"#))
        #expect(record?.keys == ["a"])
        #expect(record?.owns(.object([.init("create_revision", .integer(7))])) == true)
        #expect(record?.owns(.object([.init("create_revision", .integer(6))])) == false)
        #expect(KeyRecord(try yaml(#"{key: r, revision: 7, version: 2, value: '["a"]'}"#))?.keys == [])
    }
}
