import Primitives
import Testing

@testable import Store

/// Tests the removal of many leased keys at once.
@Suite struct ManyLeasedKeysTests {
    private static let count = Limits.maxEagerDetachCount + 100

    /// Returns a store in which every second key below `t/` has the lease `a`, and the others have private
    /// leases.
    private func filled(at level: FormatLevel) -> Keyspace {
        var keyspace = Keyspace(level: level)
        keyspace.grant("a")
        keyspace.put("stays", "1", under: .existing("a"))
        for number in 0..<Self.count {
            keyspace.put(
                "t/\(number)", "1", under: number % 2 == 0 ? .existing("a") : .dedicated(milliseconds: 9))
        }
        return keyspace
    }

    /// Fires the sweep's timers until none remains. Returns their number.
    private func sweep(_ keyspace: inout Keyspace) -> Int {
        var due: [UInt64] = []
        keyspace.coordination.forEachTimer { number, duration, _ in if duration == 1 { due.append(number) } }
        guard !due.isEmpty else { return 0 }
        keyspace.fire(due)
        return 1 + sweep(&keyspace)
    }

    @Test(arguments: [(FormatLevel.first, 0), (FormatLevel(2), 3)])
    func `a range delete sweeps leases incrementally if the format level supports it`(
        level: FormatLevel, steps: Int
    ) {
        var keyspace = filled(at: level)
        _ = keyspace.apply(.deleteRange(.prefix(Array("t/".utf8))))
        #expect(keyspace.count == 1 && keyspace.keys(under: "a") == ["stays"])
        #expect(sweep(&keyspace) == steps)
        #expect(keyspace.leases(limit: .max).map(\.id) == ["a"])
        keyspace.checkLeases()
    }

    @Test(arguments: [false, true])
    func `a key rewritten before the sweep belongs only to its new lease`(sweepsFirst: Bool)
        throws
    {
        var keyspace = filled(at: FormatLevel(2))
        let own = try #require(keyspace.lease(ofKey: "t/1").flatMap { keyspace.lease($0) })
        _ = keyspace.apply(.deleteRange(.prefix(Array("t/".utf8))))
        keyspace.grant("b")
        keyspace.put("t/0", "2")
        keyspace.put("t/1", "2")
        keyspace.put("t/2", "2", under: .existing("b"))
        keyspace.put("t/4", "2", under: .existing("a"))
        if sweepsFirst { _ = sweep(&keyspace) }
        keyspace.fire([own.timer])
        keyspace.lease(RevokeLease(id: "a"))
        #expect(try keyspace.range(.all).get().items.map { string($0.key) } == ["t/0", "t/1", "t/2"])
        _ = sweep(&keyspace)
        keyspace.checkLeases()
    }

    @Test(arguments: [0, 2, 100])
    func `released keys keep their content type, and large releases use the history backlog`(
        deletionsAtOnce: Int
    ) throws {
        var limits = Limits()
        limits.deletionBatchSize = deletionsAtOnce
        var keyspace = Keyspace(limits: limits, leafCapacity: 3, innerCapacity: 4)
        keyspace.grant("r", end: .release)
        for key in "abc".utf8 {
            let put = Store.Operation.leasedPut(
                key: [key], value: [key], guard: nil, returnPrevious: false, lease: .existing("r"))
            keyspace.apply(.typed("text/html", put))
        }
        keyspace.lease(RevokeLease(id: "r"))
        let row = try #require(try keyspace.row(Array("a".utf8), at: nil).get())
        #expect(row.type == "text/html" && row.lease == nil && row.version == 2)
        #expect(keyspace.backlog.garbageCount == (deletionsAtOnce == 100 ? 0 : 3))
        keyspace.put("b", "2")
        keyspace.delete("c")
        keyspace.completeHistory()
        #expect(keyspace.changeText(from: 5) == "5:a=a 5:b=b 5:c=c 6:b=2 7:-c")
        keyspace.beginNewHistory()
        #expect(keyspace.historyBytes == 0 && keyspace.backlog.garbageCount == 0)
    }

    @Test(arguments: [0, 2, 3, 100])
    func `lease expiry gives the same result for any deletion batch size`(deletionsAtOnce: Int) {
        var limits = Limits()
        limits.deletionBatchSize = deletionsAtOnce
        var keyspace = Keyspace(limits: limits, leafCapacity: 3, innerCapacity: 4)
        let timers = [keyspace.grant("b"), keyspace.grant("r", end: .release), keyspace.grant("a")]
            .map(\.timer)
        for (key, lease) in "aab-arbb".enumerated() {
            keyspace.put("\(key)", "v", under: lease == "-" ? .current : .existing("\(lease)"))
        }
        keyspace.fire(timers)
        #expect(keyspace.isHistoryComplete == (deletionsAtOnce == 100))
        #expect(
            keyspace.changeText(from: 10) == "10:-0(a) 10:-1(a) 10:-2(b) 10:-4(a) 10:5=v 10:-6(b) 10:-7(b)")
        #expect(keyspace.count == 2)
        keyspace.checkLeases()
        // Freeing the tombstones subtracts exactly the bytes that were counted for them.
        keyspace.beginNewHistory()
        #expect(keyspace.historyBytes == 0 && keyspace.historyCount == 0)
    }
}
