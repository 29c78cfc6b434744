import Primitives
import Testing

@testable import Store

@Suite struct KeyspaceHasherTests {
    private func digest(_ keyspace: Keyspace) -> UInt64 {
        var hasher = KeyspaceHasher(keyspace)
        return hasher.finish()
    }

    /// Nodes of different releases compare digests. If this fails, the change needs a new format level.
    @Test func `the digest of a known state never changes`() {
        #expect(digest(CheckpointTests.sample(level: .first)) == 2_967_817_329_848_706_620)
    }

    @Test func `a checkpoint restores the same digest`() throws {
        let keyspace = CheckpointTests.sample()
        #expect(digest(try keyspace.restored()) == digest(keyspace))
    }

    @Test func `the digest is independent of tree shape and of the history backlog`() {
        var limits = Limits()
        limits.deletionBatchSize = 2
        var (plain, lazy) = (Keyspace(), Keyspace(limits: limits, leafCapacity: 4, innerCapacity: 4))
        func both(_ change: (inout Keyspace) -> Void) {
            change(&plain)
            change(&lazy)
        }
        for number in 0..<200 { both { $0.put("k\(number)", "v") } }
        both { $0.apply(.deleteRange(.prefix(Array("k1".utf8)))) }
        both { $0.put("k1", "again") }
        #expect(plain.isHistoryComplete && !lazy.isHistoryComplete)
        #expect(digest(plain) == digest(lazy))
    }

    @Test func `every part of the state affects the digest`() {
        let changes: [(inout Keyspace) -> Void] = [
            { _ in }, { $0.revision = $0.revision.next }, { $0.compactRevision = $0.compactRevision.next },
            { $0.lastTime = WallTime(milliseconds: 9_999) }, { $0.coordination.lastNumber += 1 },
            { $0.historyBytes += 1 }, { $0.injectDivergence(1) }, { $0.injectDivergence(2) },
            { $0.put("a", "x") }, { $0.put("a", "y") }, { $0.put("b", "x") },
            { $0.put("a", "x", under: .existing("w")) },
            {
                $0.put("a", "x")
                $0.put("a", "z")
            },
            {
                $0.put("a", "y")
                $0.put("a", "z")
            },
        ]
        let digests = changes.map { change in
            var keyspace = CheckpointTests.sample()
            change(&keyspace)
            return digest(keyspace)
        }
        #expect(Set(digests).count == changes.count)
    }

    @Test func `a large state is hashed in many steps, unaffected by later writes`() {
        var keyspace = Keyspace()
        for number in 0..<20 { keyspace.put("k\(number)", String(repeating: "v", count: 100_000)) }
        let expected = digest(keyspace)
        var hasher = KeyspaceHasher(keyspace)
        var (steps, result): (Int, UInt64?) = (0, nil)
        while result == nil {
            keyspace.put("k19", "\(steps)")
            result = hasher.step()
            steps += 1
        }
        #expect(steps > 5 && result == expected)
    }
}
