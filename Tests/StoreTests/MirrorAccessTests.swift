import Primitives
import Testing

@testable import Store

@Suite struct MirrorAccessTests {
    private var root = GuardedStore()
    private var copy = Keyspace()

    private func update() -> MirrorAccess {
        MirrorAccess(from: root.keyspace.access, to: copy.access, in: "shop")
    }

    private mutating func apply(_ action: MirrorAccess) {
        let index = copy.appliedIndex.next
        let command = Command(
            requestID: RequestID(high: 2, low: index.rawValue), time: WallTime(milliseconds: 1),
            operation: .act(action), principal: Principal.node.text, idempotencyKey: nil)
        _ = copy.apply(encoded: command.encode(), index: index, term: Term(1))
    }

    private func mayRead(_ state: Keyspace, _ principal: String) -> Bool {
        state.authorizer(Principal(principal)).allows(RequiredPermission(.read, .kv, "cart/1"))
    }

    @Test(arguments: [
        ("shop/kv:cart/*", false, true), ("shop/*", false, true), ("shop/kv:other", false, false),
        ("other/*", false, false), ("*", true, false), ("default/kv", true, false),
        ("kv:cart/*", true, false),
    ])
    mutating func `a grant applies in exactly one namespace`(resource: String, inRoot: Bool, inShop: Bool)
        throws
    {
        root.add("ann", [try #require(Grant([.read], to: resource))])
        root.keyspace = try root.keyspace.restored()
        apply(update())
        #expect(mayRead(root.keyspace, "ann") == inRoot)
        #expect(mayRead(copy, "ann") == inShop)
    }

    @Test(arguments: [
        ("shop/*", false, true), ("shop/locks", false, false), ("kv", true, false), ("*", true, false),
        ("default/*", true, false),
    ])
    mutating func `a token's scope applies in exactly one namespace`(
        scope: String, inRoot: Bool, inShop: Bool
    ) {
        let token = GuardedStore.token("t1") {
            $0.scope = Grant(PermissionSet(Permission.allCases), to: scope)
        }
        _ = root.apply(.act(CreateToken { ($0.user, $0.token) = ("root", token) }), by: "root")
        apply(update())
        #expect(mayRead(root.keyspace, "root:t1") == inRoot)
        #expect(mayRead(copy, "root:t1") == inShop)
    }

    @Test(arguments: ["Shop/kv", "/kv", "shop/", "a/b/kv", "shop/nothing"])
    func `an invalid pattern is rejected`(resource: String) { #expect(Grant([.read], to: resource) == nil) }

    @Test mutating func `the copy has no password hashes, and survives a checkpoint`() throws {
        root.add("ann", [try #require(Grant([.read], to: "shop/kv"))])
        _ = root.apply(.act(PutUser { ($0.user, $0.password) = ("ann", Redacted([1, 2])) }), by: "root")
        #expect(!copy.access.mirrors(root.keyspace.access.version))
        apply(update())
        copy = try copy.restored()
        #expect(copy.access.mirrors(root.keyspace.access.version) && copy.access.isEnabled)
        #expect(try #require(copy.access.users["ann"]).password == nil)
    }

    @Test mutating func `an update from a node that is behind does not bring back a user`() {
        root.add("ann", [Grant([.read], to: "shop/kv")!])
        let behind = root.keyspace.access
        apply(update())
        _ = root.apply(.act(DeleteUser { $0.user = "ann" }), by: "root")
        apply(update())
        apply(MirrorAccess(from: behind, to: copy.access, in: "shop"))
        #expect(copy.access.users.keys.sorted() == ["root"])
    }

    /// Adds ann, who has a grant in the namespace, and mallory, who has none.
    private mutating func addTenants() {
        root.add("ann", [Grant([.read], to: "shop/kv")!])
        root.add("mallory", [Grant([.read], to: "bank/kv")!])
        apply(update())
    }

    private func caller(_ principal: String, seenBy replica: Access) -> ResolvedPrincipal {
        ResolvedPrincipal(Principal(principal), in: copy.access, root: replica, at: root.keyspace.lastTime)
    }

    @Test mutating func `the copy has no logins, and nothing of other tenants`() {
        addTenants()
        root.logIn("ann", as: "a")
        root.logIn("mallory", as: "m")
        _ = root.apply(.act(PutUser { ($0.user, $0.roles) = ("ann", ["ann", "mallory"]) }), by: "root")
        #expect(copy.access.users.keys.sorted() == ["ann", "root"])
        apply(update())
        #expect(copy.access.roles.keys.sorted() == ["ann"] && copy.access.users["ann"]?.roles == ["ann"])
        #expect(copy.access.tokens.values.map(\.id) == ["t0"])
        #expect(mayRead(copy, caller("ann:a", seenBy: root.keyspace.access).text))
        let foreign = caller("mallory:m", seenBy: root.keyspace.access)
        #expect(foreign.authorizer.isKnown && !mayRead(copy, foreign.text))
        #expect(!caller("ann:m", seenBy: root.keyspace.access).authorizer.isKnown)
    }

    @Test(arguments: [1, RevokedLogins.maxCount + 1])
    mutating func `a revoked login is refused by a node whose root replica is behind`(count: Int) throws {
        addTenants()
        for number in 0...count { root.logIn("ann", as: "a\(number)") }
        let behind = root.keyspace.access
        let inFlight = caller("ann:a\(count)", seenBy: behind).text
        for number in 1...count { _ = root.apply(.act(RevokeToken { $0.id = "a\(number)" }), by: "ann") }
        apply(update())
        copy = try copy.restored()
        #expect(!caller("ann:a1", seenBy: behind).authorizer.isKnown && !mayRead(copy, inFlight))
        #expect(caller("ann:a0", seenBy: behind).authorizer.isKnown == (count == 1))
        #expect(caller("ann:a0", seenBy: root.keyspace.access).authorizer.isKnown)
    }

    @Test mutating func `an upgrade drops other tenants, and keeps the logins in use`() {
        (root, copy) = (GuardedStore(level: FormatLevel(4)), Keyspace(level: FormatLevel(4)))
        root.add("ann", [Grant([.read], to: "shop/kv")!])
        root.add("mallory", [])
        root.logIn("ann", as: "a")
        // At level 4, a namespace copied all users and their logins.
        for user in root.keyspace.access.users.values { copy.set(user) }
        for token in root.keyspace.access.tokens.values { copy.set(token) }
        #expect(copy.access.users.count == 3)
        _ = root.apply(.coordinate(.agree(.newest)))
        apply(update())
        #expect(copy.access.users["mallory"] == nil && mayRead(copy, "ann:a"))
    }

    @Test mutating func `a large difference takes several updates, and only the last makes the copy current`()
    {
        let grant = Grant([.read], to: .kv, name: [UInt8](repeating: 97, count: 4_000)).moved(to: "shop")
        for number in 0..<3 { root.add("u\(number)", Array(repeating: grant, count: 100)) }
        var count = 0
        while !copy.access.mirrors(root.keyspace.access.version), count < 10 {
            apply(update())
            count += 1
        }
        #expect(count == 3)
        #expect(copy.access.users.count == 4 && copy.access.roles.count == 3)
    }
}
