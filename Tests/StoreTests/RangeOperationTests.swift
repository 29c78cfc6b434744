import Primitives
import Testing

@testable import Store

@Suite struct RangeOperationTests {
    private var store = Keyspace()

    private func put(_ key: String, lease: LeaseChoice? = nil) -> RangeTransaction.Step {
        .put(.init(key: Array(key.utf8), value: [1], lease: lease))
    }

    private func delete(_ start: String, _ end: String) -> RangeTransaction.Step {
        .delete(KeyRange(start: Array(start.utf8), end: Array(end.utf8)), returnsPrevious: true)
    }

    private func transaction(_ steps: RangeTransaction.Step...) -> Store.Operation {
        .act(ApplyRangeTransaction(RangeTransaction(then: steps)))
    }

    @Test mutating func `the order of writes survives a checkpoint, and is freed by compaction`() throws {
        for key in ["a", "b", "c"] { store.put(key, "old") }
        let outcome = store.apply(transaction(put("z"), delete("b", "c"), delete("a", "d")))
        let copy = try store.restored()
        let order = copy.writeOrder(of: try copy.changeIndices(from: copy.revision).get())
        #expect(order?.map { string(copy.change(at: $0).key) } == ["z", "b", "a", "c"])
        #expect(copy.digest == store.digest)

        var writer = ByteWriter()
        outcome.encode(into: &writer)
        var reader = ByteReader(writer.take())
        #expect(try Outcome(reading: &reader) == outcome)

        store.apply(.compact(store.revision))
        store.put("later", "")
        #expect(store.coordination.count(RowKey(.writeOrder)) == 0)
    }

    @Test(arguments: [(false, "b"), (true, "a")])
    mutating func `a sorted read of one row returns the first key among ties`(isDescending: Bool, key: String)
        throws
    {
        store.apply(transaction(put("c"), put("b")))
        store.apply(transaction(put("d"), put("a")))
        var read = RangeRead(.all)
        (read.sortTarget, read.isDescending, read.limit) = (.createRevision, isDescending, 1)
        let result = try store.read(read).get()
        #expect(result.rows.map { string($0.key) } == [key] && result.more && result.count == 4)
    }

    @Test mutating func `a rejected transaction changes nothing`() {
        #expect(
            store.apply(transaction(put("a"), put("b", lease: .existing("none"))))
                == .rejected(.coordination(.leaseNotFound("none"))))
        #expect(
            store.apply(transaction(put("a"), delete("a", "b")))
                == .rejected(.transaction(.overlap(key: [97]))))
        #expect(store.count == 0 && store.revision == Revision(1))
    }

    @Test mutating func `a compaction can keep its own revision until the next one`() throws {
        store.put("a", "1")
        store.delete("a")
        store.apply(.act(CompactBelow { $0.revision = Revision(3) }))
        store = try store.restored()
        #expect(try store.changeIndices(from: Revision(3)).get().count == 1)
        #expect(!store.hasHistoryToFree(at: store.lastTime))
        // A node that is short of memory must be able to free that revision too.
        store.apply(.compact(try #require(store.middleOfHistory)))
        #expect(store.historyBytes == 0 && store.firstRetainedRevision == Revision(4))
    }

    @Test func `a transaction that only deletes is accepted when space is short`() {
        #expect(!transaction(delete("a", "b")).consumesSpace && transaction(put("a")).consumesSpace)
    }

    @Test func `the store checks range grants for both branches`() {
        var guarded = GuardedStore()
        guarded.add("ann", [Grant(PermissionSet([.write]), toKeys: KeyRange(start: [97], end: [109]))])
        #expect(guarded.apply(transaction(put("b")), by: "ann").output(RangeTransactionResult.self) != nil)
        let hidden = ApplyRangeTransaction(RangeTransaction(then: [put("c")], else: [put("m")]))
        #expect(
            guarded.apply(.act(hidden), by: "ann")
                == .rejected(.access(.denied(user: "ann", .write, .kv, name: [109]))))
        #expect((try? guarded.keyspace.restored())?.access.roles == guarded.keyspace.access.roles)
    }

    @Test mutating func `only users that were added without an administrator may be edited anonymously`() {
        let add = { (name: String) in Store.Operation.act(EditAccess { $0.user = name }) }
        #expect(
            [store.apply(add("a")), store.apply(add("b"))].allSatisfy { $0 == .done(EditAccess.Status.done) })
        #expect(store.apply(.act(EditAccess { $0.kind = .enable })) == .rejected(.access(.lastAdministrator)))

        var guarded = GuardedStore(isEnabled: false)
        #expect(guarded.apply(add("eve")) == .rejected(.access(.denied(user: "", .admin, .auth, name: []))))
        #expect(guarded.apply(add("bob"), by: "root") == .done(EditAccess.Status.done))
        #expect(guarded.keyspace.protectsUsers)
    }

    @Test mutating func `a role's size is limited`() {
        store.apply(.act(EditAccess { ($0.kind, $0.role) = (.addRole, "r") }))
        let outcomes = (1...5).map { (byte: UInt8) in
            let grant = Grant(PermissionSet([.write]), toKeys: .only(.init(repeating: byte, count: 30_000)))
            return store.apply(
                .act(EditAccess { ($0.kind, $0.role, $0.grant) = (.grantPermission, "r", grant) }))
        }
        #expect(outcomes[3] == .done(EditAccess.Status.done))
        #expect(outcomes[4] == .rejected(.access(.tooMany(256 << 10))))
    }

    @Test(arguments: [1, -5, .min, .max, 0x7f00_0000_0000_0000, 0x7e00_0000_0000_0001] as [Int64])
    func `every lease number maps to an ID and back`(number: Int64) {
        #expect(LeaseNumber.exactNumber(of: LeaseNumber.id(of: number)) == number)
        #expect(LeaseNumber.exactNumber(of: "session-\(number)") == nil)
    }
}
