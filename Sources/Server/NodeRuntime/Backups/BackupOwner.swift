import Cryptography
// Which backup files are a node's own.
import Platform
import Primitives

/// The node that writes backups. Cluster and node names repeat, so ownership rests on random numbers.
struct BackupOwner: Sendable {
    let node: String
    /// The random number of the node's data directory.
    let writer: UInt64
    let history: HistoryID?

    /// The history where there is one, so that a node still owns its files after it has lost its disk.
    var tag: UInt64 { history?.rawValue ?? writer }

    func owns(_ file: BackupFileName) -> Bool { file.node == node && (file.tag == tag || file.tag == writer) }

    func name(_ content: BackupFileName.Content, at time: WallTime) -> BackupFileName {
        BackupFileName(time: time, tag: tag, content, node: node)
    }
}

extension BackupOwner {
    /// Returns the number of a data directory, from its file `backup-id`, which is created if it is missing.
    ///
    /// The log's salt is hashed in, so a file that outlives the directory's data gives a new number. If the
    /// file can't be written the number lasts for this process, which can only delete too little.
    static func writer(of directory: String, salt: UInt32) -> UInt64 {
        let path = "\(directory)/backup-id"
        var secret = (try? Files.open(path, .read).read(at: 0, count: 16)) ?? []
        if secret.count < 16 {
            secret = Secret.random(16)
            try? save(secret, as: path, in: directory)
        }
        let digest = Secret.digest(secret + Array("\(salt)".utf8))
        return digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func save(_ bytes: [UInt8], as path: String, in directory: String) throws(SystemError) {
        let file = try Files.open(path, .createOrUpdate)
        try file.write(bytes, at: 0)
        try file.sync()
        try Files.syncFolder(directory)
    }
}
