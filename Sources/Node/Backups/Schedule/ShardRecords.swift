package import NodeSettings
import Platform
package import Primitives
import Storage
import WAL

/// The subdirectory of a replica in which a carried shard has the small files of its backups.
///
/// Its methods wait for the disk. They ignore failures, which must not prevent a backup.
package struct ShardRecords: Sendable {
    private static let usualJournalBytes: Int = 128 << 20

    package let directory: String

    package init(of shard: ShardID, in replica: String) { directory = "\(replica)/shard-\(shard)" }

    /// How many bytes of entries the shards of one replica may keep in memory for their backups.
    package static func journalBytes(within memory: MemoryBudget, divisor: Int) -> Int {
        2 * memory.share(of: usualJournalBytes, divisor: divisor)
    }

    /// The shard's name, which the catalogue may forget before the final backup.
    package var name: String? { BackupSource.read(from: directory)?.namespace }

    package func create(named name: String) {
        guard self.name != name else { return }
        try? PosixDisk().createDirectory(directory)
        try? BackupSource(namespace: name).write(to: directory)
    }

    package func remove() { try? Files.removeRecursively(directory) }
}
