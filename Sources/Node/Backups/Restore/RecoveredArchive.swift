import Consensus
package import NodeSettings
import Primitives
import Store

/// Recovers the namespaces of a cluster from the data directories of its surviving nodes.
package struct RecoveredArchive {
    /// A group's best replica.
    private typealias Survivor = (evidence: RecoveryEvidence, verdict: String)

    private let root: RecoveredDirectory
    private let replicas: [ReplicaDirectory]

    package init(root: RecoveredDirectory, dataDirectories: [String]) {
        self.root = root
        replicas = dataDirectories.flatMap(ReplicaDirectory.all)
    }

    /// Reports on each namespace, and passes the backup to `write`.
    package func recover(report: (String) -> Void, write: ([UInt8]) throws -> Void) throws(StartError) {
        guard root.evidence.hasOwnStore else {
            throw .usage("\(root.evidence.path) is a replica of shards: give its node's data directory")
        }
        try asStartError {
            let entries: [Namespace] = root.keyspace.namespaces().filter(\.isReady)
            guard !entries.isEmpty else { return try root.writeBackup(write) }
            try append(root, as: Namespace.defaultName, write)
            let hasCarriers: Bool = !root.keyspace.carriers.isEmpty
            var carried: [Namespace] = []
            for entry in entries {
                let own: Survivor? = entry.isCarried ? nil : try assess(entry.group, entry.name, report)
                guard let own, own.evidence.hasOwnStore else {
                    if own != nil || hasCarriers { carried.append(entry) } else { omit(entry, report) }
                    continue
                }
                try append(entry, from: try RecoveredDirectory(own.evidence.path), own.verdict, report, write)
            }
            if !carried.isEmpty { try recover(carried, among: entries, report, write) }
            try write(TarHeader.trailer)
        }
    }

    /// The catalogue may lack the last moves, so a shard comes from whichever group has its highest epoch.
    private func recover(
        _ carried: [Namespace], among entries: [Namespace], _ report: (String) -> Void,
        _ write: ([UInt8]) throws -> Void
    ) throws {
        let finished: Set<ShardID> = Set(entries.map(\.shardID)).subtracting(carried.map(\.shardID))
        var survivors: [Survivor] = []
        for group in Set(replicas.map(\.group)).subtracting(finished).sorted() {
            let name: String = root.keyspace.carrier(group)?.name ?? "of group \(group)"
            if let survivor = try assess(group, name, report) { survivors.append(survivor) }
        }
        var chosen: [[(entry: Namespace, record: ShardRecord)]] = survivors.map { _ in [] }
        for entry in carried {
            let copies: [(index: Int, record: ShardRecord)] = survivors.indices.compactMap { index in
                survivors[index].evidence.shards.first { $0.id == entry.shardID }.map { (index, $0) }
            }
            // An earlier epoch is a copy that the shard has left behind.
            guard let best = copies.max(by: { $0.record.epoch < $1.record.epoch }),
                best.record.epoch >= entry.residence.epoch
            else {
                omit(entry, report)
                continue
            }
            chosen[best.index].append((entry, best.record))
        }
        for (survivor, shards) in zip(survivors, chosen) where !shards.isEmpty {
            let group: RecoveredDirectory = try RecoveredDirectory(survivor.evidence.path)
            for (entry, record) in shards {
                guard let store = group.selecting(record.id, in: root.cluster) else {
                    throw StartError.failure("\(survivor.evidence.path) has changed: stop its node")
                }
                let verdict: String =
                    record.phase.isOwned
                    ? survivor.verdict
                    : "It was leaving its group, and no directory has a later state: writes may be missing."
                try append(entry, from: store, verdict, report, write)
            }
        }
    }

    private func omit(_ entry: Namespace, _ report: (String) -> Void) {
        report(
            "The namespace \(entry.name) is not included: add the directory of one of "
                + entry.replicas.map(\.nodeName).joined(separator: ", ") + ", or restore it from a backup.")
    }

    private func append(
        _ entry: Namespace, from store: RecoveredDirectory, _ verdict: String, _ report: (String) -> Void,
        _ write: ([UInt8]) throws -> Void
    ) throws {
        report("namespace \(entry.name): revision \(store.keyspace.revision) from \(store.node). \(verdict)")
        try append(store, as: entry.name, write)
    }

    /// Finds the best replica, with only one in memory at a time.
    private func assess(_ group: GroupID, _ name: String, _ report: (String) -> Void) throws(StartError)
        -> Survivor?
    {
        var found: [RecoveryEvidence] = []
        for directory in replicas where directory.group == group {
            guard ReplicaOwner.read(from: directory).map({ $0 == root.keyspace.historyID }) ?? true else {
                continue
            }
            do throws(StartError) { found.append(try RecoveredDirectory(directory.path).evidence) } catch {
                report("namespace \(name): \(directory.path) is not counted: \(error.message)")
            }
        }
        // A replica without a log has not received its data yet.
        found.removeAll { $0.last.index == .zero }
        guard !found.isEmpty else { return nil }
        let assessment: RecoveryAssessment = try RecoveryAssessment(evidence: found)
        return (found[assessment.best], assessment.verdict)
    }

    private func append(_ store: RecoveredDirectory, as name: String, _ write: ([UInt8]) throws -> Void)
        throws
    {
        var size: Int = 0
        store.writeBackup { size += $0.count }
        let header: TarHeader = TarHeader(name: "\(name).parley", size: size, time: root.time)
        try write(header.encode())
        try store.writeBackup(write)
        try write([UInt8](repeating: 0, count: header.padding))
    }
}
