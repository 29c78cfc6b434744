import Primitives
import Testing

@testable import Store

@Suite struct ImportKeysTests {
    private var store = Keyspace()

    private func item(
        _ key: String, _ create: UInt64, _ mod: UInt64, version: UInt64 = 3, lease: String? = nil
    ) -> Item {
        Item(
            key: Array(key.utf8), value: [1, 2], createRevision: Revision(create), modRevision: Revision(mod),
            version: version, lease: lease)
    }

    private func importing(_ items: [Item], at source: UInt64, expecting: UInt64? = nil) -> Store.Operation {
        var action = ImportKeys()
        (action.items, action.sourceRevision) = (items, Revision(source))
        action.expectedRevision = expecting.map { Revision($0) }
        action.leases = items.compactMap(\.lease).map { LeaseSettings(id: $0, timeToLive: 5_000) }
        return .act(action)
    }

    private func stored(_ key: String, at revision: Revision? = nil) throws -> Item? {
        try store.row(Array(key.utf8), at: revision).get()?.item
    }

    @Test mutating func `imported keys keep their revisions through later writes and a checkpoint`() throws {
        store.apply(importing([item("a", 5, 9), item("b", 6, 8), item("c", 7, 7)], at: 100))
        store.apply(importing([item("b", 0, 0, version: 0), item("c", 7, 101, lease: "x")], at: 101))
        #expect(store.revision == Revision(102) && store.compactRevision == Revision(102))
        #expect(store.count == 2 && store.logicalBytes == 6 && store.historyBytes == 0)
        #expect(try stored("c") == item("c", 7, 101, lease: "x"))

        store.put("a", "new")
        let digest = store.digest
        store = try store.restored()
        #expect(store.digest == digest)
        #expect(try stored("a", at: Revision(102)) == item("a", 5, 9))
        #expect(try stored("a")?.createRevision == Revision(5) && stored("a")?.version == 4)
        store.apply(.act(RevokeLease(id: "x")))
        #expect(try stored("c") == nil)
    }

    @Test mutating func `an import can be retried, but not after another write`() {
        let operation = importing([item("a", 5, 9)], at: 100, expecting: 1)
        let (first, second) = (store.apply(operation), store.apply(operation))
        #expect(first == second && store.revision == Revision(101))
        store.put("other", "")
        for late in [operation, importing([], at: 100, expecting: 101)] {
            let outcome = store.apply(late)
            #expect(outcome == .rejected(.preconditionFailed(current: Revision(102))))
        }
    }

    @Test mutating func `an import restarts a lease that exists`() throws {
        store.apply(.act(GrantLease(LeaseSettings(id: "x", timeToLive: 1_000))))
        let old = try #require(store.lease("x"))
        store.apply(importing([item("a", 5, 9, lease: "x")], at: 100))
        let new = try #require(store.lease("x"))
        #expect(new.timer != old.timer && new.settings.timeToLive == 5_000)
    }

    @Test mutating func `keys that no store could have are rejected`() {
        let invalid = [
            [item("a", 9, 5)], [item("a", 0, 5)], [item("a", 5, 101)], [item("", 5, 9)],
            [item("a", 5, 9), item("a", 5, 9)],
        ]
        for operation in invalid.map({ importing($0, at: 100) }) + [importing([], at: .max)] {
            let outcome = store.apply(operation)
            #expect(outcome == .rejected(.malformedCommand))
        }
        #expect(store.revision == Revision(1))
    }
}
