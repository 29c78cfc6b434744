package import Primitives
package import Store

/// Decides which shards of a namespace have lost their quorum, and from which replica each continues.
package struct RecoveryPlanner {
    private let nodes: [NodeID: NodeObservation]
    private let carriers: [Namespace]

    package init(nodes: [NodeID: NodeObservation], carriers: [Namespace] = []) {
        self.nodes = nodes
        self.carriers = carriers
    }

    /// Returns the survivors of an unfinished recovery. They are closed, but their nodes keep their files.
    package static func earlierSurvivors(of entry: Namespace, in job: RestoreJob?) -> [RestoreJob.Survivor] {
        earlierAttempt(at: entry, in: job)?.survivors.filter { $0.group != entry.group } ?? []
    }

    private static func earlierAttempt(at entry: Namespace, in job: RestoreJob?) -> RestoreJob.Shard? {
        guard entry.isRestoring else { return nil }
        return job?.shards.first { [$0.entry.group, $0.lostGroup].contains(entry.group) }
    }

    /// Returns a job without shards if none can be recovered. Its warnings name those without a survivor.
    package func job(recovering shards: [Namespace], after previous: RestoreJob?) -> RestoreJob {
        var job: RestoreJob = RestoreJob()
        job.name = shards.first?.baseName ?? ""
        job.source = .replica
        for entry in shards where entry.isReady {
            guard var shard = loss(of: entry, after: previous, warnings: &job.warnings) else { continue }
            guard let best = shard.survivor else {
                job.warnings.append(
                    "no replica of '\(entry.name)' with data is running: start one, or use parley ns restore "
                        + "\(entry.name) --confirm \(entry.baseName)")
                continue
            }
            shard.entry.name = entry.name
            shard.entry.sharding = entry.sharding
            shard.sourceName = entry.name
            shard.lostGroup = entry.group
            let sides: [Namespace] = [entry] + carriers.filter { shard.lostSides.contains($0.group) }
            let lost: [ReplicaAssignment] = sides.filter(hasLostQuorum).flatMap { side in
                side.replicas.filter { !state(of: $0, in: side).hasData && $0.node != best.replica.node }
            }
            shard.lostNodes = Set(lost.map(\.nodeName)).sorted()
            shard.contents = best.contents
            job.shards.append(shard)
        }
        return job
    }

    /// Returns what is left of a shard; nil if it needs no recovery.
    private func loss(of entry: Namespace, after previous: RestoreJob?, warnings: inout [String])
        -> RestoreJob.Shard?
    {
        if let destination = entry.residence.destination {
            return loss(of: entry, movingTo: destination, warnings: &warnings)
        }
        guard hasLostQuorum(entry) else { return nil }
        let earlier: [RestoreJob.Survivor] = Self.earlierSurvivors(of: entry, in: previous)
        var shard: RestoreJob.Shard = RestoreJob.Shard()
        shard.lostShard = Self.earlierAttempt(at: entry, in: previous)?.lostShard ?? entry.residence.shard
        shard.survivors = survivors(of: entry) + earlier.filter { nodes[$0.replica.node]?.report != nil }
        return shard
    }

    /// The destination has the later state from its activation on. Until then, only the source's is complete.
    private func loss(of entry: Namespace, movingTo group: GroupID, warnings: inout [String])
        -> RestoreJob.Shard?
    {
        let destination: Namespace? = carriers.first { $0.group == group }.map(entry.arrived(in:))
        let isSourceLost: Bool = hasLostQuorum(entry)
        let isDestinationLost: Bool = destination.map(hasLostQuorum) ?? true
        let arrived: [RestoreJob.Survivor] = destination.map(survivors) ?? []
        let sealed: [RestoreJob.Survivor] = survivors(of: entry).filter { survivor in
            position(of: entry, on: survivor.replica).map { $0.isCommitted && $0.record.phase == .sealed }
                ?? false
        }
        // A destination that has the shard ends the move, and a source that has not sealed it cancels it.
        guard isDestinationLost ? isSourceLost || !sealed.isEmpty : isSourceLost && arrived.isEmpty else {
            return nil
        }
        var shard: RestoreJob.Shard = RestoreJob.Shard()
        shard.lostShard = entry.shardID
        shard.lostSides = (isSourceLost ? [entry.group] : []) + (isDestinationLost ? [group] : [])
        shard.survivors = !arrived.isEmpty ? arrived : isSourceLost ? survivors(of: entry) : sealed
        if isDestinationLost, arrived.isEmpty, !shard.survivors.isEmpty {
            warnings.append(
                "'\(entry.name)' was moving to a group that has lost its quorum: it continues from its state "
                    + "before the move, without any writes that only that group has")
        }
        return shard
    }

    /// Returns a replica's state of a carried or sealed shard, unless that is from another stay in the group.
    private func position(of entry: Namespace, on replica: ReplicaAssignment) -> ShardPosition? {
        nodes[replica.node]?.report?.details.first { $0.group == entry.group }?.shards.first {
            $0.record.id == entry.shardID && $0.record.epoch == entry.residence.epoch
        }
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
            let shard: ShardPosition? = self.position(of: entry, on: replica)
            guard shard != nil || !entry.isCarried else { continue }
            var survivor: RestoreJob.Survivor = RestoreJob.Survivor()
            survivor.group = entry.group
            survivor.replica = replica
            survivor.contents = shard?.contents ?? position.contents
            found.append((survivor, (position.lastTerm, position.lastIndex)))
        }
        return found.sorted { $0.last > $1.last }.map(\.survivor)
    }
}
