import Consensus
import DiskSimulator
import Glibc
import Primitives
import Replication
import Storage
import Store
import Testing
import WAL

@testable import Simulator

/// Tests that the real program can read a simulated cluster's disks. Each node's files are copied to the
/// local disk and recovered as by `parley serve`.
@Suite struct RealDiskTests {
    /// A temporary directory that is removed when the test ends.
    private final class TemporaryDirectory {
        let path: String

        init() throws {
            var template = Array("/tmp/parley-simulated.XXXXXX".utf8CString)
            path = try #require(mkdtemp(&template).map { String(cString: $0) })
        }

        deinit { Self.empty(path) }

        private static func empty(_ path: String) {
            for name in (try? PosixDisk().list(path)) ?? [] { empty(path + "/" + name) }
            remove(path)
        }
    }

    /// Writes the node's disk as a power failure would leave it, keeping the same paths below the directory.
    private func export(_ disk: SimulatedDisk, to directory: String) throws {
        let real = PosixDisk()
        for (path, bytes) in disk.durableTree() where path != "/" {
            guard let bytes else {
                try real.createDirectory(directory + path)
                continue
            }
            let file = try real.create(directory + path)
            try real.write(bytes, to: file, at: 0)
            real.close(file)
        }
    }

    /// Recovers from the node's directory and applies its log beyond the known commit index, up to the
    /// simulated node's applied index.
    private func replay(_ node: SimulatedNode, upTo applied: LogIndex, in directory: String) throws
        -> Keyspace
    {
        var settings = node.settings
        settings.dataDirectory = directory + node.settings.dataDirectory
        let restored = try restore(settings, disk: PosixDisk(), seed: 1, now: .zero)
        var keyspace = restored.replica.keyspace
        while keyspace.appliedIndex < applied {
            let entries = try restored.log.entries(from: keyspace.appliedIndex.next, to: applied.next)
            try #require(!entries.isEmpty)
            for entry in entries {
                if entry.kind == .command {
                    _ = keyspace.apply(encoded: entry.payload, index: entry.index, term: entry.term)
                } else {
                    keyspace.skip(index: entry.index, term: entry.term)
                }
            }
        }
        return keyspace
    }

    @Test(arguments: [(Profile.lite, UInt64(1)), (.lite, 2), (.std, 3), (.std, 4), (.std, 5), (.std, 6)])
    func `a real node recovers the same state from a simulated node's disk`(
        profile: Profile, seed: UInt64
    ) throws {
        let simulation = Simulation(plan: Plan(seed: seed, profile: profile))
        #expect(simulation.run().violation == nil)
        var compared = 0
        // Skip disks with silent faults, which recovery rightly rejects, and states that were corrupted only
        // in memory.
        for node in simulation.healthyNodes.map({ simulation.nodes[$0] })
        where !node.hasDiskDamage && !node.hasDiverged {
            let expected = try #require(node.core?.replica.keyspace)
            let directory = try TemporaryDirectory()
            try export(node.disk, to: directory.path)
            let found = try replay(node, upTo: expected.appliedIndex, in: directory.path)
            #expect(found.appliedIndex == expected.appliedIndex)
            #expect(found.digest == expected.digest, "n\(node.index + 1)")
            #expect(found.revision == expected.revision && found.count == expected.count)
            compared += 1
        }
        #expect(compared > 0)
    }
}
