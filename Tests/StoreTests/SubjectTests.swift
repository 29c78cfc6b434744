import Primitives
import Testing

@testable import Store

/// The binding `staff` gives `dev` to the group `eng`, and `admin` to `ops`. The time is 100 s.
@Suite struct SubjectTests {
    private static let hour: Int64 = 3_600_000
    private static let now: Int64 = 100_000

    private var store: GuardedStore = GuardedStore()
    private var staff: ClaimBinding = ClaimBinding {
        $0.name = "staff"
        $0.issuer = "idp"
        $0.timeToLive = SubjectTests.hour
        $0.userClaim = "email"
        $0.groupsClaim = "groups"
    }
    private var logins: Int = 0

    init() { setUp(level: .newest) }

    private mutating func setUp(level: FormatLevel) {
        store = GuardedStore(level: level)
        store.add("dev", [Grant([.write], to: .schedules), Grant([.write], to: .tasks)])
        run(PutIssuer { $0.issuer.name = "idp" })
        map(["eng": "dev", "ops": "admin"])
    }

    @discardableResult private mutating func run(_ action: any Action, by sender: String = "root")
        -> AccessRejection?
    {
        store.apply(.act(action), by: sender, at: Self.now).denial
    }

    private mutating func map(_ groups: KeyValuePairs<String, String>) {
        staff.groups = groups.map { name, role in
            var group: ClaimBinding.Group = ClaimBinding.Group()
            group.name = name
            group.roles = [role]
            return group
        }
        bind(staff)
    }

    private mutating func bind(_ binding: ClaimBinding) {
        let denial: AccessRejection? = run(PutBinding { $0.binding = binding })
        #expect(denial == nil)
    }

    private func claim(_ name: String, _ pattern: String) -> ClaimBinding.Claim {
        var claim: ClaimBinding.Claim = ClaimBinding.Claim()
        claim.name = name
        claim.pattern = pattern
        return claim
    }

    /// The tokens are t1, t2 and so on.
    private mutating func login(
        _ name: String, _ groups: [String], subject: String = "1", issuedAt: UInt64 = 90
    ) -> LogInIdentity {
        logins += 1
        var claims: SubjectClaims = SubjectClaims()
        claims["email"] = [Array(name.utf8)]
        claims["/hd"] = [Array("corp".utf8)]
        claims["groups"] = groups.map { Array($0.utf8) }
        var login: LogInIdentity = LogInIdentity()
        login.epoch = store.keyspace.access.identities.epoch
        login.user.name = name
        login.user.issuer = "idp"
        login.user.subject = subject
        login.user.bindings = ["staff"]
        login.user.issuedAt = issuedAt
        login.roles = ["dev"]
        login.claims = claims
        login.token = GuardedStore.token("t\(logins)")
        login.token.isLogin = true
        login.token.timeToLive = Self.hour
        return login.decodable(in: store.keyspace)
    }

    @discardableResult private mutating func logIn(
        _ name: String, _ groups: [String], subject: String = "1", issuedAt: UInt64 = 90
    ) -> AccessRejection? {
        let action: LogInIdentity = login(name, groups, subject: subject, issuedAt: issuedAt)
        return run(action, by: "")
    }

    /// Binds the local user `dev` to the subjects that match.
    private mutating func bindPods(_ claims: ClaimBinding.Claim...) {
        var binding: ClaimBinding = ClaimBinding()
        binding.name = "pods"
        binding.issuer = "idp"
        binding.user = "dev"
        binding.timeToLive = Self.hour
        binding.claims = claims
        bind(binding)
    }

    @discardableResult private mutating func logInPod(_ subject: String, uid: String = "a")
        -> AccessRejection?
    {
        var action: LogInIdentity = login("dev", ["eng"], subject: subject)
        action.roles = nil
        action.user.bindings = ["pods"]
        action.claims?[SubjectClaims.serviceAccountUID] = [Array(uid.utf8)]
        return run(action, by: "")
    }

    private mutating func schedule(by user: String) throws {
        run(PutSchedule("s", SchedulePlan(try Cron("@yearly"), NewTask(kind: "k"))), by: user)
    }

    @discardableResult private mutating func suspend(_ user: String, _ isSuspended: Bool = true)
        -> AccessRejection?
    {
        var action: SuspendUser = SuspendUser()
        action.user = user
        action.isSuspended = isSuspended
        return run(action)
    }

    private var scheduleRuns: Bool? { store.keyspace.schedule("s").map(store.keyspace.isAuthorized) }
    private func roles(_ user: String) -> [String]? { store.keyspace.access.users[user]?.roles }
    private func has(_ token: String) -> Bool { store.keyspace.access.tokens[token] != nil }

    // MARK: Derived roles

    @Test mutating func `roles follow the bindings without a login`() throws {
        logIn("ann", ["eng", "sre"])
        try schedule(by: "ann:t1")
        map(["eng": "dev", "sre": "admin"])
        #expect(roles("ann") == ["admin", "dev"])
        var delegation: CreateToken = CreateToken()
        delegation.user = "root"
        delegation.token = GuardedStore.token("other")
        #expect(run(delegation, by: "ann:t1") == nil)
        map(["eng": "dev"])
        #expect(roles("ann") == ["dev"] && has("t1") && !has("other") && scheduleRuns == true)
        run(DeleteBinding { $0.binding = "staff" })
        #expect(roles("ann") == [] && !has("t1") && scheduleRuns == false)
        bind(staff)
        #expect(roles("ann") == ["dev"] && scheduleRuns == true)
    }

    @Test mutating func `a change that alters no permission stops nothing`() throws {
        logIn("ann", ["eng"])
        try schedule(by: "ann:t1")
        staff.timeToLive = 60_000
        staff.claims = [claim("hd", "corp")]
        bind(staff)
        staff.name = "renamed"
        bind(staff)
        run(DeleteBinding { $0.binding = "staff" })
        #expect(store.keyspace.access.tokens["t1"]?.expiresAt == WallTime(milliseconds: Self.now + 60_000))
        #expect(store.keyspace.access.tokens["t1"]?.identity?.binding == "renamed")
        var rekeyed: PutIssuer = PutIssuer { $0.issuer.name = "idp" }
        rekeyed.issuer.keys = "new"
        run(rekeyed)
        #expect(!has("t1") && scheduleRuns == true)
        staff.claims = [claim("hd", "other")]
        bind(staff)
        #expect(scheduleRuns == false)
    }

    @Test mutating func `a user from before level 6 keeps its roles until a binding may exclude it`() {
        setUp(level: FormatLevel(5))
        logIn("ann", ["eng"])
        #expect(store.keyspace.lacksSupport(forPersonIn: SuspendUser()))
        _ = store.apply(.coordinate(.agree(.newest)), at: Self.now)
        staff.timeToLive = 60_000
        map(["eng": "dev"])
        #expect(roles("ann") == ["dev"] && has("t1"))
        staff.claims = [claim("hd", "corp")]
        bind(staff)
        #expect(roles("ann") == [] && !has("t1"))
        suspend("ann")
        #expect(logIn("renamed", ["eng"]) == .identity(.suspended, name: "ann"))
    }

    @Test mutating func `a former name gains no role, and loses its own with the person`() {
        logIn("old", ["eng"])
        logIn("new", ["eng", "ops"], issuedAt: 91)
        #expect(roles("old") == ["dev"] && roles("new") == ["admin", "dev"])
        logIn("new", ["ops"], issuedAt: 92)
        #expect(roles("old") == [] && roles("new") == ["admin"])
        #expect(logIn("old", ["eng"]) == .identity(.issuedBeforeCutoff, name: "old"))
    }

    @Test mutating func `a refused login withdraws the roles once`() throws {
        logIn("ann", ["ops"])
        var refused: LogInIdentity = login("", ["ops"], issuedAt: 91)
        refused.claims = SubjectClaims()
        let withdrawal: LogInIdentity = try #require(refused.withdrawal(in: store.keyspace))
        run(withdrawal, by: "")
        #expect(roles("ann") == [] && !has("t2") && refused.withdrawal(in: store.keyspace) == nil)
    }

    @Test mutating func `an issuer's user has no roles or tokens but those of its logins`() {
        logIn("ann", ["eng"])
        var put: PutUser = PutUser()
        put.user = "ann"
        put.roles = ["admin"]
        #expect(run(put) == .identity(.rolesFollowBindings, name: "ann"))
        var create: CreateToken = CreateToken()
        create.user = "ann"
        create.token = GuardedStore.token("lasting")
        #expect(run(create) == .identity(.tokenNeedsLogin, name: "ann"))
        let access: Access = store.keyspace.access
        #expect(
            !access.acceptsCertificate(of: "ann", in: access)
                && access.acceptsCertificate(of: "dev", in: access))
    }

    // MARK: Removal and suspension

    @Test mutating func `a removal refuses earlier JWTs, and ends former names`() {
        logIn("old", ["eng"])
        logIn("new", ["eng"], issuedAt: 130)
        run(DeleteUser { $0.user = "new" })
        #expect(roles("old") == [] && !has("t1"))
        #expect(logIn("any", ["eng"], issuedAt: 130) == .identity(.issuedBeforeCutoff, name: "any"))
        #expect(logIn("new", ["eng"], issuedAt: 131) == nil)
    }

    @Test mutating func `cutoffs are bounded`() {
        for number in 1...Limits.subjectCutoffs + 1 {
            store.keyspace.raiseCutoff(of: Subject(issuer: "idp", name: "\(number)"), to: UInt64(number))
        }
        #expect(store.keyspace.coordination.count(RowKey(.subjectCutoff)) == Limits.subjectCutoffs / 2 + 2)
        #expect(store.keyspace.cutoff(of: Subject(issuer: "idp", name: "7")) == 5_000)
        #expect(store.keyspace.cutoff(of: Subject(issuer: "other", name: "7")) == 0)
    }

    @Test mutating func `a suspension covers every login of the subject`() throws {
        bindPods(claim("sub", "1"))
        logIn("ann", ["eng"])
        logInPod("1")
        try schedule(by: "ann:t1")
        suspend("ann")
        store.keyspace = try store.keyspace.restored()
        #expect(!has("t1") && !has("t2") && scheduleRuns == false)
        #expect(logIn("renamed", ["eng"], issuedAt: 150) == .identity(.suspended, name: "ann"))
        #expect(logInPod("1") == .identity(.suspended, name: "ann"))
        #expect(run(DeleteUser { $0.user = "ann" }) == .identity(.mustResumeFirst, name: "ann"))
        suspend("ann", false)
        #expect(logIn("ann", ["eng"]) == nil && scheduleRuns == true && !has("t1"))
    }

    @Test mutating func `a suspended local user leaves the namespaces, and the last administrator stays`() {
        var put: PutUser = PutUser()
        put.user = "two"
        put.roles = ["admin"]
        put.password = Redacted([1])
        run(put)
        let before: Keyspace = store.keyspace
        #expect(suspend("two") == nil && suspend("root") == .lastAdministrator)
        #expect(run(PutRole { $0.role = "r" }, by: "two") == .unknownPrincipal)
        var copy: GuardedStore = GuardedStore()
        _ = copy.apply(.act(MirrorAccess(from: store.keyspace.access, to: copy.keyspace.access, in: "team")))
        #expect(copy.keyspace.access.users.keys.sorted() == ["root"])
        var restored: Keyspace = before
        _ = restored.keepRevocations(of: store.keyspace)
        #expect(restored.access.isSuspended("two"))
        suspend("two", false)
        #expect(run(PutRole { $0.role = "r" }, by: "two") == nil)
    }

    @Test mutating func `a suspension outlasts a restore to before the first login, and a new URL`() {
        var restored: Keyspace = store.keyspace
        logIn("ann", ["ops"])
        #expect(suspend("ann") == nil)
        let move = PutIssuer { ($0.issuer.name, $0.issuer.url) = ("idp", "https://other.test") }
        #expect(run(move) == .identity(.mustResumeFirst, name: "ann"))
        _ = restored.keepRevocations(of: store.keyspace)
        store.keyspace = restored
        #expect(restored.access.isSuspended("ann") && logIn("ann", ["ops"]) != nil)
    }

    @Test mutating func `a relinked user belongs to its new subject`() throws {
        logIn("ann", ["eng"])
        try schedule(by: "ann:t1")
        #expect(logIn("ann", ["eng"], subject: "2") == .identity(.userTaken, name: "ann"))
        var relink: RelinkUser = RelinkUser()
        relink.user = "ann"
        relink.subject = "2"
        #expect(run(relink) == nil && !has("t1") && scheduleRuns == true)
        #expect(logIn("ann", ["eng"], subject: "2") == nil)
        #expect(logIn("ann", ["eng"], issuedAt: 150) == .identity(.userTaken, name: "ann"))
        relink.user = "dev"
        #expect(run(relink) == .identity(.userIsLocal, name: "dev"))
    }

    // MARK: Local users

    @Test mutating func `narrowing the subjects spares those that still match`() {
        bindPods(claim("sub", "team:*"))
        logInPod("team:a")
        logInPod("team:b", uid: "b")
        bindPods(claim("sub", "team:a"))
        #expect(has("t1") && !has("t2"))
    }

    @Test mutating func `a binding belongs to the first service account of its name`() {
        bindPods(claim("sub", "team:a"))
        #expect(logInPod("team:a") == nil && logInPod("team:a") == nil)
        bindPods(claim("sub", "team:a"))
        #expect(logInPod("team:a", uid: "b") == .identity(.otherServiceAccount, name: "pods"))
        bindPods(claim("sub", "team:a"), claim(SubjectClaims.serviceAccountUID, "*"))
        #expect(logInPod("team:a", uid: "b") == nil && logInPod("team:a", uid: "c") == nil)
    }

    @Test func `user names may come from any directory, in one spelling`() {
        for name in ["kim_x.test#EXT#@corp.onmicrosoft.com", "j\u{fc}rgen", "李雷", "हिन्दी"] {
            #expect(Access.isValidUserName(name), "\(name)")
        }
        for name in ["", "ju\u{308}rgen", "\u{212a}im", "a\u{202e}b", "a\u{3164}", "a:b", "a/b", "a b"] {
            #expect(!Access.isValidUserName(name), "\(name)")
        }
    }
}
