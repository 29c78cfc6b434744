import Testing

@testable import Admission

@Suite struct RelaySharesTests {
    @Test func `a client that fills the relay leaves room for other clients and namespaces`() {
        var shares = RelayShares()
        func fill(_ namespace: String, _ user: String) -> Int {
            let owner = FlowKey(namespace: namespace, source: .user(user))
            let before = shares.count
            while shares.hasRoom(for: owner, isLongLived: true, limit: 1_024) { shares.add(1, for: owner) }
            return shares.count - before
        }
        #expect([fill("carts", "ann"), fill("orders", "ann"), fill("carts", "bob")] == [768, 64, 8])
    }
}
