package import NodeSettings
package import Platform
package import Primitives
import Storage
package import Store
import WAL

/// The data directory of a namespace's replica: `groups/GROUP-REPLICA` in the node's data directory.
///
/// The members that read or change it wait for the disk.
package struct ReplicaDirectory: Hashable, Sendable {
    /// The suffix of a directory whose files are being removed.
    private static let deletedSuffix = ".deleted"

    /// The suffix of the directory that keeps a damaged replica's files until it has been rebuilt.
    private static let damagedSuffix: String = ".damaged"

    package let path: String
    package let group: GroupID
    package let replica: NodeID

    package init(group: GroupID, replica: NodeID, in dataDirectory: String) {
        (self.group, self.replica) = (group, replica)
        path = "\(Self.parent(in: dataDirectory))/\(group.rawValue)-\(replica.rawValue)"
    }

    package static func parent(in dataDirectory: String) -> String { dataDirectory + "/groups" }

    /// Returns the replica directories that exist.
    package static func all(in dataDirectory: String) -> [ReplicaDirectory] {
        ((try? Files.list(parent(in: dataDirectory))) ?? []).compactMap { name in
            let numbers = name.split(separator: "-", omittingEmptySubsequences: false).map { UInt64($0) }
            guard numbers.count == 2, let group = numbers[0], let replica = numbers[1] else { return nil }
            return ReplicaDirectory(group: GroupID(group), replica: NodeID(replica), in: dataDirectory)
        }
    }

    /// One that can't be read counts as present.
    var isPresent: Bool {
        do throws(DiskError) { _ = try PosixDisk().list(path) } catch {
            return error.code != DiskError.noEntry
        }
        return true
    }

    /// Whether the directory has been initialized. One that can't be read counts as initialized, so that
    /// opening it reports the cause.
    package var exists: Bool {
        do { return try DataDirectory.owner(of: path, on: PosixDisk()) != nil } catch { return true }
    }

    package func isObsolete(in namespaces: some Sequence<Namespace>, lastGroup: GroupID) -> Bool {
        Namespace.isObsolete(replica, of: group, in: namespaces, lastGroup: lastGroup)
    }

    /// Deletes the directory in the background, unless it has data of another cluster than `cluster`.
    package func delete(of cluster: ClusterID, on pool: WorkerPool) throws {
        var owner: DirectoryIdentity?
        do throws(DataDirectoryError) {
            owner = try DataDirectory.owner(of: path, on: PosixDisk())
        } catch {
            guard case .damaged = error else { throw error }
        }
        guard owner == nil || owner?.cluster == Namespace.clusterID(of: group, in: cluster) else {
            throw DataDirectoryError.foreign(path: path, reason: "it has data of another cluster")
        }
        deleteDamagedCopy(on: pool)
        try Self.discard(path, on: pool)
    }

    package var damagedPath: String { path + Self.damagedSuffix }
    var hasDamagedCopy: Bool { (try? Files.list(damagedPath)) != nil }

    /// Moves the files aside, so that the replica starts empty. An earlier copy takes precedence, because the
    /// replica has not been complete since.
    package func setAside(on pool: WorkerPool) throws {
        if hasDamagedCopy {
            try Self.discard(path, on: pool)
        } else {
            try Files.rename(path, to: damagedPath)
        }
        try Files.createDirectory(path)
    }

    package func deleteDamagedCopy(on pool: WorkerPool) { try? Self.discard(damagedPath, on: pool) }

    private static func discard(_ path: String, on pool: WorkerPool) throws {
        // Rename it first, so that a crash can't leave half a replica.
        try Files.rename(path, to: path + Self.deletedSuffix)
        removeInBackground(path + Self.deletedSuffix, on: pool)
    }

    /// Finishes the deletions that a crash or a shutdown interrupted.
    package static func removeLeftovers(in dataDirectory: String, on pool: WorkerPool) {
        let parent = parent(in: dataDirectory)
        for name in (try? Files.list(parent)) ?? [] where name.hasSuffix(deletedSuffix) {
            removeInBackground("\(parent)/\(name)", on: pool)
        }
    }

    private static func removeInBackground(_ path: String, on pool: WorkerPool) {
        pool.run {
            // Otherwise a crash could undo the rename, and leave half of a replica.
            guard (try? Files.syncDirectory(path + "/..")) != nil else { return }
            try? Files.removeRecursively(path) { try? PosixDisk().remove($0) }
        }
    }
}

extension NodeConfiguration {
    /// Returns the settings of a replica that this node hosts.
    package func forReplica(of namespace: String, in directory: ReplicaDirectory) -> NodeConfiguration {
        var configuration = self
        (configuration.namespace, configuration.dataDirectory) = (namespace, directory.path)
        // A node may host hundreds of replicas, and each preallocates two segments.
        configuration.logLimits = WAL.Limits(
            segmentBytes: 2 << 20, spareSegments: 1, spareSliceBytes: 1 << 20)
        return configuration
    }
}
