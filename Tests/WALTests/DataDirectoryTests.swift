import Consensus
import DiskSimulator
import Primitives
import Testing
import WAL

@Suite struct DataDirectoryTests {
    private func expectError(_ wanted: String, _ body: () throws -> Void) {
        do {
            try body()
            Issue.record("no error, but expected one with: \(wanted)")
        } catch {
            #expect("\(error)".contains(wanted))
        }
    }

    @Test func `the identity is written once and read back after a restart`() throws {
        let disk = SimulatedDisk(seed: 1)
        do {
            var directory = try DataDirectory(disk: disk, path: "/data")
            #expect(directory.identity == nil)
            try directory.initialise(as: identity, limits: small)
            #expect(directory.identity == identity)
            expectError("already belongs to node n3") {
                try directory.initialise(as: identity, limits: small)
            }
        }
        let survivor = disk.afterCrash(seed: 1)
        let directory = try DataDirectory(disk: survivor, path: "/data")
        #expect(directory.identity == identity)
        let wal = try WriteAheadLog(
            disk: survivor, directory: directory.logDirectory, identity: identity, limits: small)
        #expect(wal.terms.isEmpty == true)
    }

    @Test func `two processes cannot open the same data directory`() throws {
        let disk = SimulatedDisk(seed: 1)
        do {
            let first = try DataDirectory(disk: disk, path: "/data")
            expectError("in use by another process") { _ = try DataDirectory(disk: disk, path: "/data") }
            #expect(first.identity == nil)
        }
        _ = try DataDirectory(disk: disk, path: "/data")
    }

    @Test func `a data directory of another cluster, node or group is rejected with a reason`() throws {
        let disk = SimulatedDisk(seed: 1)
        var directory = try DataDirectory(disk: disk, path: "/data")
        try directory.initialise(as: identity, limits: small)
        try directory.verify(cluster: nil, node: nil, nodeName: "n3")
        try directory.verify(cluster: identity.cluster, node: identity.node, nodeName: "n3")
        expectError("it was created for cluster 0000000000c0ffee, not 0000000000000007") {
            try directory.verify(cluster: ClusterID(7), node: nil, nodeName: nil)
        }
        expectError("it was created for node n3, not n1") {
            try directory.verify(cluster: nil, node: nil, nodeName: "n1")
        }
        expectError("it was created for node number 3, not 1") {
            try directory.verify(cluster: nil, node: NodeID(1), nodeName: "n3")
        }
        expectError("group 1, not 2") {
            try directory.verify(cluster: nil, node: nil, nodeName: nil, group: GroupID(2))
        }
    }

    @Test func `every bit flip and truncation of the identity file is detected`() throws {
        let disk = SimulatedDisk(seed: 1)
        do {
            var directory = try DataDirectory(disk: disk, path: "/data")
            try directory.initialise(as: identity, limits: small)
        }
        let text = disk.contents("/data/identity") ?? []
        for bit in 0..<text.count * 8 {
            var damaged = text
            damaged[bit / 8] ^= 1 << (bit % 8)
            disk.put("/data/identity", damaged)
            expectError("/data/identity is damaged") { _ = try DataDirectory(disk: disk, path: "/data") }
        }
        for length in 0..<text.count {
            disk.put("/data/identity", Array(text[..<length]))
            expectError("/data/identity is damaged") { _ = try DataDirectory(disk: disk, path: "/data") }
        }
        disk.put("/data/identity", [UInt8](repeating: 65, count: 5000))
        expectError("/data/identity is damaged") { _ = try DataDirectory(disk: disk, path: "/data") }
        #expect(disk.openFiles == 0)
    }

    @Test func `a log without an identity file is not overwritten`() throws {
        let disk = SimulatedDisk(seed: 1)
        var directory = try DataDirectory(disk: disk, path: "/data")
        try directory.initialise(as: identity, limits: small)
        let copy = disk.copy()
        try copy.remove("/data/identity")
        var other = try DataDirectory(disk: copy, path: "/data")
        expectError("no identity file") { try other.initialise(as: identity, limits: small) }
    }

    @Test func `an empty, multi-line or overlong node name is rejected`() throws {
        let disk = SimulatedDisk(seed: 1)
        var directory = try DataDirectory(disk: disk, path: "/data")
        for name in ["", "two\nlines", String(repeating: "x", count: 256)] {
            var bad = identity
            bad.nodeName = name
            expectError("a node's name must be one line") { try directory.initialise(as: bad, limits: small) }
        }
    }

    @Test func `a crash during initialization leaves the directory either fresh or ready`() throws {
        var ready = 0
        for operation in 0..<60 {
            for seed in 0..<UInt64(4) {
                let disk = SimulatedDisk(seed: seed)
                disk.die(after: operation)
                var isDone = false
                do {
                    var directory = try DataDirectory(disk: disk, path: "/data")
                    try directory.initialise(as: identity, limits: small)
                    isDone = true
                } catch {
                    guard disk.isDead else { throw error }
                }
                let next = disk.afterCrash(seed: UInt64(operation) << 8 | seed)
                var directory = try DataDirectory(disk: next, path: "/data")
                if directory.identity == nil {
                    #expect(!isDone)
                    var other = identity
                    other.salt = 99
                    try directory.initialise(as: other, limits: small)
                } else {
                    ready += 1
                }
                let stamped = directory.identity
                let found = try #require(stamped)
                let wal = try WriteAheadLog(
                    disk: next, directory: directory.logDirectory, identity: found, limits: small)
                #expect(wal.terms.isEmpty == true)
            }
        }
        #expect(ready > 50)
    }

    @Test func `a raised format level is recorded in the directory and survives any crash`() throws {
        func level(on disk: SimulatedDisk) throws -> FormatLevel {
            let directory = try DataDirectory(disk: disk, path: "/data")
            #expect(directory.identity == identity)
            return directory.level
        }
        for operation in 1...12 {
            let disk = SimulatedDisk(seed: UInt64(operation))
            do {
                var directory = try DataDirectory(disk: disk, path: "/data")
                try directory.initialise(as: identity, limits: small)
                #expect(directory.level == .first)
            }
            disk.die(after: operation)
            let isDone = (try? DataDirectory.raiseLevel(to: .newest, in: "/data", on: disk)) != nil
            let found = try level(on: disk.afterCrash(seed: UInt64(operation)))
            #expect(!isDone || found == .newest)
            if operation == 12 { #expect(isDone) }
        }
    }

    @Test func `a directory with an unsupported format level is rejected, naming the level`() throws {
        let disk = SimulatedDisk(seed: 1)
        do {
            var directory = try DataDirectory(disk: disk, path: "/data")
            try directory.initialise(as: identity, limits: small)
        }
        try DataDirectory.raiseLevel(to: FormatLevel(900), in: "/data", on: disk)
        expectError("uses format level 900") { _ = try DataDirectory(disk: disk, path: "/data") }
    }
}
