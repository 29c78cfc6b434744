/// A bug outside the consensus core that a test build can enable. The simulator's `node` profile must find
/// each one, or `shards` if it is of category G (`Tests/EndToEnd/planted-nodes.sh`).
public enum PlantedNodeBug: String, Sendable {
    /// A node reports that it is ready before its replicas have been rebuilt.
    case readyBeforeRebuild
    /// A restarted node serves namespaces before it has confirmed its copy of the catalogue.
    case trustsOutdatedCatalogue
    /// A namespace's writes do not count against the node's memory.
    case namespaceIgnoresMemory
    /// A node stops without copying its last writes to the backups.
    case skipsFinalBackup
    /// Leases get no grace period after an outage.
    case overlooksOutage
    /// An etcd watch that resumes at an earlier revision skips the history.
    case etcdWatchSkipsHistory
    /// A relay keeps holding the lock of a client that has disconnected.
    case relayKeepsHold
    /// A namespace's copy of the users is not updated when a token is revoked.
    case mirrorKeepsTokens
    /// Open requests are not reauthorized.
    case skipsReauthorization
    /// A lock's waiter gets no lease, so it outlives its client.
    case waitersNeverExpire
    /// G1: The source of a move goes on applying a shard's writes after its seal.
    case sealedShardAcceptsWrites
    /// G1: The destination of a move serves a shard without its last entries.
    case activatesIncompleteShard
    /// G2: A shard's fencing tokens start again when it arrives in another group.
    case arrivalRestartsTokens
    /// G3: A new leader does not finish a move whose shard is already sealed.
    case abandonsSealedMove
    /// G4: The source of a move does not copy a shard's last entries to the backups.
    case skipsBackupBeforeMove
}

#if PARLEY_PLANTED
    private let planted: PlantedNodeBug? = plantedName.flatMap(PlantedNodeBug.init)

    /// Whether `bug` is enabled in this process.
    public func isPlanted(_ bug: PlantedNodeBug) -> Bool { planted == bug }
#else
    /// Always false: a production build has no planted bugs.
    @inlinable @inline(__always)
    public func isPlanted(_ bug: PlantedNodeBug) -> Bool { false }
#endif
