import Cryptography
// Identifies the backup files that belong to a node.
import Platform
import Primitives

/// The node that writes backups. Cluster and node names are not unique, so ownership is based on random
/// numbers.
struct BackupOwner: Sendable {
    let node: String
    /// The random ID of the node's data directory.
    let writer: UInt64
    let history: HistoryID?

    /// The tag in this node's backup file names. It is the cluster's history ID if there is one, so that a
    /// node still owns its files after losing its disk.
    var tag: UInt64 { history?.rawValue ?? writer }

    func owns(_ file: BackupFileName) -> Bool { file.node == node && (file.tag == tag || file.tag == writer) }

    func name(_ content: BackupFileName.Content, at time: WallTime) -> BackupFileName {
        BackupFileName(time: time, tag: tag, content, node: node)
    }
}

extension BackupOwner {
    /// Returns the ID of a data directory, derived from its file `backup-id`, which is created if it is
    /// missing.
    ///
    /// The log's salt is hashed in, so the ID changes if the file outlives the directory's data. If the file
    /// can't be written, the ID lasts only for this process; at worst, retention then deletes too few files.
    static func writer(of directory: String, salt: UInt32) -> UInt64 {
        let path = "\(directory)/backup-id"
        var secret = (try? Files.open(path, .read).read(at: 0, count: 16)) ?? []
        if secret.count < 16 {
            secret = Crypto.random(16)
            try? save(secret, as: path, in: directory)
        }
        let digest = Crypto.digest(secret + Array("\(salt)".utf8))
        return digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func save(_ bytes: [UInt8], as path: String, in directory: String) throws(SystemError) {
        let file = try Files.open(path, .createOrUpdate)
        try file.write(bytes, at: 0)
        try file.sync()
        try Files.syncDirectory(directory)
    }
}
