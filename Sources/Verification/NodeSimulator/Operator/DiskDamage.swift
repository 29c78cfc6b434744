import Glibc
import Platform
import Primitives
import Simulator

/// Damages one voter's log while a second voter lags, and keeps the only intact voter down for a while.
final class DiskDamage {
    enum Kind: String, CaseIterable {
        case flippedTail, erasedTail, lostSegment, flippedByte, erasedEnd, cutSegment, staleSegment, lostFile
    }

    private static let sector: Int = 512
    /// The scenario writes less, so the records of a larger segment end within these bytes.
    private static let scannedBytes: Int = 8 << 20
    private static let namespaces: [String] = ["", "/ns/orders"]

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let client: Client
    private var written: [String] = []

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
        client = Client(cluster, token: cluster.adminToken)
    }

    func inject(_ kind: Kind, procedures: Procedures) async throws {
        scheduler.statistics.count(kind.rawValue)
        try await client.require("PATCH /ns/orders", #"{"nodes":\#(cluster.voters.map(\.name))}"#)
        try await procedures.awaitHealth()
        let victim: Machine = scheduler.pickForPlan(cluster.voters)
        let laggard: Machine = scheduler.pickForPlan(cluster.voters.filter { $0 !== victim })
        let witness: [Machine] = cluster.voters.filter { $0 !== victim && $0 !== laggard }
        cluster.kill(laggard)
        let copies: [String: [UInt8]] = try newestSegments(of: victim)
        // Large values fill more than one segment of the namespace.
        let size: Int = scheduler.pickForPlan([10, 10, 150_000])
        for _ in 0..<scheduler.plan.number(in: 1...20) { try await write(size: size, through: victim) }

        cluster.healedAt = .never
        // Only the extent file's unsynced sector reveals an older copy, and a power failure may lose it.
        if scheduler.plan.coinFlip(), kind != .staleSegment {
            try PowerFailure(cluster).cutPower(of: witness + [victim])
        } else {
            for machine in witness + [victim] { cluster.kill(machine) }
        }
        // Damage to the first log may keep the whole node from starting.
        for directory in try logDirectories(of: victim).dropFirst(scheduler.plan.below(2)) {
            try damage(directory, kind, copies, on: victim)
        }
        try cluster.start(victim, mayRefuse: true)
        try cluster.start(laggard)
        try await scheduler.sleep(for: .seconds(5))
        for namespace in Self.namespaces {
            // If the two had elected a leader, this write would overwrite the intact log.
            try await client.send(Request("PUT \(namespace)/kv/later?timeout=2s", "v"), to: laggard)
        }
        for machine in witness { try cluster.start(machine) }
        if victim.server == nil {
            try victim.disk.remove(victim.dataDirectory)
            try cluster.start(victim)
        }
        cluster.healedAt = scheduler.now
        for machine in [laggard] + witness + [victim] {
            for path in written {
                let read: Response = try await client.retry(Request("GET \(path)?meta"), to: machine)
                try Invariant.durable.require(
                    read.isSuccess,
                    "after \(kind) on \(victim.name), \(path) gets \(read) from \(machine.name)")
            }
        }
    }

    private func write(size: Int, through machine: Machine) async throws {
        for namespace in Self.namespaces {
            let path: String = "\(namespace)/kv/damage/\(written.count)"
            let value: String = String(repeating: "x", count: size)
            try await client.retry(Request("PUT \(path)", value), to: machine, until: \.isSuccess)
            written.append(path)
        }
    }

    private func logDirectories(of machine: Machine) throws -> [String] {
        let root: String = "\(cluster.network.directory)/\(machine.dataDirectory)"
        return [root + "/log"] + cluster.replicas(on: machine).sorted().map { "\(root)/groups/\($0)/log" }
    }

    private func files(in directory: String) throws -> [String] {
        try Files.list(directory).sorted().map { "\(directory)/\($0)" }
    }

    private func newestSegments(of machine: Machine) throws -> [String: [UInt8]] {
        var copies: [String: [UInt8]] = [:]
        for directory in try logDirectories(of: machine) {
            if let path = try files(in: directory).last(where: { $0.hasSuffix(".log") }) {
                copies[path] = try head(of: path)
            }
        }
        return copies
    }

    private func damage(_ directory: String, _ kind: Kind, _ copies: [String: [UInt8]], on machine: Machine)
        throws
    {
        let all: [String] = try files(in: directory)
        guard let newest = all.last(where: { $0.hasSuffix(".log") }) else { return }
        let bytes: [UInt8] = try head(of: newest)
        // The last two sectors hold no records.
        let end: Int = (bytes.dropLast(2 * Self.sector).lastIndex { $0 != 0 } ?? 0) + 1
        let tail: Int = max(0, end - scheduler.plan.logUniform(1...8 * Self.sector))
        scheduler.trace("fault: \(kind) in \(newest.dropFirst(cluster.network.directory.count + 1))")
        switch kind {
        case .flippedTail: try overwrite(newest, at: end - 1, with: [bytes[end - 1] ^ 1])
        case .flippedByte:
            let offset: Int = scheduler.plan.below(end)
            try overwrite(newest, at: offset, with: [bytes[offset] ^ 0x10])
        case .erasedTail: try overwrite(newest, at: tail, with: [UInt8](repeating: 0, count: end - tail))
        case .erasedEnd:
            try overwrite(newest, at: tail, with: [UInt8](repeating: 0, count: bytes.count - tail))
        case .cutSegment: try systemCall("truncate") { truncate(newest, tail) }
        case .staleSegment: if let copy = copies[newest] { try overwrite(newest, at: 0, with: copy) }
        case .lostSegment: try machine.disk.remove(newest)
        case .lostFile: try machine.disk.remove(scheduler.pickForPlan(all + [directory + ".extent"]))
        }
    }

    private func head(of path: String) throws -> [UInt8] {
        let file: Descriptor = try Files.open(path, .read)
        var bytes: [UInt8] = [UInt8](repeating: 0, count: Self.scannedBytes)
        let count: Int = try systemCall("pread") { pread(file.number, &bytes, Self.scannedBytes, 0) }
        return Array(bytes[..<count])
    }

    private func overwrite(_ path: String, at offset: Int, with bytes: [UInt8]) throws {
        let number: Int32 = try systemCall("open") { open(path, O_WRONLY | O_CLOEXEC) }
        defer { close(number) }
        try systemCall("pwrite") { pwrite(number, bytes, bytes.count, offset) }
    }
}
