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
        ("topics: {t: {retention_ms: 604800000, max_bytes: 64MiB}}", "topics: {t: {}}"),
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
        // A grant moves between roles, a role between users, and a binding gets another name.
        ("roles: {ops: {grants: []}, app: {grants: [{resource: auth, actions: [admin]}]}}", [], true),
        ("roles: {new: {grants: []}}\nusers: {other: {roles: [new]}}", [ResourceID(.role, "app")], true),
        ("bindings: {cd: {issuer: i, user: me, claims: {sub: s}}}", [ResourceID(.binding, "ci")], true),
        (
            "bindings: {a: &b {issuer: i, user_claim: sub, groups: {g: [app]}}, b: *b}", [], true
        ),
        ("roles: {new: {grants: []}}\nusers: {other: {roles: [new]}, third: {}}", [], false),
        ("roles: {ops: {grants: []}}\nlimits: {me: {watches: 1}}", [], false),
        ("owner: o", [ResourceID(.user, "other"), ResourceID(.role, "app")], false),
    ])
    func `changes that can meet in one user are atomic`(text: String, pruned: [ResourceID], isAtomic: Bool)
        throws
    {
        let model: AccessModel = AccessModel(
            resources: try manifest(Self.cluster).declared.mapValues(\.settings), caller: .null)
        let new: Manifest = try manifest(text)
        let changes: [Change] = new.resources.compactMap {
            Change($0.id, from: model.resources[$0.id], to: $0.settings)
        }
        #expect(model.needsTransaction(changes + pruned.map { Change(deleting: $0) }, of: new) == isAtomic)
    }

    @Test func `the caller's permission can move between its roles`() {
        let roles: String = "roles: {ops: {grants: []}, app: {grants: [{resource: auth, actions: [admin]}]}}"
        #expect(check(roles + "\nusers: {me: {roles: [app]}}") == "")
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

    @Test func `a record describes only the keys of its transaction`() throws {
        func item(created: Int64, written: Int64) -> JSONValue {
            .object([.init("create_revision", .integer(created)), .init("revision", .integer(written))])
        }
        let value: String = #"'["a", {"key": "b", "create_revision": 3}]'"#
        let record: KeyRecord = try #require(
            KeyRecord(try yaml("{key: r, revision: 7, version: 1, value: \(value)}")))
        try #require(record.entries.map(\.key) == ["a", "b"])
        let items: [JSONValue] = [
            item(created: 7, written: 9), item(created: 3, written: 7), item(created: 3, written: 9),
        ]
        #expect(items.map { record.describes($0, with: record.entries[0]) } == [true, false, false])
        #expect(items.map { record.describes($0, with: record.entries[1]) } == [false, true, true])
        #expect(items.map(record.wasWritten) == [true, true, false])
        #expect(KeyRecord(try yaml("{key: r, revision: 7, version: 2, value: \(value)}"))?.entries == [])
    }
}
