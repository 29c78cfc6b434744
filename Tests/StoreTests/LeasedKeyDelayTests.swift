import Primitives
import Testing

@testable import Store

extension LockFixture {
    fileprivate mutating func replace(_ live: LockFixture) {
        keyspace.becomeRestoredNamespace()
        apply(.act(IdentifyHistory { $0.id = HistoryID(7) }))
        apply(.act(DelayLocks { $0.delay = LockDelay(after: live.keyspace) }))
    }

    /// Writes a key as Kubernetes does, and returns whether the transaction was accepted.
    @discardableResult
    fileprivate mutating func write(_ name: String, lease: String, ttl: Int64 = 3_660_000) -> Bool {
        let key: [UInt8] = Array(name.utf8)
        if keyspace.lease(lease) == nil { apply(.act(GrantLease(LeaseSettings(id: lease, timeToLive: ttl)))) }
        let put = RangeTransaction.Step.put(.init(key: key, value: [], lease: .existing(lease)))
        let transaction = RangeTransaction(
            if: [.init(.only(key), .equal, .createRevision(0))], then: [put], else: [put])
        return apply(.act(ApplyRangeTransaction(transaction))).output(RangeTransactionResult.self) != nil
    }
}

@Suite struct LeasedKeyDelayTests {
    private var scene: LockFixture = LockFixture()

    @Test(arguments: ["seen/#", "seen/#/done", "#"])
    func `a sample of many keys has those that differ, and the newest`(pattern: String) throws {
        var scene: LockFixture = scene
        scene.grantLease("any")
        var lease: Lease = try #require(scene.keyspace.lease("any"))
        var sample: LeasedKeySample = LeasedKeySample()
        func add(_ name: String, milliseconds: Int64 = 86_400_000) {
            lease.timer += 1
            let holder = LongHolders.Holder(lock: fnv1a(name.utf8), proof: "", milliseconds: milliseconds)
            sample.add(Array(name.utf8), holder, isLock: false, under: lease)
        }
        func name(_ number: Int) -> String { pattern.map { $0 == "#" ? "\(number)" : "\($0)" }.joined() }
        add("locks/job")
        add(name(-1), milliseconds: 600_000)
        for number in 0..<15_000 { add(name(number)) }
        let chosen: Set<UInt64> = Set(sample.chosen().map(\.holder.lock))
        #expect(chosen.count == LeasedKeySample.maxKeys)
        #expect(["locks/job", name(-1), name(14_999)].allSatisfy { chosen.contains(fnv1a($0.utf8)) })
    }

    @Test func `exact hashes survive the encoding and a union, and match no others`() throws {
        let hashes: [UInt64] = (0..<20_000).map { fnv1a("key\($0)".utf8) }
        var (first, second): (BloomFilter, BloomFilter) = (BloomFilter(), BloomFilter())
        first.insertExactly(Array(hashes[..<6_000]))
        second.insertExactly(Array(hashes[4_000..<9_999]))
        second.insert(hashes[9_999])
        first.formUnion(second)
        var writer: ByteWriter = ByteWriter()
        first.encode(into: &writer)
        var reader: ByteReader = ByteReader(writer.bytes)
        let filter: BloomFilter = try BloomFilter(reading: &reader)
        #expect(filter == first && hashes.prefix(10_000).allSatisfy(filter.contains))
        #expect(hashes.suffix(10_000).count(where: filter.contains) == 0)
    }

    @Test mutating func `the Events of Kubernetes can be created and updated at once`() {
        scene.write("/registry/masterleases/a", lease: "master", ttl: 15_000)
        for number in 0..<300 { scene.write("/registry/events/app/\(number)", lease: "old") }
        scene.write("/registry/events/app/alone", lease: "quiet")
        scene.replace(scene)
        #expect(scene.write("/registry/events/app/new", lease: "old") == true)
        #expect(scene.write("/registry/events/app/1", lease: "old") == true)
        for lease in ["new", "newer"] {
            for name in ["0", "299", "alone"] {
                #expect(scene.write("/registry/events/app/\(name)", lease: lease) == true)
            }
        }
    }

    @Test mutating func `a long lease takes no key that an earlier client may hold`() {
        scene.write("short/a", lease: "brief", ttl: 15_000)
        scene.write("long/passed", lease: "first")
        var live: LockFixture = scene
        live.write("long/passed", lease: "second")
        live.write("long/taken", lease: "third")
        scene.replace(live)
        for name in ["short/b", "long/passed", "long/taken", "long/other/new"] {
            #expect(scene.write(name, lease: "new") == false, "\(name)")
        }
        #expect(scene.write("long/free", lease: "new") == true)
        #expect(scene.keyspace.lockDelays.text?.contains("3660 s") == true)
    }
}
