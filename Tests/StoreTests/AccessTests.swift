import Primitives
import Testing

@testable import Store

/// A store with an administrator, to which tests add users.
struct GuardedStore {
    var keyspace: Keyspace

    init(isEnabled: Bool = true, limits: Limits = Limits(), level: FormatLevel = .newest) {
        keyspace = Keyspace(limits: limits, level: level)
        _ = apply(.act(BootstrapAccess { ($0.user, $0.token) = ("root", Self.token("t0")) }))
        if isEnabled { _ = apply(.act(SetAccessEnabled { $0.isEnabled = true }), by: "root") }
    }

    static func token(_ id: String, _ say: (inout NewToken) -> Void = { _ in }) -> NewToken {
        NewToken {
            ($0.id, $0.digest) = (id, Redacted([1]))
            say(&$0)
        }
    }

    mutating func apply(
        _ operation: Store.Operation, by principal: String = "", at time: Int64 = 1_000,
        once: IdempotencyKey? = nil
    ) -> Outcome {
        let index = keyspace.appliedIndex.rawValue + 1
        let command = Command(
            requestID: RequestID(high: 1, low: index), time: WallTime(milliseconds: time),
            operation: operation,
            principal: principal, idempotencyKey: once)
        return keyspace.apply(command, index: LogIndex(index), term: Term(1))
    }

    /// Adds a user with exactly these grants.
    mutating func add(_ user: String, _ grants: [Grant]) {
        _ = apply(.act(PutRole { ($0.role, $0.grants) = (user, grants) }), by: "root")
        _ = apply(.act(PutUser { ($0.user, $0.roles) = (user, [user]) }), by: "root")
    }
}

extension Outcome {
    /// The access rejection, if the command was denied.
    var denial: AccessRejection? {
        guard case .rejected(.coordination(.access(let rejection))) = self else { return nil }
        return rejection
    }
    var isDenied: Bool { if case .denied = denial { true } else { false } }
}

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

private func grant(_ rights: Permission..., to resource: String, deny: Bool = false) -> Grant {
    Grant(PermissionSet(rights), to: resource, isDenial: deny)!
}

@Suite struct `Grants` {
    @Test(arguments: [
        ("kv:app/*", "kv:app/*"), ("kv:app/db", "kv:app/db"), ("kv", "kv"), ("kv:*", "kv"), ("*", "*"),
        ("locks:deploy", "locks:deploy"), ("kv:a:b*", "kv:a:b*"), ("cluster", "cluster"),
    ])
    func `a grant's resource is formatted as it was parsed`(_ text: String, _ shown: String) {
        #expect(Grant([.read], to: text)?.resource == shown)
    }

    @Test func `a range is parsed as it is shown, or rejected`() {
        for range in [KeyRange(start: [97], end: [109]), KeyRange(start: [97], end: nil)] {
            let shown: Grant = Grant([.read], toKeys: range).moved(to: "orders")
            #expect(grant(.read, to: shown.resource).resolvingRange() == shown)
        }
        for text in ["kv:[m, a)", "kv:[a, b, c)", "kv:[a, \u{FFFD})"] {
            #expect(grant(.read, to: text).resolvingRange() == nil)
        }
        #expect(grant(.read, to: "kv:[a, m)", deny: true).resolvingRange() == nil)
        for text in ["kv:[a)", "kv:[a, m)*", "locks:[a, m)"] {
            #expect(grant(.read, to: text).resolvingRange() == grant(.read, to: text))
        }
    }

    @Test(arguments: ["", "keys", "kv:", "jobs:j-1", "cluster:x*", "KV", "kv app"])
    func `a grant on a malformed resource is rejected`(_ text: String) {
        #expect(Grant([.read], to: text) == nil)
    }

    @Test func `a deny grant overrides allow grants, and denying read also denies watch`() {
        var store = GuardedStore()
        store.add(
            "zoe",
            [
                grant(.read, .write, .watch, to: "kv:app/*"), grant(.read, to: "kv:app/secret/*", deny: true),
                grant(.acquire, to: "locks:a"),
            ])
        let zoe = store.keyspace.access.permissions(
            of: Principal(user: "zoe"), at: WallTime(milliseconds: 0))!
        #expect(zoe.allows(.read, .kv, .name("app/a")))
        #expect(!zoe.allows(.read, .kv, .name("app/secret/a")))
        #expect(!zoe.allows(.watch, .kv, .name("app/secret/a")))
        #expect(zoe.allows(.write, .kv, .name("app/secret/a")))
        #expect(!zoe.allows(.read, .kv, .name("ap")))
        #expect(!zoe.allows(.read, .kv, .all(.prefix(bytes("app/")))))
        #expect(zoe.allows(.read, .kv, .all(.prefix(bytes("app/a")))))
        #expect(zoe.allows(.read, .locks, .name("a")))
        #expect(!zoe.allows(.acquire, .locks, .name("ab")))
        #expect(zoe.readableRanges(.read, .kv).parts.count == 2)
        #expect(zoe.readableRanges(.read, .queues).isEmpty)
    }

    @Test func `permissions of several roles add up, and a token never exceeds its user's`() {
        var store = GuardedStore()
        store.add("a", [grant(.read, to: "kv:a*")])
        store.add("b", [grant(.read, to: "kv:b*")])
        _ = store.apply(.act(PutUser { ($0.user, $0.roles) = ("a", ["a", "b"]) }), by: "root")
        func allows(_ principal: String, _ key: String, at time: Int64 = 0) -> Bool? {
            store.keyspace.access.permissions(of: Principal(principal), at: WallTime(milliseconds: time))?
                .allows(.read, .kv, .name(key))
        }
        #expect(allows("a", "ax") == true && allows("a", "bx") == true)
        let narrow = GuardedStore.token("t1") { ($0.roles, $0.timeToLive) = (["b", "admin"], 1_000) }
        #expect(store.apply(.act(CreateToken { ($0.user, $0.token) = ("a", narrow) }), by: "a").denial == nil)
        #expect(allows("a:t1", "bx") == true && allows("a:t1", "ax") == false)
        #expect(allows("a:t1", "bx", at: 2_000) == nil)
        #expect(allows("b:t1", "bx") == nil)
        let scoped = GuardedStore.token("t2") { $0.scope = grant(.read, to: "kv:a1*") }
        _ = store.apply(.act(CreateToken { ($0.user, $0.token) = ("a", scoped) }), by: "a")
        #expect(allows("a:t2", "a1") == true && allows("a:t2", "ax") == false)
    }
}

@Suite struct `writes are authorized at apply time` {
    /// Each standalone operation, with the grants that it requires.
    static let operations: [(Store.Operation, [Grant])] = {
        let lock = LockID(.lock, "l")
        let (key, value) = (bytes("k"), bytes("1"))
        let task = NewTask(kind: "thumb", payload: [])
        func own(_ rights: Permission...) -> Grant { Grant(PermissionSet(rights), to: "kv:k")! }
        return [
            (.put(key: key, value: value, guard: nil, returnPrevious: false), [own(.write)]),
            (.put(key: key, value: value, guard: .absent, returnPrevious: false), [own(.read, .write)]),
            (.put(key: key, value: value, guard: nil, returnPrevious: true), [own(.read, .write)]),
            (
                .typed("text/plain", .put(key: key, value: value, guard: nil, returnPrevious: false)),
                [own(.write)]
            ),
            (.delete(key: key, guard: nil, returnPrevious: false, mustExist: false), [own(.write)]),
            (.delete(key: key, guard: nil, returnPrevious: true, mustExist: false), [own(.read, .write)]),
            (.deleteRange(.prefix(bytes("k"))), [grant(.write, to: "kv:k*")]),
            (.increment(key: key, by: 1), [own(.read, .write)]),
            (.batch([BatchPut(key: key, value: value)], createOnly: false), [own(.write)]),
            (.batch([BatchPut(key: key, value: value)], createOnly: true), [own(.read, .write)]),
            (.compact(Revision(1)), [grant(.admin, to: "cluster")]),
            (
                .leasedPut(key: key, value: value, guard: nil, returnPrevious: false, lease: .existing("s")),
                [own(.write), grant(.acquire, to: "leases:s")]
            ),
            (
                .fenced(
                    [Fence(lock, token: 1)], .put(key: key, value: value, guard: nil, returnPrevious: false)),
                [own(.write), grant(.read, to: "locks:l")]
            ),
            (
                .act(GrantLease(LeaseSettings(id: "x", timeToLive: 9_000))),
                [grant(.acquire, to: "leases:x")]
            ),
            (.act(GrantLease(LeaseSettings(timeToLive: 9_000))), [grant(.acquire, to: "leases:l-*")]),
            (.act(RenewLease(id: "s", timeToLive: nil)), [grant(.acquire, to: "leases:s")]),
            // Another user's key would be deleted with the lease.
            (
                .act(RenewLease(id: "s", timeToLive: 1)),
                [grant(.acquire, to: "leases:s"), grant(.write, to: "kv:under")]
            ),
            (
                .act(RevokeLease(id: "s")),
                [grant(.acquire, to: "leases:s"), grant(.write, to: "kv:under")]
            ),
            (.act(AcquireLock(LockRequest(lock))), [grant(.acquire, to: "locks:l")]),
            (
                .act(AcquireLock(LockRequest(lock, lease: "s"))),
                [grant(.acquire, to: "locks:l"), grant(.acquire, to: "leases:s")]
            ),
            (.act(ReleaseLock(lock, token: 1)), [grant(.acquire, to: "locks:l")]),
            (.act(BreakLock(lock)), [grant(.write, to: "locks:l")]),
            (.act(PutSemaphore("s", permits: 1)), [grant(.write, to: "semaphores:s")]),
            (.act(AddTask(task)), [grant(.write, to: "tasks:thumb")]),
            (
                .act(ClaimTasks(worker: "w", kinds: ["thumb"], maximum: 1)),
                [grant(.acquire, to: "tasks:thumb")]
            ),
            (.act(ClaimTasks(worker: "w", kinds: [], maximum: 1)), [grant(.acquire, to: "tasks")]),
            (.act(RemoveWorker(worker: "w")), [grant(.acquire, to: "workers:w")]),
            (
                .act(PutSchedule("s", SchedulePlan((try? Cron("* * * * *"))!, task))),
                [grant(.write, to: "schedules:s"), grant(.write, to: "tasks:thumb")]
            ),
            (.coordinate(.cancel(.id(RequestID(high: 9, low: 9)))), [grant(.write, to: "requests")]),
            (.coordinate(.cancel(.key("k", principal: "other"))), [grant(.write, to: "requests")]),
            (
                .coordinate(.announce(Announcement(sender: "a", channel: "c", body: []))),
                [grant(.write, to: "participants")]
            ),
            (
                .act(RegisterParticipant(name: "p", home: "n1", moves: false, timeToLive: 9_000)),
                [grant(.acquire, to: "participants:p")]
            ),
            (.act(AcknowledgeInbox(inbox: "p", [1])), [grant(.acquire, to: "participants:p")]),
            (.act(Enqueue { $0.queue = "q" }), [grant(.write, to: "queues:q")]),
            (.act(ReceiveMessages { $0.queue = "q" }), [grant(.acquire, to: "queues:q")]),
            (
                .act(PutQueue { ($0.queue, $0.settings.deadLetter) = ("q", "dead") }),
                [grant(.write, to: "queues:q"), grant(.write, to: "queues:dead")]
            ),
            (
                .act(PutBarrier { ($0.barrier, $0.settings.parties) = ("b", 2) }),
                [grant(.write, to: "barriers:b")]
            ),
            (
                .act(LeaveBarrier { ($0.barrier, $0.member) = ("b", "m") }),
                [grant(.acquire, to: "barriers:b")]
            ),
            (.act(PutGroup { $0.group = "g" }), [grant(.write, to: "groups:g")]),
            (.act(JoinGroup { ($0.group, $0.worker) = ("g", "w") }), [grant(.acquire, to: "groups:g")]),
            (.act(ChangeMembers()), [grant(.admin, to: "cluster")]),
            (.act(SetAccessEnabled { $0.isEnabled = true }), [grant(.admin, to: "auth")]),
            (.act(PutRole { $0.role = "r" }), [grant(.admin, to: "auth")]),
            (.act(PutRateLimits { $0.limits.user = "*" }), [grant(.admin, to: "auth")]),
            (.act(DeleteRateLimits { $0.user = "*" }), [grant(.admin, to: "auth")]),
            (.act(PutUser { $0.user = "x" }), [grant(.admin, to: "auth")]),
            (
                .act(CreateToken { ($0.user, $0.token) = ("root", GuardedStore.token("t9")) }),
                [grant(.admin, to: "auth")]
            ),
            (.act(RevokeToken { $0.id = "t0" }), [grant(.admin, to: "auth")]),
        ]
    }()

    /// Returns a store with a lease that has one key attached.
    private static func store() -> GuardedStore {
        var store = GuardedStore()
        _ = store.apply(.act(GrantLease(LeaseSettings(id: "s", timeToLive: 60_000))), by: "root")
        _ = store.apply(
            .leasedPut(
                key: bytes("under"), value: [1], guard: nil, returnPrevious: false, lease: .existing("s")),
            by: "root")
        return store
    }

    @Test func `each standalone operation requires a known principal and all of its grants`() {
        for (operation, grants) in Self.operations {
            var store = Self.store()
            #expect(store.apply(operation).denial == .unknownPrincipal, "\(operation)")
            #expect(store.apply(operation, by: "nobody").denial == .unknownPrincipal, "\(operation)")
            store.add("none", [])
            #expect(store.apply(operation, by: "none").isDenied, "\(operation)")
            for left in grants.indices {
                var fewer = grants
                fewer.remove(at: left)
                store.add("some\(left)", fewer)
                #expect(
                    store.apply(operation, by: "some\(left)").isDenied, "\(operation) without \(grants[left])"
                )
            }
            store.add("all", grants)
            let outcome = store.apply(operation, by: "all")
            #expect(!outcome.isDenied && outcome.denial != .unknownPrincipal, "\(operation)")
        }
    }

    /// Each step and condition, with the grants that it requires.
    static let steps: [(Transaction, [Grant])] = {
        let key = bytes("k")
        func one(_ step: Transaction.Step) -> Transaction { Transaction(then: [step]) }
        func only(_ condition: Transaction.Condition) -> Transaction {
            Transaction(conditions: [condition], then: [], otherwise: [])
        }
        return [
            (one(.put(key: key, value: [1], returnPrevious: false)), [grant(.write, to: "kv:k")]),
            (one(.put(key: key, value: [1], returnPrevious: true)), [grant(.read, .write, to: "kv:k")]),
            (one(.delete(key: key, returnPrevious: false)), [grant(.write, to: "kv:k")]),
            (one(.deleteRange(.prefix(key))), [grant(.write, to: "kv:k*")]),
            (one(.increment(key: key, by: 1)), [grant(.read, .write, to: "kv:k")]),
            (one(.get(key: key)), [grant(.read, to: "kv:k")]),
            (one(.list(.prefix(key), limit: 1)), [grant(.read, to: "kv:k*")]),
            (one(.enqueue(queue: "q", NewMessage())), [grant(.write, to: "queues:q")]),
            (one(.acknowledge(queue: "q", Receipt())), [grant(.acquire, to: "queues:q")]),
            (
                one(.leasedPut(key: key, value: [1], returnPrevious: false, lease: .existing("s"))),
                [grant(.write, to: "kv:k"), grant(.acquire, to: "leases:s")]
            ),
            (only(.value(key: key, .equal, [1])), [grant(.read, to: "kv:k")]),
            (only(.revision(key: key, .equal, 1)), [grant(.read, to: "kv:k")]),
            (only(.lease(key: key, "s", expected: true)), [grant(.read, to: "kv:k")]),
            (only(.count(.prefix(key), .equal, 1)), [grant(.read, to: "kv:k*")]),
            (only(.leaseExists("s", expected: true)), [grant(.read, to: "leases:s")]),
            (
                only(.held(Fence(LockID(.lock, "l"), token: 1), expected: true)),
                [grant(.read, to: "locks:l")]
            ),
        ]
    }()

    @Test func `each transaction step is authorized, also when nested or in an untaken branch`() {
        for (transaction, grants) in Self.steps {
            let nested = Transaction(then: [.transaction(transaction)])
            let other = Transaction(then: [], otherwise: [.transaction(transaction)])
            for (index, wrapped) in [transaction, nested, other].enumerated() {
                var store = Self.store()
                #expect(store.apply(.transaction(wrapped)).denial == .unknownPrincipal)
                store.add("none", [])
                #expect(store.apply(.transaction(wrapped), by: "none").isDenied, "\(wrapped)")
                let reader = store.keyspace.restricted(to: Principal(user: "none"))
                #expect(reader.evaluate(wrapped).isDenied, "\(wrapped)")
                for left in grants.indices where grants.count > 1 {
                    store.add("some", [grants[left]])
                    #expect(store.apply(.transaction(wrapped), by: "some").isDenied, "\(index) \(wrapped)")
                }
                store.add("all", grants)
                #expect(store.apply(.transaction(wrapped), by: "all").denial == nil, "\(index) \(wrapped)")
                #expect(!store.keyspace.restricted(to: Principal(user: "all")).evaluate(wrapped).isDenied)
            }
        }
    }

    @Test func `current permissions apply, and a denied write can be retried once it is allowed`() {
        var store = GuardedStore()
        let put = Store.Operation.put(key: bytes("k"), value: [1], guard: nil, returnPrevious: false)
        store.add("zoe", [])
        #expect(store.apply(put, by: "zoe", once: IdempotencyKey(key: "o", fingerprint: 1)).isDenied)
        store.add("zoe", [grant(.write, to: "kv:k")])
        #expect(store.apply(put, by: "zoe", once: IdempotencyKey(key: "o", fingerprint: 1)).denial == nil)
        store.add("zoe", [])
        // The stored outcome is not replayed either.
        #expect(store.apply(put, by: "zoe", once: IdempotencyKey(key: "o", fingerprint: 1)).isDenied)
        _ = store.apply(.act(DeleteUser { $0.user = "zoe" }), by: "root")
        #expect(store.apply(put, by: "zoe").denial == .unknownPrincipal)
        // Commands that nodes issue themselves still work.
        #expect(store.apply(put, by: Principal.node.text).denial == nil)
        #expect(store.apply(.coordinate(.agree(.newest))).denial == nil)
    }

    @Test func `with auth disabled, only user and role management requires a principal`() {
        var store = GuardedStore(isEnabled: false)
        #expect(store.apply(.increment(key: bytes("n"), by: 1)).denial == nil)
        #expect(store.apply(.act(PutRole { $0.role = "r" })).denial == .unknownPrincipal)
        #expect(store.apply(.act(PutRole { $0.role = "r" }), by: "root").denial == nil)
        #expect(store.apply(.act(BootstrapAccess { $0.user = "me" })).denial == .alreadyBootstrapped)
    }
}

@Suite struct `Users` {
    @Test func `rate limits require an existing user and are deleted with that user`() throws {
        var store = GuardedStore()
        func put(_ user: String, _ requests: Int?) -> AccessRejection? {
            let limits = RateLimits { ($0.user, $0.requests, $0.watches) = (user, requests, 0) }
            return store.apply(.act(PutRateLimits { $0.limits = limits }), by: "root").denial
        }
        #expect(put("zoe", 5) == .userNotFound("zoe") && put("*", 9) == nil)
        store.add("zoe", [])
        #expect(put("zoe", 5) == nil)
        #expect(store.keyspace.access.limits["zoe"]?.requests == 5)
        #expect(store.keyspace.access.limits["*"]?.connections == nil)
        #expect(store.keyspace.rateLimits(after: nil, limit: 9).map(\.user) == ["*", "zoe"])
        #expect(Access(store.keyspace.coordination)?.limits == store.keyspace.access.limits)
        _ = store.apply(.act(DeleteUser { $0.user = "zoe" }), by: "root")
        _ = store.apply(.act(DeleteRateLimits { $0.user = "*" }), by: "root")
        #expect(store.keyspace.access.limits.isEmpty)
        #expect(store.keyspace.rateLimits(after: nil, limit: 9).isEmpty)
    }

    @Test func `the last administrator cannot be deleted, demoted or left without credentials`() {
        var store = GuardedStore()
        #expect(store.apply(.act(DeleteUser { $0.user = "root" }), by: "root").denial == .lastAdministrator)
        #expect(store.apply(.act(RevokeToken { $0.id = "t0" }), by: "root").denial == .lastAdministrator)
        let fewer = PutUser { ($0.user, $0.roles) = ("root", []) }
        #expect(store.apply(.act(fewer), by: "root").denial == .lastAdministrator)
        #expect(store.keyspace.access.users["root"]?.isAdministrator == true)
        let second = PutUser { ($0.user, $0.roles, $0.password) = ("two", ["admin"], Redacted([1])) }
        #expect(store.apply(.act(second), by: "root").denial == nil)
        #expect(store.apply(.act(DeleteUser { $0.user = "root" }), by: "root").denial == nil)
        #expect(store.keyspace.access.tokens.count == 0)
    }

    @Test func `in-use and built-in roles cannot be deleted, and unknown roles cannot be assigned`() {
        var store = GuardedStore()
        store.add("zoe", [])
        #expect(
            store.apply(.act(DeleteRole { $0.role = "zoe" }), by: "root").denial
                == .roleInUse("zoe", by: "zoe"))
        #expect(store.apply(.act(DeleteRole { $0.role = "admin" }), by: "root").denial == .builtInRole)
        let absent = PutUser { ($0.user, $0.roles) = ("x", ["none"]) }
        #expect(store.apply(.act(absent), by: "root").denial == .roleNotFound("none"))
    }

    @Test func `users can change their own password, but not with a token, and not their roles`() {
        var store = GuardedStore()
        store.add("zoe", [])
        let password = PutUser { ($0.user, $0.password) = ("zoe", Redacted([2])) }
        #expect(store.apply(.act(password), by: "zoe").denial == nil)
        let login = GuardedStore.token("t1") { ($0.isLogin, $0.timeToLive) = (true, 9_000) }
        #expect(
            store.apply(.act(CreateToken { ($0.user, $0.token) = ("zoe", login) }), by: "zoe").denial == nil)
        #expect(store.apply(.act(password), by: "zoe:t1").isDenied)
        #expect(store.apply(.act(PutUser { ($0.user, $0.roles) = ("zoe", ["admin"]) }), by: "zoe").isDenied)
        // A token cannot create one that outlives it.
        let forever = CreateToken { ($0.user, $0.token) = ("zoe", GuardedStore.token("t2")) }
        #expect(store.apply(.act(forever), by: "zoe:t1").isDenied)
        // Changing the password revokes login tokens.
        let other = PutUser { ($0.user, $0.password) = ("zoe", Redacted([3])) }
        #expect(store.apply(.act(other), by: "zoe").denial == nil)
        #expect(store.keyspace.access.tokens["t1"] == nil)
    }

    @Test func `users, roles and tokens survive a checkpoint, and descriptions redact secrets`() throws {
        var store = GuardedStore()
        store.add("zoe", [grant(.read, to: "kv:a*"), grant(.write, to: "kv:b", deny: true)])
        let restored = try store.keyspace.restored()
        #expect(restored.access.users == store.keyspace.access.users)
        #expect(restored.access.roles == store.keyspace.access.roles)
        #expect(restored.access.tokens.explicit == store.keyspace.access.tokens.explicit)
        #expect(restored.access.isEnabled && restored.access.version == store.keyspace.access.version)
        let secret = PutUser { ($0.user, $0.password) = ("x", Redacted(Array("hunter2".utf8))) }
        let text = "\(Store.Operation.act(secret))" + String(reflecting: secret)
        #expect(!text.contains("104") && !text.contains("hunter2"))
    }
}

@Suite struct `reads restricted to a principal` {
    @Test func `no read operation reveals keys that the principal may not read`() throws {
        var store = GuardedStore()
        for key in ["a", "b/1", "b/2", "b/x/1", "b/x/2", "c"] {
            _ = store.apply(
                .put(key: bytes(key), value: bytes(key), guard: nil, returnPrevious: false), by: "root")
        }
        store.add("zoe", [grant(.read, to: "kv:b/*"), grant(.read, to: "kv:b/2", deny: true)])
        let seen = store.keyspace.restricted(to: Principal(user: "zoe"))
        func names(_ page: Page) -> [String] { page.rows.map { String(decoding: $0.key, as: UTF8.self) } }
        #expect(names(try seen.range(.all).get()) == ["b/1", "b/x/1", "b/x/2"])
        #expect(names(try seen.range(.all, descending: true).get()) == ["b/x/2", "b/x/1", "b/1"])
        #expect(names(try seen.range(.all, at: Revision(5), limit: 1).get()) == ["b/1"])
        #expect(names(try seen.range(.all, limit: 9, after: bytes("b/1")).get()) == ["b/x/1", "b/x/2"])
        #expect(try seen.countKeys(in: .all).get() == 3)
        #expect(try seen.countKeys(in: .all, at: Revision(5)).get() == 2)
        #expect(try seen.get(bytes("c")).get() == nil)
        #expect(seen.history(of: bytes("c")).changes.isEmpty)
        let folded = try seen.listDelimited(.all, by: bytes("/"), skipping: 2).get()
        #expect(folded.commonPrefixes == [bytes("b/x/")] && folded.rows.count == 1)
        let page = try seen.differences(in: .all, from: Revision(1), to: Revision(7), limit: 2).get()
        #expect(page.items.map(\.key) == [bytes("b/1"), bytes("b/x/1")] && page.more)
        var changed: [[UInt8]] = []
        _ = seen.changes(since: Revision(1)) {
            changed.append($0.key)
            return true
        }
        #expect(changed == [bytes("b/1"), bytes("b/x/1"), bytes("b/x/2")])
    }

    @Test func `each user gets its own permissions when there are more users than the cache holds`() {
        var store = GuardedStore()
        for number in 0..<300 { store.add("u\(number)", [grant(.read, .write, to: "kv:\(number)")]) }
        func isDenied(_ user: Int, _ key: Int) -> Bool {
            store.apply(.increment(key: bytes("\(key)"), by: 1), by: "u\(user)").isDenied
        }
        for user in 0..<300 { #expect(!isDenied(user, user) && isDenied(user, user + 1)) }
        store.add("u299", [])
        #expect(isDenied(299, 299))
    }

    @Test(arguments: [0, 9]) func `reads at past revisions also hide keys that the principal may not read`(
        deletionsAtOnce: Int
    ) throws {
        var limits = Limits()
        limits.deletionBatchSize = deletionsAtOnce
        var store = GuardedStore(limits: limits)
        for key in ["a", "b/1", "b/2", "c"] {
            _ = store.apply(
                .put(key: bytes(key), value: bytes(key), guard: nil, returnPrevious: false), by: "root")
        }
        store.add("zoe", [grant(.read, to: "kv:b/*"), grant(.read, to: "kv:b/2", deny: true)])
        let before = store.keyspace.revision
        _ = store.apply(.deleteRange(.all), by: "root")
        #expect(store.keyspace.isHistoryComplete == (deletionsAtOnce > 0))
        let seen = store.keyspace.restricted(to: Principal(user: "zoe"))
        #expect(try seen.range(.all).get().rows.isEmpty)
        #expect(try seen.range(.all, at: before).get().rows.map(\.key) == [bytes("b/1")])
        #expect(try seen.countKeys(in: .all, at: before).get() == 1)
        #expect(try seen.get(bytes("b/2"), at: before).get() == nil)
        #expect(seen.history(of: bytes("c")).changes.isEmpty)
        #expect(seen.history(of: bytes("b/1")).changes.map(\.isDelete) == [false, true])
        let page = try seen.differences(in: .all, from: before, to: before.next).get()
        #expect(page.items.map(\.key) == [bytes("b/1")])
        var changed: [[UInt8]] = []
        _ = seen.changes(since: before) {
            changed.append($0.key)
            return true
        }
        #expect(changed == [bytes("b/1")])
    }
}
