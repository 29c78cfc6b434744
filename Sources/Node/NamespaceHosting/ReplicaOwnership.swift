import NodeSettings
import NodeStorage
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Keeps a node from opening, backing up or deleting the replicas of another history of its cluster.
final class ReplicaOwnership: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    /// The recorded owners that have not been found to be this cluster.
    private var doubtful: [ReplicaDirectory: HistoryID] = [:]
    private var unrecorded: Set<ReplicaDirectory> = []

    init(core: ReplicaCore) {
        environment = core.environment
        self.core = core
        for directory in ReplicaDirectory.all(in: configuration.dataDirectory) {
            doubtful[directory] = ReplicaOwner.read(from: directory)
        }
    }

    var hasDoubts: Bool { !doubtful.isEmpty }

    func isDoubtful(_ directory: ReplicaDirectory) -> Bool { doubtful[directory] != nil }

    func replicaOpened(in directory: ReplicaDirectory) {
        unrecorded.insert(directory)
        recordOwners()
    }

    /// Accepts directories or moves them aside, once the root replica can tell.
    func resolve(catalogue: some Sequence<Namespace>) {
        guard let history = core.keyspace.historyID else { return }
        recordOwners()
        doubtful = doubtful.filter { $0.value != history }
        guard core.currentAsOf != nil else { return }
        for (directory, owner) in doubtful {
            // A member that has lost only its root replica finds its groups in the catalogue.
            let isOwn: Bool =
                owner == ReplicaOwner.unknown
                && catalogue.contains { $0.group == directory.group && $0.isReady }
            if !isOwn {
                let path: String = "\(directory.path).foreign-\(wall.milliseconds)"
                guard (try? Files.rename(directory.path, to: path)) != nil else { continue }
                report(.warning("\(directory.path) is a replica of another history: it is kept in \(path)"))
            }
            doubtful[directory] = nil
        }
    }

    private func recordOwners() {
        guard let history = core.keyspace.historyID else { return }
        for directory in exchange(&unrecorded, with: []) where ReplicaOwner.read(from: directory) != history {
            try? ReplicaOwner.write(history, to: directory)
        }
    }
}
