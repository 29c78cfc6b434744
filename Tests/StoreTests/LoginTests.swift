import Primitives
import Testing

@testable import Store

extension GuardedStore {
    @discardableResult mutating func logIn(_ user: String, as id: String, at time: Int64 = 1_000) -> Outcome {
        let login = Self.token(id) { ($0.isLogin, $0.timeToLive) = (true, 3_600_000) }
        return apply(.act(CreateToken { ($0.user, $0.token) = (user, login) }), by: user, at: time)
    }
}

@Suite struct LoginTests {
    private var store = GuardedStore()
    private var tokens: TokenTable { store.keyspace.access.tokens }

    init() {
        store.add("ann", [])
    }

    private mutating func use(_ id: String, at time: Int64) {
        _ = store.apply(.act(RecordTokenUse { $0.ids = [id] }), by: Principal.node.text, at: time)
    }

    @Test mutating func `a login and its use change no permission, and survive a checkpoint`() throws {
        let version = store.keyspace.access.version
        store.logIn("ann", as: "a")
        for (time, recorded) in [(2_000, 2_000), (599_999, 2_000), (600_000, 600_000)] as [(Int64, Int64)] {
            use("a", at: time)
            #expect(tokens["a"]?.lastUsedAt?.milliseconds == recorded)
        }
        #expect(store.keyspace.access.version == version)
        let restored = try store.keyspace.restored().access.tokens
        #expect(restored["a"] == tokens["a"] && restored.byteCount == tokens.byteCount)
    }

    @Test mutating func `new logins replace expired ones`() {
        store.logIn("ann", as: "a", at: 4_000_000)
        let bytes = tokens.byteCount
        for id in ["b", "c", "d"] { store.logIn("root", as: id) }
        store.logIn("ann", as: "e", at: 8_000_000)
        #expect(tokens.loginCount == 1 && tokens.byteCount == bytes)
    }

    @Test mutating func `at the limit, only the user's least recently used logins end`() {
        store.logIn("root", as: "other")
        store.logIn("ann", as: "idle")
        store.logIn("ann", as: "busy")
        for number in 2..<Limits.loginsPerUser { store.logIn("ann", as: "\(number)", at: 2_000) }
        use("busy", at: 3_000)
        #expect(store.logIn("ann", as: "new", at: 4_000).denial == nil)
        #expect(["other", "idle", "busy", "new"].filter { tokens[$0] == nil } == ["idle"])
        let explicit = CreateToken { ($0.user, $0.token) = ("ann", GuardedStore.token("t1")) }
        #expect(store.apply(.act(explicit), by: "ann").denial == nil)
    }

    @Test mutating func `an identity's token for another user ends with its login`() throws {
        let login = GuardedStore.token("a") { ($0.isLogin, $0.timeToLive) = (true, 5_000) }
        let identity = TokenIdentity(binding: "people", subject: "kim")
        _ = try store.keyspace.createToken(login, for: "root", identity: identity)
        _ = store.apply(
            .act(CreateToken { ($0.user, $0.token) = ("ann", GuardedStore.token("b")) }), by: "root:a")
        #expect(tokens["b"]?.expiresAt?.milliseconds == 6_000 && tokens["b"]?.identity == identity)
        _ = store.apply(.act(RevokeToken { $0.id = "a" }), by: "root")
        #expect(tokens["b"] == nil)
    }
}
