import Primitives

/// Hashes a frozen keyspace in small steps.
///
/// It hashes the bytes of the state's checkpoint. So it covers exactly what survives a restart or a snapshot,
/// including rows added later, and nothing that is local to a replica. Nodes of different releases compare
/// the results: any change to those bytes, even to the size of blocks, needs a new format level.
public struct KeyspaceHasher: Sendable {
    /// Nil once the keyspace has been passed to the writer.
    private var keyspace: Keyspace?
    private var writer: CheckpointWriter?
    private var hash = WordHash()

    /// Starts hashing the given state.
    public init(_ keyspace: Keyspace) { self.keyspace = keyspace }

    /// Does about one block's worth of work. Returns the digest when the whole state has been read.
    public mutating func step() -> UInt64? {
        if keyspace?.isHistoryComplete == false {
            keyspace?.drainBacklog(4_096)
            return nil
        }
        if let keyspace = keyspace.take() {
            // A checkpoint recomputes these counters, but they decide what is compacted and rejected.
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
    /// Adds a row that no command wrote and none reads, so that tests can make a replica diverge.
    package mutating func injectDivergence(_ value: UInt8) {
        coordination.set(RowKey(.lockToken, UInt64.max), bytes: [value])
    }
}
