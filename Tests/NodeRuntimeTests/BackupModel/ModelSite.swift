import Platform
import Primitives
import Security
import Testing

@testable import NodeSettings
@testable import Storage
@testable import Store

/// A cluster that writes to one location, and the events of its days.
final class ModelSite {
    static let names = ["a", "b"]
    /// In days. The retention span is two intervals, and the lifecycle rule deletes after two spans.
    static let interval = 6
    static let span = 12 * ModelClock.day
    private static let cluster = ClusterID(7)

    let directory: TemporaryDirectory
    let clock = ModelClock()
    /// All histories of the cluster, `default` first, and those of its rehearsals.
    private(set) var stores: [ModelStore] = []
    private(set) var rehearsals: [ModelStore] = []
    private(set) var hasLostFiles = false
    private var damaged: [String: [UInt8]] = [:]
    private var writtenAt: [String: Int64] = [:]
    private var plan: ScheduledBackups
    private var random: SeededRandom
    private var idleUntil = 0
    /// Each seed enables only some faults, so that others get the checks that a fault would excuse.
    private let stepsClock: Bool
    private let losesFiles: Bool
    private let damagesFiles: Bool

    init(seed: UInt64) throws {
        directory = try TemporaryDirectory()
        random = SeededRandom(seed: seed)
        stepsClock = seed & 1 != 0
        losesFiles = seed & 2 != 0
        damagesFiles = seed & 4 != 0
        plan = try ScheduledBackups(to: directory.path, every: .seconds(Self.interval * 86_400), count: 3) {
            _ in nil
        }
        stores = [try makeStore(Namespace.defaultName, cluster: Self.cluster)]
        var members = Namespace()
        members.reset(to: [ClusterMember(id: NodeID(1), name: "n1", url: "")])
        root.apply(.act(SetReplicas(members, at: clock.wall) { _ in "http://n1:1" }))
        try toggle("a")
    }

    var root: ModelStore { stores[0] }
    var live: [ModelStore] { stores.filter { $0.closedAt == .max } }
    /// The unreadable files that have not been replaced or deleted since.
    var unreadable: [String] { damaged.keys.filter { (try? read($0)) == damaged[$0] } }

    func pick(below bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }

    func run(day: Int) throws {
        for _ in 0..<2 {
            clock.advance(by: ModelClock.day / 3)
            if day >= idleUntil, pick(below: 2) == 0 {
                live[pick(below: live.count)].put(UInt8(pick(below: 4)), UInt8(day))
            }
        }
        clock.advance(by: ModelClock.day / 6)
        switch pick(below: 60) {
        case 0: idleUntil = day + pick(below: 40)
        case 1...4: try toggle(Self.names[pick(below: 2)])
        case 5...7: try live[pick(below: live.count)].move(to: "n\(day + 2)", in: plan)
        case 8: try rehearse()
        case 9: try changeKey()
        case 10...13 where stepsClock: stepClock()
        default: break
        }
        clock.advance(by: ModelClock.day / 6)
        try backUp(isFull: day % Self.interval == 0)
        if day % Self.interval == 0 { try applyLifecycleRule() }
    }

    func backUp(isFull: Bool = false, audits: Bool = false) throws {
        for store in live { try store.backUp(to: plan, isFull: isFull, audits: audits) }
        try BackupMarker(history: root.history, claims: live.map(\.claim)).write(
            to: plan.open(), node: "n1", isFinal: false)
    }

    /// Deletes and corrupts random objects.
    func harm() throws {
        var paths = try files()
        for _ in 0..<2 where losesFiles {
            try Files.remove(paths.remove(at: pick(below: paths.count)))
            hasLostFiles = true
        }
        guard damagesFiles else { return }
        let path = paths[pick(below: paths.count)]
        var bytes = try read(path)
        bytes[pick(below: bytes.count)] &+= 1
        try Files.open(path, .update).write(bytes, at: 0)
        damaged[path] = bytes
    }

    private func read(_ path: String) throws -> [UInt8] {
        let file = try Files.open(path, .read)
        return try file.read(at: 0, count: Int(file.size()))
    }

    private func files() throws -> [String] {
        try Files.list(directory.path).flatMap { name in
            name.hasPrefix("ns-")
                ? try Files.list("\(directory.path)/\(name)").map { "\(name)/\($0)" } : [name]
        }.sorted().map { "\(directory.path)/\($0)" }
    }

    private func applyLifecycleRule() throws {
        for path in try files() where path.hasSuffix(".parley") || path.hasSuffix(".changes") {
            writtenAt[path] = writtenAt[path] ?? clock.real
            if clock.real - writtenAt[path, default: 0] >= 2 * Self.span { try Files.remove(path) }
        }
    }

    private func makeStore(_ name: String, cluster: ClusterID, parent: ModelStore? = nil) throws -> ModelStore
    {
        try ModelStore(
            name, history: HistoryID(random.next()), cluster: cluster, clock: clock, parent: parent)
    }

    /// Deletes a namespace, or creates it again.
    private func toggle(_ name: String) throws {
        let shards = live.filter { Namespace.split($0.name).namespace == name }
        for shard in shards { try shard.close(in: plan) }
        var create = PutNamespace()
        create.name = name
        create.sharding = Sharding { $0.count = 1 + pick(below: 2) }
        root.apply(shards.isEmpty ? .act(create) : .act(DeleteNamespace { $0.name = name }))
        for record in root.state.deletedLocks(of: name) {
            for node in record.awaitedNodes {
                root.apply(.act(ReportDeletedLocks(LockDelay(), hasData: true, for: record, from: node)))
            }
        }
        let lineage = try #require(ClusterLineage(of: root.state))
        for entry in root.state.shards(of: name) {
            var settle = SettleNamespace()
            settle.name = entry.name
            settle.group = entry.group
            settle.version = entry.version
            root.apply(.act(settle))
            let store = try makeStore(
                entry.name, cluster: Namespace.clusterID(of: entry.group, in: Self.cluster))
            store.description = StoreDescription(entry, among: root.state.shards(of: name), in: lineage)
            stores.append(store)
        }
        root.description = StoreDescription(nil, among: root.state.namespaces(), in: lineage)
        try backUp()
    }

    /// Runs a restored copy with the same cluster IDs for an hour.
    private func rehearse() throws {
        let copies = try live.map { store in
            let cluster = store.description.settings.map {
                Namespace.clusterID(of: $0.group, in: Self.cluster)
            }
            return try makeStore(store.name, cluster: cluster ?? Self.cluster, parent: store)
        }
        for (copy, store) in zip(copies, live) {
            copy.description = store.description
            copy.description.lineage = try #require(ClusterLineage(of: copies[0].state))
            copy.put(0, .max)
            try copy.backUp(to: plan)
        }
        try BackupMarker(history: copies[0].history, claims: copies.map(\.claim)).write(
            to: plan.open(), node: "n1", isFinal: false)
        clock.advance(by: ModelClock.day / 24)
        for copy in copies { try copy.close(in: plan) }
        rehearsals += copies
    }

    private func changeKey() throws {
        let keys = [[], [AgeTestKeys.firstPublic], [AgeTestKeys.secondPublic]]
        plan.recipients = try keys[pick(below: keys.count)].map { try AgeRecipient($0) }
        try backUp(isFull: true)
    }

    private func stepClock() {
        let before = clock.wall
        let size = Int64(60_000 + pick(below: Int(3 * ModelClock.day))) * (pick(below: 2) == 0 ? 1 : -1)
        clock.set(offset: clock.offset != 0 && pick(below: 3) > 0 ? 0 : clock.offset + size)
        for store in live { store.recordStep(from: before) }
    }
}
