import API
package import Primitives
import Security
package import Store
import Synchronization

/// Loads a backup that a client sends in parts. Its methods block, and only one may run at a time.
package final class SeedUpload: Sendable {
    private let shard: RestoreJob.Shard
    private let loader: SeedLoader
    /// The cluster IDs of this cluster's other stores, whose backups the client must not send by mistake.
    private let otherStores: [ClusterID: String]
    private let reader: Mutex<CheckpointReader>

    package init(_ shard: RestoreJob.Shard, loader: SeedLoader, otherStores: [ClusterID: String]) {
        var reader: CheckpointReader = CheckpointReader()
        reader.allowsEtcdTrailer = true
        self.shard = shard
        self.loader = loader
        self.otherStores = otherStores
        self.reader = Mutex(reader)
    }

    package func receive(_ bytes: [UInt8]) throws(RestoreJob.Failure) {
        try loader.checkMemory(adding: bytes.count)
        let cluster: ClusterID?
        do throws(CheckpointError) {
            cluster = try reader.withLock { reader throws(CheckpointError) in
                try reader.receive(bytes)
                return reader.header?.cluster
            }
        } catch {
            guard AgeDecryptor.isEncrypted(bytes) else { throw Self.failure(error) }
            throw RestoreJob.Failure(.backupInvalid, "the backup is encrypted: decrypt it first")
        }
        if let other = cluster.flatMap({ otherStores[$0] }) {
            throw RestoreJob.Failure(
                .backupInvalid,
                "the backup is that of '\(other)', not of '\(shard.sourceName)'; to copy it, use parley ns "
                    + "restore \(other) --as NAME")
        }
    }

    /// Verifies the backup, and writes the seed.
    package func finish() throws(RestoreJob.Failure) -> RestoreJob.Contents {
        var complete: CheckpointReader = reader.withLock { exchange(&$0, with: CheckpointReader()) }
        let keyspace: Keyspace
        do throws(CheckpointError) { keyspace = try complete.finish() } catch { throw Self.failure(error) }
        _ = consume complete
        return try loader.write(keyspace, as: shard)
    }

    package func discard() { reader.withLock { $0 = CheckpointReader() } }

    private static func failure(_ error: CheckpointError) -> RestoreJob.Failure {
        RestoreJob.Failure(
            .backupInvalid, "the upload is not a valid backup: \(BackupReader.describe(error))")
    }
}
