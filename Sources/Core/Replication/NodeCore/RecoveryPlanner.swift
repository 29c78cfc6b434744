package import Primitives
package import Store

/// Decides which shards of a namespace have lost their quorum, and from which replica each continues.
package struct RecoveryPlanner {
    private let nodes: [NodeID: NodeObservation]

    package init(nodes: [NodeID: NodeObservation]) { self.nodes = nodes }

    /// Returns the survivors of an unfinished recovery. They are closed, but their nodes keep their files.
    package static func earlierSurvivors(of entry: Namespace, in job: RestoreJob?) -> [RestoreJob.Survivor] {
        guard entry.isRestoring else { return [] }
        let shard: RestoreJob.Shard? = job?.shards.first {
            [$0.entry.group, $0.lostGroup].contains(entry.group)
        }
        return shard?.survivors.filter { $0.group != entry.group } ?? []
    }

    /// Returns a job without shards if none can be recovered. Its warnings name those without a survivor.
    package func job(recovering shards: [Namespace], after previous: RestoreJob?) -> RestoreJob {
        var job: RestoreJob = RestoreJob()
        job.name = shards.first?.baseName ?? ""
        job.source = .replica
        for entry in shards where entry.isReady && hasLostQuorum(entry) {
            let earlier: [RestoreJob.Survivor] = Self.earlierSurvivors(of: entry, in: previous)
            let running: [RestoreJob.Survivor] =
                survivors(of: entry) + earlier.filter { nodes[$0.replica.node]?.report != nil }
            guard let best = running.first else {
                job.warnings.append(
                    "no replica of '\(entry.name)' with data is running: start one, or use parley ns restore "
                        + "\(entry.name) --confirm \(entry.baseName)")
                continue
            }
            var shard: RestoreJob.Shard = RestoreJob.Shard()
            shard.entry.name = entry.name
            shard.entry.sharding = entry.sharding
            shard.sourceName = entry.name
            shard.lostGroup = entry.group
            shard.survivors = running
            shard.lostNodes = entry.replicas.filter {
                !state(of: $0, in: entry).hasData && $0.node != best.replica.node
            }.map(\.nodeName).sorted()
            shard.contents = best.contents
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

    /// Returns the replicas with data. The first would win an election, so it has the others' commits.
    private func survivors(of entry: Namespace) -> [RestoreJob.Survivor] {
        var found: [(survivor: RestoreJob.Survivor, last: (Term, LogIndex))] = []
        for replica in entry.replicas where state(of: replica, in: entry) != .unavailable {
            let positions: [ReplicaPosition] = nodes[replica.node]?.report?.positions ?? []
            guard let position = positions.first(where: { $0.group == entry.group }),
                position.lastIndex > .zero
            else { continue }
            var survivor: RestoreJob.Survivor = RestoreJob.Survivor()
            survivor.group = entry.group
            survivor.replica = replica
            survivor.contents = position.contents
            found.append((survivor, (position.lastTerm, position.lastIndex)))
        }
        return found.sorted { $0.last > $1.last }.map(\.survivor)
    }
}
