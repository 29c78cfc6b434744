import Consensus
package import NodeSettings
import Primitives
import Store

/// Recovers the namespaces of a cluster from the data directories of its surviving nodes.
package struct RecoveredArchive {
    private let root: RecoveredDirectory
    private let replicas: [ReplicaDirectory]

    package init(root: RecoveredDirectory, dataDirectories: [String]) {
        self.root = root
        replicas = dataDirectories.flatMap(ReplicaDirectory.all)
    }

    /// Reports on each namespace, and passes the backup to `write`.
    package func recover(report: (String) -> Void, write: ([UInt8]) throws -> Void) throws(StartError) {
        try asStartError {
            let entries: [Namespace] = root.keyspace.namespaces().filter(\.isReady)
            guard !entries.isEmpty else { return try root.writeBackup(write) }
            try append(root, as: Namespace.defaultName, write)
            for entry in entries {
                guard let (path, verdict) = try assess(entry, report) else {
                    report(
                        "The namespace \(entry.name) is not included: add the directory of one of "
                            + entry.replicas.map(\.nodeName).joined(separator: ", ")
                            + ", or restore it from a backup."
                    )
                    continue
                }
                let best: RecoveredDirectory = try RecoveredDirectory(path)
                report("namespace \(entry.name): revision \(best.revision) from \(best.node). \(verdict)")
                try append(best, as: entry.name, write)
            }
            try write(TarHeader.trailer)
        }
    }

    /// Finds the best replica, with only one in memory at a time.
    private func assess(_ entry: Namespace, _ report: (String) -> Void) throws(StartError) -> (
        path: String, verdict: String
    )? {
        var found: [RecoveryEvidence] = []
        for directory in replicas where directory.group == entry.group {
            guard ReplicaOwner.read(from: directory).map({ $0 == root.keyspace.historyID }) ?? true else {
                continue
            }
            do throws(StartError) { found.append(try RecoveredDirectory(directory.path).evidence) } catch {
                report("namespace \(entry.name): \(directory.path) is not counted: \(error.message)")
            }
        }
        // A replica without a log has not received its data yet.
        found.removeAll { $0.last.index == .zero }
        guard !found.isEmpty else { return nil }
        let assessment: RecoveryAssessment = try RecoveryAssessment(evidence: found)
        return (found[assessment.best].path, assessment.verdict)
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
