// Identifies the backup files that belong to a node.
import Platform
package import Primitives
import Security
package import Store

/// The identity of the node that writes backups. Cluster and node names are not unique, so file ownership
/// also depends on random IDs.
package struct BackupOwner: Sendable {
    package let node: String
    /// The random ID of the node's data directory.
    package let writer: UInt64
    package let history: HistoryID?

    package init(node: String, writer: UInt64, history: HistoryID?) {
        self.node = node
        self.writer = writer
        self.history = history
    }

    /// The owner tag in this node's backup file names. It is the history ID (the cluster's random identity)
    /// if there is one, so that a node still owns its files after losing its disk.
    package var tag: UInt64 { history?.rawValue ?? writer }

    package func owns(_ file: BackupFileName) -> Bool {
        file.node == node && (file.tag == tag || file.tag == writer)
    }

    package func name(_ content: BackupFileName.Content, at time: WallTime, in chain: LogChain = LogChain())
        -> BackupFileName
    {
        let digest: UInt64? =
            switch content {
            case .full(let last, _), .changes(_, let last): chain.digest(at: LogIndex(last))
            case .tail: nil
            }
        return BackupFileName(time: time, tag: tag, content, node: node, digest: digest)
    }
}

extension BackupOwner {
    /// Returns the random ID of a data directory, derived from its `backup-id` file (created if missing).
    ///
    /// The ID also depends on the write-ahead log's salt, so it changes if the log is recreated. If the file
    /// can't be written, the ID lasts only for this process, and retention may delete too few files.
    package static func writer(of directory: String, salt: UInt32) -> UInt64 {
        let path = "\(directory)/backup-id"
        var secret = (try? Files.open(path, .read).read(at: 0, count: 16)) ?? []
        if secret.count < 16 {
            secret = Crypto.random(16)
            try? save(secret, as: path, in: directory)
        }
        let digest = Crypto.digest(secret + Array("\(salt)".utf8))
        return digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Returns the ID under which a data directory writes the files of a shard that it carries.
    package static func writer(of shard: ShardID, in directory: UInt64) -> UInt64 {
        fnv1a("\(directory)/\(shard)".utf8)
    }

    private static func save(_ bytes: [UInt8], as path: String, in directory: String) throws(SystemError) {
        let file = try Files.open(path, .createOrUpdate)
        try file.write(bytes, at: 0)
        try file.sync()
        try Files.syncDirectory(directory)
    }
}
