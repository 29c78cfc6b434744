import Primitives
import Testing

@testable import Store

@Suite struct IssuerTests {
    private var store: GuardedStore = GuardedStore()
    private var login: LogInIdentity = LogInIdentity()

    init() {
        _ = store.apply(.act(PutIssuer { $0.issuer.name = "idp" }), by: "root")
        bind("team:*")
        login.user = BoundUser {
            $0.name = "ann"
            $0.issuer = "idp"
            $0.subject = "1"
            $0.bindings = ["staff"]
        }
        login.roles = ["admin"]
        login.token = GuardedStore.token("t1") {
            $0.isLogin = true
            $0.timeToLive = 60_000
        }
        _ = store.apply(.act(login))
    }

    private mutating func bind(_ pattern: String) {
        var put: PutBinding = PutBinding()
        put.binding.name = "staff"
        put.binding.issuer = "idp"
        put.binding.timeToLive = 60_000
        put.binding.claims = [ClaimBinding.Claim { $0.pattern = pattern }]
        _ = store.apply(.act(put), by: "root")
    }

    @Test(arguments: [("team:*", true), ("team*", true), ("team:a*", false), ("team:", false)])
    mutating func `only narrowing revokes tokens and stops logins in flight`(_ pattern: String, _ stays: Bool)
    {
        bind(pattern)
        #expect((store.keyspace.access.tokens["t1"] != nil) == stays)
        let denial: AccessRejection? = store.apply(.act(login)).denial
        #expect(denial == (stays ? nil : .identity(.settingsChanged, name: "idp")))
    }

    @Test(arguments: [("root", "idp", "1"), ("ann", "other", "1"), ("ann", "idp", "other")])
    mutating func `a login takes over no user`(_ name: String, _ issuer: String, _ subject: String) {
        login.user.name = name
        login.user.issuer = issuer
        login.user.subject = subject
        let denial: AccessRejection? = store.apply(.act(login)).denial
        #expect(denial == .identity(.userTaken, name: name))
    }

    @Test mutating func `a repeated login is no change of access`() {
        let version: UInt64 = store.keyspace.access.version
        login.token.id = "t2"
        _ = store.apply(.act(login))
        #expect(store.keyspace.access.tokens["t2"]?.identity?.binding == "staff")
        #expect(store.keyspace.access.version == version)
    }

    @Test mutating func `a login can repeat an issuer and add bindings, but cannot outlast itself`() {
        let sender: String = Principal(user: "ann", token: "t1").text
        let same: PutIssuer = PutIssuer { $0.issuer.name = "idp" }
        var rekeyed: PutIssuer = same
        rekeyed.issuer.keys = "own"
        let lasting: [any Action] = [
            rekeyed, PutIssuer { $0.issuer.name = "own" }, SetAccessEnabled(),
            EditAccess { $0.kind = .disable },
        ]
        for action in lasting {
            let denial: AccessRejection? = store.apply(.act(action), by: sender).denial
            #expect(denial == .identity(.needsLocalCredential, name: "ann"))
        }
        var put: PutBinding = PutBinding()
        put.binding.name = "new"
        put.binding.issuer = "idp"
        #expect(store.apply(.act(same), by: sender).isCoordination)
        #expect(store.apply(.act(put), by: sender).isCoordination)
    }

    @Test mutating func `a namespace follows changes of single users, and others between them`() {
        var copy: GuardedStore = GuardedStore()
        func mirror(_ root: Access) -> [String] {
            _ = copy.apply(.act(MirrorAccess(from: root, to: copy.keyspace.access, in: "team")))
            return copy.keyspace.access.users.keys.sorted()
        }
        #expect(mirror(store.keyspace.access) == ["ann", "root"])
        _ = store.apply(.act(RevokeToken { $0.id = "t1" }), by: "root")
        login.user.name = "bob"
        login.user.subject = "2"
        login.token.id = "t2"
        _ = store.apply(.act(login))
        #expect(store.keyspace.access.changedUsers == ["ann", "ann", "bob"])
        #expect(mirror(store.keyspace.access) == ["ann", "bob", "root"])
        #expect(copy.keyspace.access.revokedLogins["ann"] != nil && copy.keyspace.access.tokens["t0"] != nil)
        _ = store.apply(.act(DeleteUser { $0.user = "ann" }), by: "root")
        login.roles = []
        login.token.id = "t3"
        _ = store.apply(.act(login))
        #expect(mirror(store.keyspace.access) == ["root"])
    }

    @Test mutating func `a binding ends with its user`() {
        store.add("job", [])
        var put: PutBinding = PutBinding()
        put.binding.name = "job"
        put.binding.issuer = "idp"
        put.binding.user = "job"
        #expect(store.apply(.act(put), by: "root").denial == nil)
        _ = store.apply(.act(DeleteUser { $0.user = "job" }), by: "root")
        #expect(Array(store.keyspace.access.identities.bindings.keys) == ["staff"])
    }

    @Test mutating func `the rows hold the settings until the issuer is deleted`() {
        #expect(Access(store.keyspace.coordination)?.identities.bindings["staff"]?.issuer == "idp")
        _ = store.apply(.act(DeleteIssuer { $0.issuer = "idp" }), by: "root")
        for kind: RowKind in [.issuer, .binding, .boundUser, .subject, .subjectUser, .subjectCutoff] {
            #expect(store.keyspace.coordination.count(RowKey(kind)) == 0)
        }
        #expect(store.keyspace.access.users["ann"] == nil)
    }
}
