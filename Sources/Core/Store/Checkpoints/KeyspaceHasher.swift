import Primitives

/// Hashes an immutable copy of the keyspace in small steps.
///
/// It hashes the checkpoint encoding, so it covers all replicated data and nothing that is local to a
/// replica. Nodes of different releases compare their hashes, so any change to that encoding, even to the
/// block size, needs a new format level.
public struct KeyspaceHasher: Sendable {
    /// The keyspace to hash, or nil once it has been passed to the checkpoint writer.
    private var keyspace: Keyspace?
    private var writer: CheckpointWriter?
    private var hash = WordHash()

    /// Starts hashing the given state.
    public init(_ keyspace: Keyspace) { self.keyspace = keyspace }

    /// Hashes about one checkpoint block. Returns the digest once the whole keyspace is hashed, and nil until
    /// then.
    public mutating func step() -> UInt64? {
        if keyspace?.isHistoryComplete == false {
            keyspace?.drainBacklog(4_096)
            return nil
        }
        if let keyspace = keyspace.take() {
            // Hash these size counters too. They are not stored in a checkpoint, but they determine what is
            // compacted and which commands are rejected.
            for count in [keyspace.logicalBytes, keyspace.historyBytes, keyspace.coordination.byteCount] {
                hash.add(UInt64(truncatingIfNeeded: count))
            }
            writer = CheckpointWriter(keyspace, cluster: ClusterID(0))
        }
        var bytes = 0
        while bytes < CheckpointFormat.blockSize {
            guard let chunk = writer?.next() else { return hash.value }
            unsafe chunk.withUnsafeBytes { unsafe hash.add($0) }
            bytes += chunk.count
        }
        return nil
    }

    /// Does all the remaining work at once.
    public mutating func finish() -> UInt64 {
        while true {
            if let digest = step() { return digest }
        }
    }
}

extension Keyspace {
    /// Adds a row that commands never write or read, so that tests can make a replica diverge.
    package mutating func injectDivergence(_ value: UInt8) {
        coordination.set(RowKey(.lockToken, UInt64.max), bytes: [value])
    }
}
