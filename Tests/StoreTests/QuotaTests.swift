import Primitives
import Testing

@testable import Store

@Suite struct `Quotas` {
    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    private func store(_ quotas: (String, Int)...) -> GuardedStore {
        var store = GuardedStore(isEnabled: false)
        for (prefix, maximum) in quotas { #expect(set(prefix, maximum, &store) == nil) }
        return store
    }

    private func set(_ prefix: String, _ maximum: Int, _ store: inout GuardedStore) -> AccessRejection? {
        let quota = Quota { ($0.prefix, $0.maxBytes) = (prefix, maximum) }
        return store.apply(.act(PutQuota { $0.quota = quota }), by: "root").denial
    }

    private func put(
        _ key: String, _ count: Int, _ condition: Precondition? = nil
    ) -> Store.Operation {
        .put(
            key: bytes(key), value: [UInt8](repeating: 48, count: count), guard: condition,
            returnPrevious: false)
    }

    @Test func `a write within the quota is accepted, and one over it is rejected with the usage`() {
        var store = store(("a/", 20))
        #expect(store.apply(put("a/1", 10)).denial == nil)
        #expect(store.apply(put("a/2", 5)).denial == .overQuota(prefix: "a/", maximum: 20, used: 13))
        #expect(store.apply(put("a/2", 4)).denial == nil)
        #expect(store.apply(put("b", 100)).denial == nil)
        // A write that shrinks a value is always allowed, even over the quota.
        #expect(set("a/", 5, &store) == nil)
        #expect(store.apply(put("a/1", 9)).denial == nil && store.apply(put("a/1", 10)).denial != nil)
        #expect(store.apply(.deleteRange(.prefix(bytes("a/")))).denial == nil)
        #expect(store.keyspace.quotas.first?.used == 0)
    }

    @Test func `shards divide a quota, unless its prefix lies in one of them`() throws {
        var store = store(("a", 400), ("b/", 400))
        #expect(store.keyspace.hasUndividedQuotas)
        _ = store.apply(
            .act(SetQuotaShares { $0.shares = QuotaShares(Sharding { ($0.count, $0.depth) = (4, 1) }) }))
        store.keyspace = try store.keyspace.restored()
        #expect(!store.keyspace.hasUndividedQuotas)
        #expect(store.apply(put("a", 100)).denial == .overQuotaShare(prefix: "a", maximum: 400))
        #expect(store.apply(put("a", 400)).denial == .overQuota(prefix: "a", maximum: 400, used: 0))
        #expect(store.apply(put("a", 99)).denial == nil && store.apply(put("b/", 398)).denial == nil)
    }

    @Test func `a refused write gets room from the other shards`() {
        var (root, shards) = (Catalogue(nodes: 1), [store(("a", 400)), store(("a", 400))])
        _ = root.run(PutNamespace { ($0.name, $0.sharding) = ("s", Sharding { $0.count = 2 }) })
        let entries = root.store.keyspace.shards(of: "s")
        func exchangeUsage() {
            let reports = zip(shards, entries).map {
                QuotaReport($0.keyspace.quotas, of: $1, at: $0.keyspace.lastTime, after: nil)
            }
            _ = root.run(ReportQuotaUsage { $0.reports = reports })
            let totals = QuotaTotals(of: "s", in: root.store.keyspace)
            for index in shards.indices {
                let shares = QuotaShares(entries[index].sharding, report: reports[index], totals: totals)
                _ = shards[index].apply(.act(SetQuotaShares { $0.shares = shares }))
            }
        }
        exchangeUsage()
        // Only one of the two fits.
        for index in shards.indices {
            #expect(shards[index].apply(put("a", 299)).denial == .overQuotaShare(prefix: "a", maximum: 400))
        }
        exchangeUsage()
        #expect(shards[0].apply(put("a", 299)).denial == nil)
        #expect(shards[1].apply(put("a", 100)).denial == .overQuota(prefix: "a", maximum: 400, used: 300))
        _ = root.run(DeleteNamespace { $0.name = "s" })
        #expect(root.store.keyspace.quotaReport(of: entries[0]) == nil)
    }

    @Test func `a shard's report outlasts its move to another group`() {
        var root = Catalogue(nodes: 1)
        _ = root.run(PutNamespace { ($0.name, $0.sharding) = ("s", Sharding { $0.count = 2 }) })
        let entry = root.store.keyspace.shards(of: "s")[0]
        let shard = store(("a", 400)).keyspace
        let moved = entry.arrived(in: Namespace { $0.group = GroupID(99) })
        let report = QuotaReport(shard.quotas, of: moved, at: shard.lastTime, after: nil)
        _ = root.run(ReportQuotaUsage { $0.reports = [report] })
        #expect(root.store.keyspace.quotaReport(of: entry) == report)
        #expect(root.store.keyspace.quotaReport(of: moved) == report)
    }

    @Test func `preconditions are checked before quotas`() {
        var store = store(("a", 5))
        #expect(store.apply(put("a", 4)).denial == nil)
        guard case .rejected(.preconditionFailed) = store.apply(put("a", 9, .absent)) else {
            Issue.record("the condition does not hold")
            return
        }
        #expect(store.apply(put("a", 9, .exists)).denial != nil)
    }

    @Test func `a quota applies to a transaction's net change, including its deletes`() {
        var store = store(("a", 10))
        #expect(store.apply(put("a1", 8)).denial == nil)
        let move = Transaction(then: [
            .put(key: bytes("a0"), value: bytes("12345678"), returnPrevious: false),
            .delete(key: bytes("a1"), returnPrevious: false),
        ])
        #expect(store.apply(.transaction(move)).denial == nil)
        #expect(store.keyspace.quotas[0].used == 10)
        let more = Transaction(then: [
            .put(key: bytes("b"), value: [1], returnPrevious: false),
            .transaction(Transaction(then: [.increment(key: bytes("an"), by: 5)])),
        ])
        #expect(store.apply(.transaction(more)).denial != nil)
        #expect(store.keyspace.count == 1)
    }

    @Test func `a quota rejection is not stored under the idempotency key`() {
        var store = store(("a", 5))
        let once = IdempotencyKey(key: "k", fingerprint: 1)
        #expect(store.apply(put("a", 9), once: once).denial != nil)
        #expect(set("a", 50, &store) == nil)
        #expect(store.apply(put("a", 9), once: once).denial == nil)
    }

    @Test func `setting a quota requires authentication, and the number of quotas is limited`() {
        var store = store()
        let quota = Store.Operation.act(PutQuota { $0.quota = Quota { $0.prefix = "a" } })
        #expect(store.apply(quota).denial == .unknownPrincipal)
        for number in 0..<Limits.quotas { #expect(set("p\(number)", 1, &store) == nil) }
        #expect(set("more", 1, &store) == .tooMany(Limits.quotas))
        _ = store.apply(.act(DeleteQuota { $0.prefix = "p0" }), by: "root")
        #expect(set("more", 1, &store) == nil)
        #expect(store.keyspace.quotas(after: "p97", limit: 9).map(\.prefix) == ["p98", "p99"])
        #expect(store.keyspace.quotas.map(\.prefix) == store.keyspace.quotas.map(\.prefix).sorted())
    }

    /// After any operation, the recorded usage is exact, and no write takes a prefix over its quota.
    @Test func `quota usage stays exact and within limits under random writes`() throws {
        var random = SeededRandom(seed: 7)
        var store = store(("a", 60), ("ab", 25), ("b", 0))
        func key() -> String { ["a", "ab", "abc", "ac", "b", "ä"][Int(random.next(below: 6))] }
        for step in 0..<3_000 {
            let before = store.keyspace.quotas
            let size = Int(random.next(below: 20))
            let value = [UInt8](repeating: 49, count: size)
            let operation: Store.Operation =
                switch random.next(below: 7) {
                case 0, 1: put(key(), size)
                case 2: .delete(key: bytes(key()), guard: nil, returnPrevious: false, mustExist: false)
                case 3: .increment(key: bytes(key()), by: Int64(size * 1_000))
                case 4:
                    .batch(
                        (0..<3).map { _ in BatchPut(key: bytes(key()), value: value) },
                        createOnly: size % 2 == 0)
                case 5: .deleteRange(.prefix(bytes(key())))
                default:
                    .transaction(
                        Transaction(then: [
                            .put(key: bytes(key()), value: value, returnPrevious: false),
                            .delete(key: bytes(key()), returnPrevious: false),
                        ]))
                }
            _ = store.apply(operation)
            var counted = store.keyspace
            let isValid = counted.recountQuotas()
            #expect(isValid)
            #expect(counted.quotas == store.keyspace.quotas, "step \(step): \(operation)")
            for (old, new) in zip(before, store.keyspace.quotas) {
                #expect(new.used <= max(new.maxBytes, old.used), "step \(step): \(operation)")
            }
        }
    }
}
