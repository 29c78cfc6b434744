package import NodeSettings
package import Primitives

/// What the files of a replica that is not running say about it.
package struct DirectoryStatus: Sendable {
    /// See ``ReplicaDirectory/exists``.
    package let isInitialized: Bool
    package let hasDamagedCopy: Bool
    /// Nil without scheduled backups.
    package let backupSource: BackupSource?
    /// The backups have every write that was committed before this time.
    package let backedUpUntil: WallTime?

    /// Waits for the disk. Returns nil if there is no such directory.
    package init?(of directory: ReplicaDirectory, on node: NodeConfiguration) {
        guard directory.isPresent else { return nil }
        isInitialized = directory.exists
        hasDamagedCopy = directory.hasDamagedCopy
        let source: BackupSource? = node.scheduledBackups == nil ? nil : .read(from: directory.path)
        let plan: ScheduledBackups? = source?.namespace.flatMap {
            node.forReplica(of: $0, in: directory).scheduledBackups
        }
        backupSource = source
        backedUpUntil = plan.flatMap { BackupWatermark.read(from: directory.path, for: $0)?.time }
    }
}
