import Primitives
import Testing

@testable import Store

@Suite struct SizeLimitTests {
    private static let maxBytes = 100_000
    private var store = GuardedStore(isEnabled: false)

    init() { setLimit(Self.maxBytes, version: 5) }

    private mutating func setLimit(_ bytes: Int, version: UInt64) {
        var limit = SizeLimit(maxBytes: bytes, shardCount: 1, shardBytes: 0, totalBytes: 0)
        limit.version = version
        _ = store.apply(.act(SetSizeLimit { $0.limit = limit }))
    }

    private static let value = [UInt8](repeating: 1, count: 1_000)

    private static func put(_ index: Int) -> Store.Operation {
        .put(key: Array("k\(index)".utf8), value: value, guard: nil, returnPrevious: false)
    }

    /// Returns how many operations were accepted before the limit rejected one; nil if none was rejected.
    private mutating func fill(_ operation: (Int) -> Store.Operation) -> Int? {
        (0..<1_000).first { index in
            let outcome = store.apply(operation(index), at: 2_000 * Int64(index + 1))
            guard case .rejected(.coordination(.namespace(.overLimit))) = outcome else { return false }
            return true
        }
    }

    @Test(arguments: ["keys", "messages", "leases"])
    mutating func `every kind of data counts`(kind: String) {
        _ = store.apply(.act(PutQueue { $0.queue = "q" }))
        let accepted = fill { index in
            switch kind {
            case "keys": Self.put(index)
            case "leases": .act(GrantLease(LeaseSettings(timeToLive: 60_000)))
            default:
                .act(
                    Enqueue {
                        $0.queue = "q"
                        $0.message.body = Self.value
                    })
            }
        }
        #expect(accepted != nil && (98_000...Self.maxBytes).contains(store.keyspace.storedBytes))
    }

    @Test mutating func `a full namespace accepts overwrites, and bounds their history`() {
        _ = fill(Self.put)
        let rejected = fill { _ in Self.put(0) }
        #expect(rejected == nil && store.keyspace.historyBytes <= Self.maxBytes / 16)
    }

    @Test mutating func `a deletion frees space at once, and stays visible to watches`() {
        let first = fill(Self.put)
        _ = store.apply(.deleteRange(.all))
        #expect(store.keyspace.compactRevision < store.keyspace.revision)
        let second = fill(Self.put)
        #expect(first != nil && second == first)
    }

    @Test mutating func `the cluster's users do not count`() {
        let before = store.keyspace.storedBytes
        store.add("ann", [.everything])
        #expect(store.keyspace.access.users["ann"] != nil && store.keyspace.storedBytes == before)
    }

    @Test mutating func `a leader with an older catalogue does not change the limit`() {
        setLimit(0, version: 4)
        #expect(store.keyspace.sizeLimit.isSet)
        setLimit(0, version: 6)
        let rejected = fill(Self.put)
        #expect(rejected == nil)
    }

    @Test func `large values do not multiply the limit by the shards`() {
        let limit = SizeLimit(maxBytes: 1 << 20, shardCount: 16, shardBytes: 0, totalBytes: 0)
        #expect(limit.admits(80 << 10, used: 0) && !limit.admits(81 << 10, used: 0))
    }

    @Test func `the shares add up to the limit, and follow the data`() {
        var sizes = [Int](repeating: 100, count: 48)
        for _ in 0..<10 {
            let shares = sizes.map {
                SizeLimit(maxBytes: 1 << 20, shardCount: 48, shardBytes: $0, totalBytes: sizes.reduce(0, +))
                    .share
            }
            #expect((0...48).contains(1 << 20 - shares.reduce(0, +)))
            sizes[0] = shares[0]
        }
        #expect(sizes[0] > 1_000_000)
    }

    @Test func `setting a limit keeps the pin`() {
        var catalogue = Catalogue(nodes: 3)
        catalogue.create("orders", on: ["n2"])
        _ = catalogue.run(
            PutNamespace {
                $0.name = "orders"
                $0.isUpdate = true
                $0.maxBytes = Self.maxBytes
            })
        #expect(catalogue["orders"]?.maxBytes == Self.maxBytes && catalogue["orders"]?.isPinned == true)
    }

    @Test(arguments: [FormatLevel(5), FormatLevel(6)])
    func `a deletion lists the grants that remain at level 5`(level: FormatLevel) throws {
        var store: GuardedStore = GuardedStore(level: level)
        store.keyspace.set(Namespace { $0.name = "orders" })
        store.add("shop", [try #require(Grant(.read, to: "orders/kv:a")), .everything])
        let change = store.apply(.act(DeleteNamespace { $0.name = "orders" }), by: "root").output(
            NamespaceChange.self)
        let expected: [[String]] = level == FormatLevel(5) ? [["shop", "orders/kv:a"]] : []
        #expect(change?.remainingGrants.map { [$0.holder, $0.resource] } == expected)
    }
}
