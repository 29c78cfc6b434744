package import Primitives
package import Store

/// Decides which shards of a namespace have lost their quorum, and from which replica each continues.
package struct RecoveryPlanner {
    private let nodes: [NodeID: NodeObservation]

    package init(nodes: [NodeID: NodeObservation]) { self.nodes = nodes }

    /// Returns a job without shards if none can be recovered. Its warnings name those without a survivor.
    package func job(recovering shards: [Namespace]) -> RestoreJob {
        var job: RestoreJob = RestoreJob()
        job.name = shards.first?.baseName ?? ""
        job.source = .replica
        for entry in shards where entry.isReady && hasLostQuorum(entry) {
            guard let (survivor, position) = best(of: entry) else {
                job.warnings.append(
                    "no replica of '\(entry.name)' with data is running: start one, or use parley ns restore "
                        + "\(entry.name) --confirm \(entry.baseName)")
                continue
            }
            var shard: RestoreJob.Shard = RestoreJob.Shard()
            shard.entry.name = entry.name
            shard.entry.sharding = entry.sharding
            shard.sourceName = entry.name
            shard.sourceGroup = entry.group
            shard.survivor = survivor
            shard.lostNodes = entry.replicas.filter { !state(of: $0, in: entry).hasData }.map(\.nodeName)
                .sorted()
            shard.contents = position.contents
            job.shards.append(shard)
        }
        return job
    }

    private func state(of replica: ReplicaAssignment, in entry: Namespace) -> ReplicaState {
        nodes[replica.node]?.report?[entry.group].state ?? .unavailable
    }

    private func hasLostQuorum(_ entry: Namespace) -> Bool {
        func isMajority(_ replicas: [ReplicaAssignment]) -> Bool {
            replicas.count { state(of: $0, in: entry).hasData } * 2 > replicas.count
        }
        guard entry.isMoving else { return !isMajority(entry.voters) }
        // During a move, only the group knows whether the old voters, the new ones or both decide.
        let hasLeader: Bool = entry.replicas.contains { state(of: $0, in: entry) == .voting }
        return !hasLeader && !(isMajority(entry.voters) && isMajority(entry.desiredReplicas))
    }

    /// Returns the replica that would win an election, which has the committed entries of all others.
    private func best(of entry: Namespace) -> (ReplicaAssignment, ReplicaPosition)? {
        var best: (replica: ReplicaAssignment, position: ReplicaPosition)?
        for replica in entry.replicas where state(of: replica, in: entry) != .unavailable {
            guard
                let position = nodes[replica.node]?.report?.positions.first(where: { $0.group == entry.group }
                ),
                position.lastIndex > .zero
            else { continue }
            if let known = best?.position,
                (known.lastTerm, known.lastIndex) >= (position.lastTerm, position.lastIndex)
            {
                continue
            }
            best = (replica, position)
        }
        return best
    }
}
