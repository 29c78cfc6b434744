import Primitives
import Testing

@testable import Store

@Suite struct TokenRenewalTests {
    @Test func `only a valid login token is renewed, and never shortened`() {
        var store = GuardedStore()
        let lifetimes: [(String, Int64)] = [
            ("due", 5_000), ("expired", 1), ("long", 90_000), ("fixed", 5_000),
        ]
        for (id, lifetime) in lifetimes {
            var create = CreateToken { $0.user = "root" }
            create.token = GuardedStore.token(id)
            create.token.timeToLive = lifetime
            create.token.isLogin = id != "fixed"
            _ = store.apply(.act(create), by: "root")
        }
        var renew = RenewTokens()
        renew.ids = ["due", "expired", "long", "fixed", "revoked"]
        renew.timeToLive = 5_000
        _ = store.apply(.act(renew), at: 4_000)
        let expiries: [Int64?] = renew.ids.map { store.keyspace.access.tokens[$0]?.expiresAt?.milliseconds }
        #expect(expiries == [9_000, 1_001, 91_000, 6_000, nil])
    }
}
