import Primitives
import Testing

@testable import Store

/// The issuer's quota is reached. Logins have created ann, and one second later bob.
@Suite struct IdleUserTests {
    private static let start: Int64 = 1_800_000_000_000
    private static let full: GuardedStore = fill(level: .newest, to: Limits.users - Limits.reservedUsers - 1)

    private static func fill(level: FormatLevel, to count: Int) -> GuardedStore {
        var store: GuardedStore = GuardedStore(level: level)
        _ = store.apply(.act(PutIssuer { $0.issuer.name = "idp" }), by: "root")
        _ = store.logIn(identity: "ann", at: start)
        _ = store.logIn(identity: "bob", at: start + 1_000)
        store.addLocalUsers(upTo: count)
        return store
    }

    private var store: GuardedStore = Self.full
    /// The end of ann's login.
    private let idleAt: Int64 = Self.start + 60_000

    private var names: [String] { store.keyspace.boundUsers.map(\.name) }

    @Test mutating func `a new user replaces those whose logins have ended`() {
        #expect(store.keyspace.access.userQuota(of: "idp") == 2)
        #expect(store.logIn(identity: "new", at: idleAt - 1) == .identity(.tooManyUsers, name: "idp"))
        #expect(store.keyspace.activeUserCount(of: "idp") == 2)
        #expect(store.logIn(identity: "new", at: idleAt) == nil && names == ["bob", "new"])
        #expect(store.keyspace.access.tokens.ids(of: "ann").isEmpty)
        #expect(store.keyspace.access.changedUsers == ["new"], "namespaces must compare all users")
        #expect(store.keyspace.cutoff(of: Subject(issuer: "idp", name: "ann")) == 0)
    }

    @Test mutating func `before level 6, only those without a login for 30 days are replaced`() {
        store = Self.fill(level: FormatLevel(5), to: Limits.users)
        let end: Int64 = Self.start + Limits.idleUserMilliseconds
        #expect(store.logIn(identity: "new", at: end - 1) == .tooMany(Limits.users))
        #expect(store.logIn(identity: "new", at: end) == nil && names == ["bob", "new"])
    }

    @Test mutating func `a full issuer leaves room for local users, which also replace idle ones`() {
        #expect(store.apply(.act(PutUser { $0.user = "a" }), by: "root", at: idleAt).denial == nil)
        #expect(names == ["ann", "bob"])
        store.addLocalUsers(upTo: Limits.users)
        #expect(store.apply(.act(PutUser { $0.user = "b" }), by: "root", at: idleAt).denial == nil)
        #expect(names == ["bob"])
        #expect(
            store.apply(.act(PutUser { $0.user = "c" }), by: "root", at: idleAt).denial
                == .tooMany(Limits.users))
    }

    @Test mutating func `an issuer takes room only from one with more users`() {
        #expect(store.logIn(identity: "job1", of: "ci", at: idleAt) == nil && names == ["bob", "job1"])
        store.addLocalUsers(upTo: Limits.users)
        let denial: AccessRejection? = store.logIn(identity: "job2", of: "ci", at: idleAt + 1_000)
        #expect(denial == .identity(.tooManyUsers, name: "ci"))
    }

    @Test mutating func `those who may have schedules in namespaces go last`() {
        store.keyspace.setUser("bob") { $0.roles = [] }
        #expect(store.logIn(identity: "new", at: idleAt + 1_000) == nil && names == ["ann", "new"])
    }

    @Test mutating func `a login keeps its user, and removes no other`() {
        #expect(store.logIn(identity: "ann", at: idleAt + 1_000) == nil && names == ["ann", "bob"])
        #expect(store.logIn(identity: "new", at: idleAt + 2_000) == nil && names == ["ann", "new"])
    }

    @Test mutating func `no user is removed below the limit`() {
        store.keyspace.access.users["local3"] = nil
        #expect(store.logIn(identity: "new", at: idleAt) == nil && names == ["ann", "bob", "new"])
    }

    @Test(arguments: ["token", "schedule", "limits", "lifetime", "suspension", "label"])
    mutating func `a user stays while it has`(_ reason: String) throws {
        switch reason {
        case "token": _ = try store.keyspace.createToken(GuardedStore.token("t1"), for: "ann")
        case "schedule":
            let plan: SchedulePlan = SchedulePlan(try Cron("@yearly"), NewTask(kind: "k"))
            _ = store.apply(.act(PutSchedule("s", plan)), by: "ann", at: Self.start)
        case "limits": store.keyspace.set(RateLimits { $0.user = "ann" })
        case "lifetime": store.keyspace.limitTokens(of: "ann", to: 1_000)
        case "suspension": store.keyspace.setSuspended(true, person: "ann")
        default: store.keyspace.coordination.set(OwnerLabel.row(.user, "ann"))
        }
        #expect(store.logIn(identity: "new", at: idleAt + 1_000) == nil && names == ["ann", "new"])
    }
}

extension GuardedStore {
    /// The rows of these users are never read, and writing them would be slow.
    fileprivate mutating func addLocalUsers(upTo count: Int) {
        for number in keyspace.access.users.count..<count {
            keyspace.access.users["local\(number)"] = AccessUser()
        }
    }

    fileprivate mutating func logIn(identity name: String, of issuer: String = "idp", at time: Int64)
        -> AccessRejection?
    {
        var login: LogInIdentity = LogInIdentity()
        login.epoch = keyspace.access.identities.epoch
        login.user = BoundUser {
            $0.name = name
            $0.issuer = issuer
            $0.subject = name
            $0.bindings = ["staff"]
            $0.issuedAt = UInt64(time / 1_000)
        }
        login.roles = ["admin"]
        login.token = Self.token("\(name)\(time)") {
            $0.isLogin = true
            $0.timeToLive = 60_000
        }
        return apply(.act(login), at: time).denial
    }
}
