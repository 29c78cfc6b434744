import Primitives
import Testing

@testable import Store

private func grant(_ permission: Permission, _ resource: String, deny: Bool = false) -> Grant {
    Grant(PermissionSet([permission]), to: resource, isDenial: deny)!
}

extension GuardedStore {
    @discardableResult fileprivate mutating func run(_ action: any Action, at time: Int64 = 1_000) -> Outcome
    {
        apply(.act(action), by: "root", at: time)
    }

    fileprivate mutating func issue(
        _ id: String, to user: String, _ change: (inout NewToken) -> Void = { _ in }
    ) {
        var create: CreateToken = CreateToken()
        create.user = user
        create.token = Self.token(id, change)
        #expect(run(create).denial == nil)
    }

    fileprivate mutating func recreate(_ user: String, at time: Int64 = 1_000) {
        #expect(run(DeleteUser { $0.user = user }, at: time).denial == nil)
        add(user, keyspace.access.roles[user]?.grants ?? [])
    }

    fileprivate mutating func mirror(_ root: GuardedStore) {
        let update: MirrorAccess = MirrorAccess(from: root.keyspace.access, to: keyspace.access, in: "shop")
        _ = apply(.act(update), by: Principal.node.text)
    }

    fileprivate mutating func bind(group roles: [String]) {
        var put: PutBinding = PutBinding()
        put.binding.name = "staff"
        put.binding.issuer = "idp"
        put.binding.groups = [ClaimBinding.Group { $0.roles = roles }]
        run(PutIssuer { $0.issuer.name = "idp" })
        #expect(run(put).denial == nil)
    }
}

@Suite struct ReusedUserNameTests {
    private var root: GuardedStore = GuardedStore()
    private let key: IdempotencyKey = IdempotencyKey(key: "k", fingerprint: 1)
    private let lease: Store.Operation = .act(GrantLease(LeaseSettings(id: "job", timeToLive: 60_000)))

    private func define() throws -> Store.Operation {
        .act(PutSchedule("s", SchedulePlan(try Cron("* * * * *"), NewTask(kind: "k", payload: [1]))))
    }

    private func grants(in prefix: String) -> [Grant] {
        [
            grant(.acquire, prefix + "leases"), grant(.write, prefix + "schedules"),
            grant(.write, prefix + "tasks"),
        ]
    }

    /// Lets ann create a lease with an idempotency key, and a schedule. Returns the ID of a request.
    private func work(in store: inout GuardedStore) throws -> RequestID {
        #expect(store.apply(lease, by: "ann", once: key).denial == nil)
        #expect(store.apply(try define(), by: "ann").denial == nil)
        let ann = ResolvedPrincipal(Principal("ann"), in: store.keyspace.access, at: store.keyspace.lastTime)
        return RequestID(high: 7, low: 7).sent(by: ann)
    }

    /// Whether ann has the lease, the outcome, the request and the schedule.
    private func belongings(_ request: RequestID, in store: inout GuardedStore) throws -> [Bool] {
        store.keyspace = try store.keyspace.restored()
        let seen: Keyspace = store.keyspace.restricted(to: Principal("ann"))
        let schedule: Schedule = try #require(store.keyspace.schedule("s"))
        return [
            store.apply(.act(RenewLease(id: "job", timeToLive: nil)), by: "ann").denial == nil,
            seen.state(of: .key("k", principal: "")) != .unknown,
            seen.readerDenial(ofRequest: .id(request)) == nil, store.keyspace.isAuthorized(schedule),
        ]
    }

    @Test(arguments: [FormatLevel(5), FormatLevel(6)], [0, 1])
    mutating func `the next user of a name has nothing of the last`(level: FormatLevel, earlier: Int) throws {
        root = GuardedStore(level: level)
        root.add("ann", grants(in: ""))
        for _ in 0..<earlier { root.recreate("ann") }
        var store: GuardedStore = root
        let request: RequestID = try work(in: &store)
        #expect(try belongings(request, in: &store) == [true, true, true, true])
        store.recreate("ann")
        #expect(try belongings(request, in: &store) == Array(repeating: level < FormatLevel(6), count: 4))
        _ = store.apply(try define(), by: "ann")
        #expect(try belongings(request, in: &store).last == true)
    }

    @Test mutating func `a namespace tells a new user from one whose grant has returned`() throws {
        var shop: GuardedStore = GuardedStore()
        shop.keyspace = Keyspace()
        shop.keyspace.skip(index: LogIndex(1), term: Term(1))
        shop.keyspace.skip(index: LogIndex(2), term: Term(1))
        root.add("ann", grants(in: "shop/"))
        root.recreate("ann")
        shop.mirror(root)
        let request: RequestID = try work(in: &shop)
        for granted in [[], grants(in: "shop/")] {
            root.add("ann", granted)
            shop.mirror(root)
        }
        #expect(try belongings(request, in: &shop) == [true, true, true, true])
        root.recreate("ann")
        let early = ResolvedPrincipal(
            Principal("ann"), in: shop.keyspace.access, root: root.keyspace.access, at: root.keyspace.lastTime
        )
        #expect(!early.authorizer.allows(RequiredPermission(.acquire, .leases, "job")))
        shop.mirror(root)
        #expect(try belongings(request, in: &shop) == [false, false, false, false])
    }

    @Test mutating func `the upgrade disowns the schedule of a removed user`() throws {
        var store: GuardedStore = GuardedStore(level: FormatLevel(5))
        store.add("ann", grants(in: ""))
        let request: RequestID = try work(in: &store)
        store.run(DeleteUser { $0.user = "ann" })
        _ = store.apply(.coordinate(.agree(.newest)))
        store.add("ann", grants(in: ""))
        #expect(try belongings(request, in: &store) == [false, false, false, false])
    }

    private func accepts(_ user: String, issuedAt time: Int64?) -> Bool {
        let issuedAt: WallTime? = time.map { WallTime(milliseconds: $0) }
        return !root.keyspace.access.belongsToRemovedUser(certificateOf: user, issuedAt: issuedAt)
    }

    @Test mutating func `a certificate ends with the removal of its user`() {
        root.add("ann", [])
        #expect(accepts("ann", issuedAt: 1) && accepts("ann", issuedAt: nil))
        root.recreate("ann", at: 5_000)
        #expect([nil, 1, 4_999, 5_000].map { accepts("ann", issuedAt: $0) } == [false, false, false, true])
    }

    @Test(arguments: [true, false])
    mutating func `removed users are bounded, and forgetting one revives nothing`(areLocal: Bool) throws {
        root.add("ann", [])
        root.run(DeleteUser { $0.user = "ann" }, at: 5_000)
        root.keyspace.lastTime = WallTime(milliseconds: 6_000)
        for number in 0...Limits.removedUsers {
            if !areLocal { root.keyspace.coordination.set(RowKey(.boundUser, "u\(number)"), BoundUser()) }
            root.keyspace.removeUser("u\(number)")
        }
        root.keyspace.recordAccessChange()
        root.keyspace = try root.keyspace.restored()
        #expect(root.keyspace.access.removedUsers.count < Limits.removedUsers)
        #expect((root.keyspace.access.removedUsers["ann"] == nil) == areLocal)
        for user in ["ann", "u0", "new"] { root.add(user, []) }
        #expect(!accepts("ann", issuedAt: 4_999) && root.keyspace.access.generation(of: "u0") > 0)
        #expect(accepts("new", issuedAt: 1) == !areLocal)
    }
}

@Suite struct ReusedRoleNameTests {
    private var store: GuardedStore = GuardedStore()

    private mutating func put(_ role: String, _ grants: [Grant]) {
        store.run(PutRole { ($0.role, $0.grants) = (role, grants) })
    }

    private mutating func delete(_ role: String, throughEtcd: Bool) -> AccessRejection? {
        guard throughEtcd else { return store.run(DeleteRole { $0.role = role }).denial }
        return store.run(EditAccess { ($0.kind, $0.role) = (.deleteRole, role) }).denial
    }

    private func mayRead(_ key: String, with token: String) -> Bool {
        store.keyspace.authorizer(Principal("root:\(token)")).allows(RequiredPermission(.read, .kv, key))
    }

    @Test(arguments: [false, true])
    mutating func `a token loses a deleted role for good`(throughEtcd: Bool) {
        put("a", [grant(.read, "kv:a")])
        put("b", [grant(.read, "kv:b")])
        put("no", [grant(.read, "kv:a", deny: true)])
        store.issue("t1", to: "root") { $0.roles = ["a", "b"] }
        store.issue("t2", to: "root") { $0.roles = ["a", "no"] }
        for role in ["b", "no"] { #expect(delete(role, throughEtcd: throughEtcd) == nil) }
        put("b", [grant(.read, "kv:b")])
        #expect([mayRead("a", with: "t1"), mayRead("b", with: "t1")] == [true, false])
        #expect(store.keyspace.access.tokens["t2"] == nil)
    }

    @Test(arguments: [false, true])
    mutating func `a role stays while a binding gives it`(throughEtcd: Bool) {
        put("a", [])
        store.bind(group: ["a"])
        #expect(delete("a", throughEtcd: throughEtcd) == .roleInBinding("a", binding: "staff"))
        store.bind(group: ["admin"])
        #expect(delete("a", throughEtcd: throughEtcd) == nil)
    }

    @Test mutating func `the upgrade clears the references to deleted roles`() throws {
        store = GuardedStore(level: FormatLevel(5))
        put("a", [])
        store.bind(group: ["a", "admin"])
        store.issue("t1", to: "root") { $0.roles = ["a"] }
        #expect(delete("a", throughEtcd: false) == nil && store.keyspace.access.tokens["t1"]?.roles == ["a"])
        _ = store.apply(.coordinate(.agree(.newest)))
        let access: Access = try store.keyspace.restored().access
        #expect(access.tokens["t1"]?.roles == [])
        #expect(access.identities.bindings["staff"]?.groups.map(\.roles) == [["admin"]])
    }
}

@Suite struct ReusedNamespaceNameTests {
    private var catalogue: Catalogue = Catalogue(nodes: 3)
    private let kept: [Grant] = [grant(.read, "other/kv"), grant(.read, "shop/kv:secret", deny: true)]
    private let owning: Grant = grant(.admin, "shop/*")

    init() throws {
        catalogue.store.add("ann", kept + [owning])
        catalogue.store.issue("old", to: "root") { $0.scope = grant(.read, "shop/kv") }
        catalogue.create("shop")
        #expect(grants == kept + [owning] && hasToken("old"))
        #expect(catalogue.run(DeleteNamespace { $0.name = "shop" }) == nil)
        catalogue.store.keyspace = try catalogue.store.keyspace.restored()
    }

    private var grants: [Grant]? { catalogue.store.keyspace.access.roles["ann"]?.grants }
    private func hasToken(_ id: String) -> Bool { catalogue.store.keyspace.access.tokens[id] != nil }

    private mutating func restore(from source: String, age: Int64 = 0) throws {
        var begin: BeginRestore = BeginRestore()
        begin.job = RestoreJob(restoring: "shop", from: [(source, ClusterID.zero, 0)], settings: Namespace())
        #expect(catalogue.run(begin) == nil)
        let job: RestoreJob = try #require(catalogue.store.keyspace.restoreJob(of: "shop"))
        var loaded: AdvanceRestore = AdvanceRestore(job, .loaded)
        loaded.group = job.shards[0].entry.group
        loaded.contents.time = WallTime(milliseconds: catalogue.store.keyspace.lastTime.milliseconds - age)
        #expect(catalogue.run(loaded) == nil)
        #expect(catalogue.run(AdvanceRestore(job, .install)) == nil)
    }

    @Test mutating func `a new namespace has only the grants that were given after the deletion`() {
        #expect(grants == kept)
        catalogue.store.add("bob", [owning])
        catalogue.store.issue("new", to: "root") { $0.scope = grant(.read, "shop/kv") }
        #expect(
            catalogue.run(PutNamespace { $0.name = "shop" })
                == .deletionPending("shop", nodes: ["n1", "n2", "n3"]))
        catalogue.finishDeletions()
        catalogue.create("shop")
        let state: Keyspace = catalogue.store.keyspace
        #expect(grants == kept && state.access.roles["bob"]?.grants == [owning])
        #expect(!hasToken("old") && hasToken("new"))
        #expect(
            state.access.suspendedGrants.isEmpty && state.coordination.count(RowKey(.suspendedToken)) == 0)
    }

    @Test(arguments: ["shop", "other"])
    mutating func `only a restore of the namespace itself brings its grants back`(source: String) throws {
        let state: Keyspace = catalogue.store.keyspace
        try state.access.requireAdministrator(
            of: "shop", state.authorizer(Principal("ann")), at: state.lastTime)
        try restore(from: source)
        #expect(grants == (source == "shop" ? kept + [owning] : kept))
        #expect(hasToken("old") == (source == "shop"))
    }

    @Test mutating func `the backup of an earlier tenant gets no grants of a later one`() throws {
        try restore(from: "shop", age: 86_400_000)
        #expect(grants == kept && !hasToken("old"))
    }

    @Test mutating func `a restore leaves a role alone that was set since`() throws {
        catalogue.store.add("ann", kept)
        try restore(from: "shop")
        #expect(grants == kept)
    }

    @Test func `the upgrade suspends the grants on deleted namespaces`() {
        var store: GuardedStore = GuardedStore(level: FormatLevel(5))
        store.add("ann", kept + [owning])
        store.keyspace.removeNamespace("shop")
        #expect(store.keyspace.access.roles["ann"]?.grants == kept + [owning])
        _ = store.apply(.coordinate(.agree(.newest)))
        #expect(store.keyspace.access.roles["ann"]?.grants == kept)
    }

    @Test mutating func `beyond the limit of deleted names, every name counts as used`() {
        for number in 0...Limits.deletedNamespaces { catalogue.store.keyspace.removeNamespace("n\(number)") }
        catalogue.finishDeletions()
        for name in ["shop", "new"] { catalogue.create(name) }
        #expect(catalogue.store.keyspace.deletedNamespaces.count == Limits.deletedNamespaces)
        #expect(catalogue["new"]?.continuesCounters == true && !hasToken("old"))
    }
}

@Suite struct LaterRevocationTests {
    private var store: GuardedStore = GuardedStore()

    @Test mutating func `a restored state accepts no credential that has ended since`() {
        for user in ["ann", "bob", "eve"] {
            store.add(user, [])
            store.issue(user, to: user)
        }
        store.issue("leaked", to: "bob")
        store.run(PutUser { ($0.user, $0.password) = ("bob", Redacted([1])) })
        var restored: Keyspace = store.keyspace
        store.run(DeleteUser { $0.user = "eve" }, at: 5_000)
        store.recreate("ann")
        store.run(RevokeToken { $0.id = "leaked" })
        store.run(PutUser { ($0.user, $0.password) = ("bob", Redacted([2])) })
        store.add("later", [])
        let removed: [String] = restored.keepRevocations(of: store.keyspace)
        #expect(removed == ["ann", "eve"] && restored.access.users.keys.sorted() == ["bob", "root"])
        #expect(restored.access.tokens.values.map(\.id).sorted() == ["bob", "t0"])
        #expect(restored.access.users["bob"]?.password == Redacted([2]))
        #expect(restored.access.removedUsers["eve"]?.localRemoval == WallTime(milliseconds: 5_000))
    }

    @Test mutating func `a restored state keeps what was withdrawn, and gains nothing`() {
        store.add("ann", [grant(.admin, "kv"), grant(.read, "locks"), grant(.read, "queues")])
        store.add("bob", [grant(.read, "kv")])
        store.add("eve", [grant(.read, "kv")])
        store.run(PutIssuer { ($0.issuer.name, $0.issuer.url) = ("idp", "https://idp.test") })
        store.run(PutBinding { ($0.binding.name, $0.binding.issuer, $0.binding.user) = ("ci", "idp", "ann") })
        var restored: Keyspace = store.keyspace
        let kept: [Grant] = [
            grant(.read, "kv:app/*"), grant(.read, "queues"), grant(.read, "kv:app/x", deny: true),
        ]
        store.run(PutRole { ($0.role, $0.grants) = ("ann", kept + [grant(.admin, "auth")]) })
        store.run(PutUser { ($0.user, $0.roles) = ("bob", ["admin"]) })
        store.run(PutUser { ($0.user, $0.roles) = ("eve", []) })
        store.run(DeleteRole { $0.role = "eve" })
        store.run(DeleteBinding { $0.binding = "ci" })
        #expect(restored.access.identities.bindings.count == 1)
        _ = restored.keepRevocations(of: store.keyspace)
        #expect(restored.access.roles["ann"]?.grants == kept && restored.access.roles["eve"] == nil)
        #expect(restored.access.users["bob"]?.roles == [] && restored.access.identities.bindings.isEmpty)
    }

    @Test mutating func `a successor revokes nothing that it has never had`() {
        store.add("ann", [])
        let fork: GuardedStore = store
        store.add("bob", [grant(.read, "kv")])
        store.issue("later", to: "root")
        var restored: Keyspace = store.keyspace
        store = fork
        store.run(DeleteUser { $0.user = "ann" })
        #expect(restored.keepRevocations(of: store.keyspace, since: fork.keyspace) == ["ann"])
        #expect(restored.access.users["bob"]?.roles == ["bob"] && restored.access.tokens["later"] != nil)
    }

    @Test mutating func `the last administrator stays, without credentials`() {
        var restored: Keyspace = store.keyspace
        store.run(PutUser { ($0.user, $0.roles) = ("ops", ["admin"]) })
        store.issue("t1", to: "ops")
        #expect(store.run(DeleteUser { $0.user = "root" }).denial == nil)
        _ = restored.keepRevocations(of: store.keyspace)
        #expect(restored.access.users.values.map(\.roles) == [["admin"]] && restored.access.tokens.count == 0)
    }
}
