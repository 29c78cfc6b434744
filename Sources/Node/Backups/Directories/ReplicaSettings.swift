import Consensus
package import NodeSettings
package import Primitives
package import Replication
package import WAL

extension RestoreSettings {
    /// Derives a replica's settings from the operator's.
    package init(_ configuration: NodeConfiguration, cluster: ClusterID, localID: NodeID, voters: [NodeID]) {
        let memory = configuration.memory
        var options = Raft.Options(id: localID)
        options.heartbeatInterval = configuration.heartbeat
        options.electionTimeout = configuration.electionTimeout..<(configuration.electionTimeout * 2)
        options.maxUncommittedBytes = memory.share(of: options.maxUncommittedBytes)
        options.maxBytesInFlight = memory.share(of: options.maxBytesInFlight)
        self.init(
            dataDirectory: configuration.dataDirectory, nodeName: configuration.name, cluster: cluster,
            voters: voters, options: options)
        logLimits = configuration.logLimits
        replicaLimits.pendingBytes = memory.share(of: replicaLimits.pendingBytes)
        replicaLimits.entryCacheBytes = memory.share(of: replicaLimits.entryCacheBytes)
        replicaLimits.checkpointLogBytes = configuration.checkpointLogBytes
        // Otherwise all replicas would write large checkpoints at once, and slow down every quorum.
        replicaLimits.checkpointMarginPercent = Int(localID.rawValue % 5) * 5
        replicaLimits.leaderWait = configuration.electionTimeout * 4
    }
}

package func owner<D: Disk>(
    of configuration: NodeConfiguration, on disk: D
) throws(StartError) -> DirectoryIdentity? {
    do throws(DataDirectoryError) {
        return try DataDirectory.owner(of: configuration.dataDirectory, on: disk)
    } catch {
        throw .failure(error.description)
    }
}
