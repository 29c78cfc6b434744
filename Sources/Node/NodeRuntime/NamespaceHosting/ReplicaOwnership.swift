import Backups
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Keeps a node from opening, backing up or deleting the replicas of another history of its cluster.
final class ReplicaOwnership: EnvironmentAccess {
    private static let retryInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let directories: DirectoryInventory
    /// The recorded owners that have not been found to be this cluster.
    private var doubtful: [ReplicaDirectory: HistoryID] = [:]
    private var unrecorded: Set<ReplicaDirectory> = []
    private var nextMove: Instant = .zero

    init(core: ReplicaCore, directories: DirectoryInventory) {
        environment = core.environment
        self.core = core
        self.directories = directories
        for directory in directories.statuses.keys {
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
        guard core.currentAsOf != nil, nextMove <= now else { return }
        for (directory, owner) in doubtful where !directories.changing.contains(directory) {
            // A member that has lost only its root replica finds its groups in the catalogue.
            let isOwn: Bool =
                owner == ReplicaOwner.unknown
                && catalogue.contains { $0.group == directory.group && $0.isReady }
            if isOwn { doubtful[directory] = nil } else { moveAside(directory) }
        }
    }

    private func moveAside(_ directory: ReplicaDirectory) {
        let path: String = "\(directory.path).foreign-\(wall.milliseconds)"
        directories.change(directory) { _ in
            try Files.rename(directory.path, to: path)
        } completion: { [unowned self] failure in
            guard failure == nil else { return nextMove = now + Self.retryInterval }
            doubtful[directory] = nil
            report(.warning("\(directory.path) is a replica of another history: it is kept in \(path)"))
        }
    }

    private func recordOwners() {
        guard let history = core.keyspace.historyID else { return }
        for directory in exchange(&unrecorded, with: []) {
            directories.pool.run {
                guard ReplicaOwner.read(from: directory) != history else { return }
                try? ReplicaOwner.write(history, to: directory)
            }
        }
    }
}
