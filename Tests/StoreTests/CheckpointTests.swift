import Primitives
import Testing

@testable import Store

@Suite struct CheckpointTests {
    /// Returns a store with history, a deletion, a partly compacted revision with several changes, and a
    /// lease.
    static func sample(level: FormatLevel = .newest) -> Keyspace {
        var limits = Limits()
        limits.stepsPerCommand = 1
        limits.maximumStepsPerCommand = 1
        var keyspace = Keyspace(limits: limits, level: level)
        keyspace.grant("w")
        keyspace.put("a", "1", time: 1000)
        keyspace.apply(
            .batch(
                ["b", "c", "d"].map { BatchPut(key: Array($0.utf8), value: [1]) }, createOnly: false),
            time: 1500)
        keyspace.put("a", "2", time: 1700)
        keyspace.delete("b")
        keyspace.put("c", "3", under: .existing("w"), time: 900)
        for key in ["c", "t"] {
            let put = Store.Operation.leasedPut(
                key: Array(key.utf8), value: [4], guard: nil, returnPrevious: false, lease: .current)
            keyspace.apply(.typed("text/html; charset=utf-8", put), time: 1800)
        }
        keyspace.apply(.compact(Revision(3)), time: 2000)
        keyspace.apply(.increment(key: Array("n".utf8), by: 3), time: 2500)
        return keyspace
    }

    @Test func `a partly freed revision survives a checkpoint`() throws {
        let keyspace = Self.sample()
        #expect(keyspace.compactRevision == Revision(3))
        #expect(keyspace.events.first?.revision == Revision(3))
        let restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest)
        #expect(restored.events.count == keyspace.events.count)
        #expect(restored.text() == keyspace.text())
        for (key, lease) in [("c", "w"), ("t", nil)] {
            let row = try restored.row(Array(key.utf8), at: nil).get()
            #expect(row?.type == "text/html; charset=utf-8" && row?.lease == lease && row?.value == [4])
        }
        #expect(restored.appliedIndex == keyspace.appliedIndex && restored.lastTime == keyspace.lastTime)
    }

    @Test func `beginning a new history keeps current values and discards past revisions`() throws {
        var keyspace = Self.sample(level: FormatLevel(2))
        let (old, values) = (keyspace.revision, keyspace.text())
        keyspace.beginNewHistory()
        #expect(keyspace.agreedLevel == .oldestServed)
        keyspace.advanceCounters { $0 + Keyspace.countersBetweenHistories }
        #expect(keyspace.revision.rawValue == old.rawValue + Keyspace.countersBetweenHistories)
        #expect(keyspace.compactRevision == keyspace.revision && keyspace.events.count == 0)
        #expect(keyspace.historyCount == 0 && keyspace.historyBytes == 0 && keyspace.text() == values)
        guard case .failure(.compacted) = keyspace.row(Array("a".utf8), at: old) else {
            Issue.record("the old history can be read")
            return
        }
        keyspace.put("a", "5", time: 3000)
        keyspace.delete("c")
        let restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest && restored.text() == keyspace.text())
    }

    @Test func `keys can be rolled back to a point in time within the retained history`() throws {
        var keyspace = Keyspace()
        keyspace.grant("stays")
        keyspace.grant("ends")
        keyspace.put("a", "1", time: 1000)
        keyspace.put("b", "1", time: 1000)
        keyspace.put("held", "1", under: .existing("stays"), time: 1000)
        keyspace.put("gone", "1", under: .existing("ends"), time: 1000)
        let then = keyspace.text()
        keyspace.put("a", "2", time: 2000)
        keyspace.delete("b")
        keyspace.delete("held")
        keyspace.put("new", "1", time: 2500)
        let before = WallTime(milliseconds: 1999)
        var returned = keyspace
        var hasReturned = returned.revertKeys(to: before)
        #expect(hasReturned && returned.text() == then && returned.lease(ofKey: "held") == "stays")
        let restored = try returned.restored()
        #expect(restored.digest == returned.digest && restored.text() == then)
        let original = try keyspace.row(Array("a".utf8), at: keyspace.revision(notAfter: before)).get()
        #expect(try restored.row(Array("a".utf8), at: nil).get()?.item == original?.item)
        #expect(restored.revision == keyspace.revision)

        keyspace.lease(RevokeLease(id: "ends"))
        hasReturned = keyspace.revertKeys(to: before)
        #expect(hasReturned && keyspace.text() == "a=1 b=1 held=1")
        keyspace.apply(.compact(keyspace.revision), time: 3000)
        let present = keyspace.digest
        hasReturned = keyspace.revertKeys(to: before)
        #expect(!hasReturned && keyspace.digest == present)
    }

    @Test(arguments: [1, 2, 7, 64, 1000, .max]) func `a checkpoint can be restored from chunks of any size`(
        _ size: Int
    ) throws {
        let keyspace = Self.sample()
        #expect(try keyspace.restored(inChunksOf: size).digest == keyspace.digest)
    }

    @Test func `an empty store round-trips through a checkpoint`() throws {
        let keyspace = Keyspace()
        let restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest)
        #expect(restored.count == 0 && restored.revision == Revision(1))
    }

    @Test func `every changed byte is detected`() {
        let bytes = Self.sample().checkpoint()
        for index in bytes.indices {
            for change: UInt8 in [1, 128, 255] {
                var changed = bytes
                changed[index] ^= change
                #expect(throws: CheckpointError.self, "byte \(index)") {
                    try Keyspace.restored(changed)
                }
            }
        }
    }

    @Test func `every truncation and any trailing bytes are detected`() {
        let bytes = Self.sample().checkpoint()
        for end in bytes.indices {
            #expect(throws: CheckpointError.truncated, "cut at \(end)") {
                try Keyspace.restored(Array(bytes[..<end]))
            }
        }
        for tail in [[0], bytes] {
            #expect(throws: CheckpointError.self) { try Keyspace.restored(bytes + tail) }
        }
    }

    @Test func `missing, duplicated or swapped blocks are detected`() {
        var writer = CheckpointWriter(Self.sample(), cluster: ClusterID(1))
        var blocks: [[UInt8]] = []
        while let block = writer.next() { blocks.append(block) }
        #expect(blocks.count == 7)
        for index in blocks.indices {
            var (without, twice) = (blocks, blocks)
            without.remove(at: index)
            twice.insert(blocks[index], at: index)
            for changed in [without, twice] {
                #expect(throws: CheckpointError.self) { try Keyspace.restored(changed.flatMap { $0 }) }
            }
            guard index > 0 else { continue }
            var exchanged = blocks
            exchanged.swapAt(index, index - 1)
            #expect(throws: CheckpointError.self) { try Keyspace.restored(exchanged.flatMap { $0 }) }
        }
        #expect(throws: CheckpointError.notACheckpoint) { try Keyspace.restored(Array("PARTLY".utf8)) }
    }

    @Test func `the header is available after the first chunk`() throws {
        let keyspace = Self.sample()
        var writer = CheckpointWriter(
            keyspace, cluster: ClusterID(5), group: GroupID(6), configuration: [1, 2, 3])
        var reader = CheckpointReader(limits: keyspace.limits)
        let chunk = writer.next()
        try reader.receive(try #require(chunk))
        let expected = CheckpointHeader(
            cluster: ClusterID(5), group: GroupID(6), index: keyspace.appliedIndex,
            term: keyspace.appliedTerm, configuration: [1, 2, 3], revision: keyspace.revision,
            compactRevision: keyspace.compactRevision, lastTime: keyspace.lastTime)
        #expect(reader.header == expected)
    }

    @Test func `a multi-block checkpoint is unaffected by writes made while it is written`() throws {
        var keyspace = Keyspace()
        for number in 0..<3000 {
            keyspace.put("key\(number * 7919 % 3000)", String(repeating: "v", count: number % 700))
        }
        let digest = keyspace.digest
        var writer = CheckpointWriter(keyspace, cluster: ClusterID(1))
        var reader = CheckpointReader()
        var chunks = 0
        while let chunk = writer.next() {
            #expect(chunk.count < 300_000)
            try reader.receive(chunk)
            chunks += 1
            for number in 0..<100 { keyspace.put("key\(number)", "changed") }
            keyspace.apply(.deleteRange(.prefix(Array("key2\(chunks)".utf8))))
        }
        #expect(chunks > 6)
        #expect(try reader.finish().digest == digest)
    }

    @Test func `the encoding of the checkpoint header is stable`() {
        let bytes = Keyspace().checkpoint(configuration: [9])
        #expect(Array(bytes[..<8]) == Array("PARLEYCK".utf8))
        #expect(Array(bytes[12..<16]) == [1, 0, 0, 0])
        let header: [UInt8] =
            [2, 0, 0, 0] + [99, 0, 0, 0, 0, 0, 0, 0] + [1, 0, 0, 1, 9, 1, 0] + [0, 0, 0, 0, 0, 0, 0, 0]
            + [0, 0] + [0] + [0xd3, 0x08, 0xa3, 0x85, 0x88, 0x6a, 0x3f, 0x24] + [0]
        #expect(Array(bytes[20..<(20 + header.count)]) == header)
        #expect(bytes[8] == UInt8(header.count))
    }
}
