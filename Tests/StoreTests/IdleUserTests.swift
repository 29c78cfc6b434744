import Primitives
import Testing

@testable import Store

/// The limit of users is reached. Logins have created ann, and one second later bob.
@Suite struct IdleUserTests {
    private static let start: Int64 = 1_800_000_000_000
    private static let full: GuardedStore = {
        var store: GuardedStore = GuardedStore()
        _ = store.apply(.act(PutIssuer { $0.issuer.name = "idp" }), by: "root")
        _ = store.logIn(identity: "ann", at: start)
        _ = store.logIn(identity: "bob", at: start + 1_000)
        // The rows of these users are never read, and writing them would be slow.
        for number in 3..<Limits.users { store.keyspace.access.users["local\(number)"] = AccessUser() }
        return store
    }()

    private var store: GuardedStore = Self.full
    private let idleAt: Int64 = Self.start + Limits.idleUserMilliseconds

    private var names: [String] { store.keyspace.boundUsers.map(\.name) }

    @Test mutating func `a new user replaces those that have not logged in for 30 days`() {
        #expect(store.logIn(identity: "new", at: idleAt - 1) == .tooMany(Limits.users))
        #expect(store.logIn(identity: "new", at: idleAt) == nil)
        #expect(names == ["bob", "new"] && store.keyspace.access.users.count == Limits.users)
        #expect(store.keyspace.access.tokens.ids(of: "ann").isEmpty)
        #expect(store.keyspace.access.changedUsers == ["new"], "namespaces must compare all users")
    }

    @Test mutating func `a login keeps its user, and removes no other`() {
        #expect(store.logIn(identity: "ann", at: idleAt + 1_000) == nil && names == ["ann", "bob"])
        #expect(store.logIn(identity: "new", at: idleAt + 1_000_000) == nil && names == ["ann", "new"])
    }

    @Test mutating func `no user is removed below the limit`() {
        store.keyspace.access.users["local3"] = nil
        #expect(store.logIn(identity: "new", at: idleAt) == nil && names == ["ann", "bob", "new"])
    }

    @Test(arguments: ["token", "schedule", "limits", "lifetime", "label"])
    mutating func `a user stays while it has`(_ reason: String) throws {
        switch reason {
        case "token": _ = try store.keyspace.createToken(GuardedStore.token("t1"), for: "ann")
        case "schedule":
            let plan: SchedulePlan = SchedulePlan(try Cron("@yearly"), NewTask(kind: "k"))
            _ = store.apply(.act(PutSchedule("s", plan)), by: "ann", at: Self.start)
        case "limits": store.keyspace.set(RateLimits { $0.user = "ann" })
        case "lifetime": store.keyspace.limitTokens(of: "ann", to: 1_000)
        default: store.keyspace.coordination.set(OwnerLabel.row(.user, "ann"))
        }
        #expect(store.logIn(identity: "new", at: idleAt + 1_000) == nil && names == ["ann", "new"])
    }
}

extension GuardedStore {
    fileprivate mutating func logIn(identity name: String, at time: Int64) -> AccessRejection? {
        var login: LogInIdentity = LogInIdentity()
        login.user = BoundUser {
            $0.name = name
            $0.issuer = "idp"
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
