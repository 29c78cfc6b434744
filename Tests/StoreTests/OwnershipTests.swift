import Primitives
import Testing

@testable import Store

private func grant(_ rights: Permission..., to resource: String, deny: Bool = false) -> Grant {
    Grant(PermissionSet(rights), to: resource, isDenial: deny)!
}

private let deploy = LockID(.lock, "deploy")

private func put(_ key: String, under lease: LeaseChoice) -> Store.Operation {
    .leasedPut(key: Array(key.utf8), value: [1], guard: nil, returnPrevious: false, lease: lease)
}

private func renew(_ id: String) -> Store.Operation { .act(RenewLease(id: id, timeToLive: nil)) }
private func revoke(_ id: String) -> Store.Operation { .act(RevokeLease(id: id)) }
private func acquire(_ request: LockRequest) -> Store.Operation { .act(AcquireLock(request)) }

extension GuardedStore {
    fileprivate mutating func agree(on level: FormatLevel) { _ = apply(.coordinate(.agree(level))) }

    fileprivate mutating func grantLease(_ id: String? = nil, by user: String) throws -> String {
        let terms = LeaseSettings(id: id, timeToLive: 60_000, name: "secret")
        var granted: String?
        if case .coordinated(.lease(.granted(let lease))) = apply(
            .act(GrantLease(terms)), by: user)
        {
            granted = lease.id
        }
        return try #require(granted)
    }

    fileprivate mutating func makeToken(
        _ id: String, for user: String, by principal: String, _ say: (inout NewToken) -> Void = { _ in }
    ) -> Outcome {
        let token = Self.token(id, say)
        return apply(.act(CreateToken { ($0.user, $0.token) = (user, token) }), by: principal)
    }

    fileprivate func seen(by principal: String) -> Keyspace { keyspace.restricted(to: Principal(principal)) }
}

@Suite struct `Lease owners` {
    @Test(arguments: ["leases", "leases:l-*"])
    func `another user cannot use a lease just by knowing its id`(_ resource: String) throws {
        var store = GuardedStore()
        let grants =
            [resource, "locks", "barriers"].map { grant(.acquire, to: $0) } + [grant(.write, to: "kv")]
        store.add("ann", grants)
        store.add("bob", grants)
        let id = try store.grantLease(by: "ann")
        let arrive = ArriveAtBarrier {
            ($0.barrier, $0.arrival.member, $0.arrival.parties, $0.arrival.lease) = ("b", "m", 1, id)
        }
        let uses: [Store.Operation] = [
            renew(id), put("k", under: .existing(id)), acquire(LockRequest(deploy, lease: id)), .act(arrive),
            .transaction(
                Transaction(conditions: [.leaseExists(id, expected: true)], then: [], otherwise: [])),
            revoke(id),
        ]
        #expect(store.seen(by: "bob").readerDenial(ofLease: id) != nil)
        #expect(store.seen(by: "bob").readableLeases(after: nil, limit: 9).leases.isEmpty)
        #expect(store.seen(by: "ann").readableLeases(after: nil, limit: 9).leases.map(\.id) == [id])
        store.keyspace = try store.keyspace.restored()
        for use in uses {
            #expect(store.apply(use, by: "bob").isDenied, "\(use)")
            #expect(store.apply(use, by: "ann").denial == nil, "\(use)")
        }
        #expect(store.keyspace.coordination.count(RowKey(.leaseOwner)) == 0)
    }

    @Test func `a user who may acquire a lock may own a lease, unless leases are denied`() throws {
        var store = GuardedStore()
        store.add("ann", [grant(.acquire, to: "locks:deploy")])
        let id = try store.grantLease(by: "ann")
        for use in [acquire(LockRequest(deploy, lease: id)), renew(id), revoke(id)] {
            #expect(store.apply(use, by: "ann").denial == nil, "\(use)")
        }
        let named = Store.Operation.act(GrantLease(LeaseSettings(id: "x", timeToLive: 9_000)))
        #expect(store.apply(named, by: "ann").isDenied)
        store.add("ann", [grant(.acquire, to: "locks:deploy"), grant(.acquire, to: "leases", deny: true)])
        #expect(store.apply(.act(GrantLease(LeaseSettings(timeToLive: 9_000))), by: "ann").isDenied)
    }

    @Test func `a waiter becomes the owner of the lease of the lock that it is granted`() throws {
        var store = GuardedStore()
        for user in ["ann", "bob"] { store.add(user, [grant(.acquire, to: "locks:deploy")]) }
        _ = store.apply(acquire(LockRequest(deploy)), by: "ann")
        _ = store.apply(acquire(LockRequest(deploy, wait: 9_000)), by: "bob")
        for (holder, other) in [("ann", "bob"), ("bob", "ann")] {
            let id = try #require(store.keyspace.leases(limit: 1).first).id
            #expect(store.apply(revoke(id), by: other).isDenied)
            #expect(store.apply(revoke(id), by: holder).denial == nil)
        }
        let rows = store.keyspace.coordination
        #expect(rows.count(RowKey(.leaseOwner)) + rows.count(RowKey(.waiterOwner)) == 0)
    }

    @Test func `a grant that names a lease shares the lease, but not the locks held under it`() throws {
        var store = GuardedStore()
        store.add("ann", [grant(.acquire, to: "leases"), grant(.acquire, to: "locks")])
        store.add("bob", [grant(.acquire, to: "leases:team/*")])
        store.add("eve", [grant(.acquire, to: "leases")])
        let id = try store.grantLease("team/a", by: "ann")
        _ = store.apply(acquire(LockRequest(deploy, lease: id)), by: "ann")
        #expect(store.apply(renew(id), by: "bob").denial == nil)
        #expect(store.apply(renew(id), by: "eve").isDenied)
        #expect(store.apply(revoke(id), by: "bob").denial == .denied(user: "bob", .write, .locks, name: []))
        let (seen, lease) = (store.seen(by: "bob"), try #require(store.keyspace.lease(id)))
        #expect(seen.readerDenial(ofLease: id) == nil && seen.fences(ofLease: id, limit: 9).isEmpty)
        #expect(seen.redacted(lease).settings.name.isEmpty)
        #expect(store.seen(by: "ann").redacted(lease).settings.name == "secret")
        #expect(store.apply(revoke(id), by: "root").denial == nil)
    }

    @Test func `a key's private lease can be renewed only by users who may write the key`() throws {
        var store = GuardedStore()
        store.add("ann", [grant(.write, to: "kv:a")])
        store.add("bob", [grant(.write, to: "kv:b"), grant(.acquire, to: "leases:l-*")])
        _ = store.apply(put("a", under: .dedicated(milliseconds: 9_000)), by: "root")
        let id = try #require(store.keyspace.leases(limit: 1).first).id
        #expect(store.apply(renew(id), by: "bob").isDenied)
        #expect(store.apply(renew(id), by: "ann").denial == nil)
    }

    @Test func `a lease granted below the owners format level has no owner and is authorized by id`() throws {
        var store = GuardedStore(level: FormatLevel(2))
        store.add("ann", [grant(.acquire, to: "leases:l-*"), grant(.acquire, to: "locks")])
        store.add("bob", [grant(.acquire, to: "leases:l-*")])
        let (first, second) = (try store.grantLease(by: "ann"), try store.grantLease(by: "ann"))
        #expect(store.keyspace.coordination.count(RowKey(.leaseOwner)) == 0)
        _ = store.apply(acquire(LockRequest(deploy, lease: first)), by: "ann")
        #expect(store.apply(revoke(first), by: "bob").denial == nil)
        _ = store.apply(acquire(LockRequest(deploy, lease: second)), by: "ann")
        store.agree(on: FormatLevel(3))
        #expect(store.apply(renew(second), by: "bob").denial == nil)
        #expect(store.apply(revoke(second), by: "bob").isDenied)
        #expect(store.apply(revoke(second), by: "ann").denial == nil)
    }
}

@Suite struct `Derived tokens` {
    @Test func `a token keeps its user's deny grants, for writes from the owners format level on`() {
        var store = GuardedStore(level: FormatLevel(2))
        store.add("limits", [grant(.read, .write, to: "kv:secret", deny: true)])
        store.add("ann", [grant(.read, .write, to: "kv")])
        _ = store.apply(.act(PutUser { ($0.user, $0.roles) = ("ann", ["ann", "limits"]) }), by: "root")
        _ = store.makeToken("t1", for: "ann", by: "ann") { $0.roles = ["ann"] }
        let write = Store.Operation.increment(key: Array("secret".utf8), by: 1)
        #expect(!store.seen(by: "ann:t1").isReadable("secret".utf8))
        #expect(store.apply(write, by: "ann:t1").denial == nil)
        store.agree(on: FormatLevel(3))
        #expect(store.apply(write, by: "ann:t1").isDenied)
    }

    @Test(arguments: [false, true]) func `derived tokens are revoked with their login token`(byPassword: Bool)
        throws
    {
        var store = GuardedStore()
        store.add("ann", [])
        _ = store.makeToken("login", for: "ann", by: "ann") { ($0.isLogin, $0.timeToLive) = (true, 9_000) }
        _ = store.makeToken("child", for: "ann", by: "ann:login") { $0.timeToLive = 8_000 }
        _ = store.makeToken("grandchild", for: "ann", by: "ann:child") { $0.timeToLive = 7_000 }
        _ = store.makeToken("other", for: "ann", by: "ann")
        #expect(store.keyspace.access.tokens.count == 5)
        store.keyspace = try store.keyspace.restored()
        let end: Store.Operation =
            byPassword
            ? .act(PutUser { ($0.user, $0.password) = ("ann", Redacted([2])) })
            : .act(RevokeToken { $0.id = "login" })
        _ = store.apply(end, by: "ann")
        #expect(store.keyspace.access.tokens.values.map(\.id).sorted() == ["other", "t0"])
        #expect(store.keyspace.coordination.count(RowKey(.tokenParent)) == 0)
    }

    @Test func `an admin's token inherits its creator's limits unless it is for another user`() {
        var store = GuardedStore()
        store.add("ann", [])
        _ = store.makeToken("t1", for: "root", by: "root") {
            ($0.timeToLive, $0.scope) = (9_000, grant(.admin, to: "auth"))
        }
        _ = store.makeToken("own", for: "root", by: "root:t1")
        _ = store.makeToken("issued", for: "ann", by: "root:t1")
        let tokens = store.keyspace.access.tokens
        #expect(tokens["own"]?.expiresAt == tokens["t1"]?.expiresAt && tokens["own"]?.scope?.kind == .auth)
        #expect(
            store.makeToken("t2", for: "root", by: "root:t1") { $0.scope = grant(.read, to: "kv") }.isDenied)
        _ = store.apply(.act(RevokeToken { $0.id = "t1" }), by: "root")
        #expect(store.keyspace.access.tokens.values.map(\.id).sorted() == ["issued", "t0"])
    }

    @Test func `a token survives revocation of its non-expiring creator, which allows rotation`() {
        var store = GuardedStore()
        _ = store.makeToken("t1", for: "root", by: "root:t0")
        #expect(store.apply(.act(RevokeToken { $0.id = "t0" }), by: "root:t1").denial == nil)
        #expect(store.keyspace.access.tokens.values.map(\.id).sorted() == ["t1"])
    }
}

@Suite struct `Ids of other users` {
    private func add(_ kind: String, after: [TaskID] = []) -> Store.Operation {
        var task = NewTask(kind: kind, payload: [])
        (task.dedupe, task.after) = ("order-17", after)
        return .act(AddTask(task))
    }

    @Test(arguments: [(FormatLevel(2), 1), (FormatLevel(3), 2)])
    func `from the owners format level on, a dedupe id does not match a task of another kind`(
        _ level: FormatLevel, _ count: Int
    ) {
        var store = GuardedStore(level: level)
        for kind in ["a", "b", "a", "b"] { _ = store.apply(add(kind), by: "root") }
        #expect(store.keyspace.tasks(limit: 9).tasks.count == count)
    }

    @Test func `knowing a task id grants no access, and the denial does not reveal the task's kind`() throws {
        var store = GuardedStore()
        store.add("ann", [grant(.write, .acquire, to: "tasks:own")])
        _ = store.apply(add("secret"), by: "root")
        let id = try #require(store.keyspace.tasks(limit: 1).tasks.first).id
        #expect(store.seen(by: "ann").task(id) == nil)
        #expect(
            store.apply(add("own", after: [id]), by: "ann").denial
                == .denied(user: "ann", .read, .tasks, name: []))
        let cancel = Store.Operation.act(CancelTask(id))
        #expect(store.apply(cancel, by: "ann").denial == .denied(user: "ann", .write, .tasks, name: []))
    }

    @Test func `a deny grant also matches a canonically equivalent Unicode name`() {
        var store = GuardedStore()
        store.add("ann", [grant(.watch, to: "events"), grant(.read, to: "events:Keys", deny: true)])
        let ann = store.keyspace.authorizer(Principal("ann"))
        #expect(ann.rejection(of: [RequiredPermission(.watch, .events, "\u{212a}eys")]) != nil)
        #expect(ann.rejection(of: [RequiredPermission(.watch, .events, "keys")]) == nil)
    }

    @Test func `knowing another user's request id does not allow reading or cancelling the request`() {
        var store = GuardedStore()
        for user in ["ann", "bob"] { store.add(user, []) }
        let ann = ResolvedPrincipal(
            Principal("ann"), in: store.keyspace.access, at: WallTime(milliseconds: 0))
        let request = RequestReference.id(RequestID(high: 7, low: 7).sent(by: ann))
        #expect(store.seen(by: "bob").readerDenial(ofRequest: request) != nil)
        #expect(store.seen(by: "ann").readerDenial(ofRequest: request) == nil)
        #expect(store.apply(.coordinate(.cancel(request)), by: "bob").isDenied)
        #expect(store.apply(.coordinate(.cancel(request)), by: "ann").denial == nil)
    }
}

@Suite struct `Schedule owners` {
    private let grants: [Grant] = [grant(.write, to: "schedules"), grant(.write, to: "tasks:k")]

    private func define() throws -> Store.Operation {
        .act(PutSchedule("s", SchedulePlan(try Cron("* * * * *"), NewTask(kind: "k", payload: [1]))))
    }

    private func addsTask(_ store: inout GuardedStore) -> Bool {
        let last: Schedule.Added? = store.keyspace.schedule("s")?.last
        store.keyspace.lastTime = WallTime(milliseconds: store.keyspace.lastTime.milliseconds + 60_000)
        store.keyspace.fireSchedules()
        return store.keyspace.schedule("s")?.last != last
    }

    @Test(arguments: [FormatLevel(4), FormatLevel(5)])
    func `each run needs the permissions of the last user to define it`(level: FormatLevel) throws {
        var store: GuardedStore = GuardedStore(level: level)
        store.add("ann", grants)
        _ = store.makeToken("t1", for: "ann", by: "ann")
        _ = store.apply(try define(), by: "ann:t1")
        _ = store.apply(.act(RevokeToken { $0.id = "t1" }), by: "ann")
        store.keyspace = try store.keyspace.restored()
        var runs: [Bool] = [addsTask(&store)]
        for remaining in [[grants[0]], [grants[1]], grants] {
            store.add("ann", remaining)
            runs.append(addsTask(&store))
        }
        _ = store.apply(.act(DeleteUser { $0.user = "ann" }), by: "root")
        runs.append(addsTask(&store))
        _ = store.apply(try define(), by: "root")
        runs.append(addsTask(&store))
        let isUnchecked: Bool = level < FormatLevel(5)
        #expect(runs == [true, isUnchecked, isUnchecked, true, isUnchecked, true])
    }
}
