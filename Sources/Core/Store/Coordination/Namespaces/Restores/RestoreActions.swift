// The actions that drive a ``RestoreJob``. They are applied in the root group.

package import Primitives

extension Limits {
    /// The number of restore jobs that are kept. Finished ones make room for new ones.
    package static let restoreJobs: Int = 64
}

/// Starts a job, in place of the namespace's earlier one.
package struct BeginRestore: AuthorizedAction {
    package static let code: ActionCode = ActionCode(121, 12)
    /// Its shards have no groups and no nodes yet.
    package var job: RestoreJob = RestoreJob()
    /// Whether the operator has agreed to replace live data.
    package var isConfirmed: Bool = false
    package var unreachable: [NodeID] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&job)
        try f.hidden(&isConfirmed)
        try f.hidden(&unreachable)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package var administeredNamespaces: [String] {
        [job.name] + job.shards.prefix(1).map { Namespace.split($0.sourceName).namespace }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> RestoreJob {
        guard state.memberList.version > 0 else { throw .coordination(.member(.unsupportedByCluster)) }
        try state.checkNoDivision(beforeRestoring: job.name)
        var job: RestoreJob = job
        let replaced: [Namespace] = try state.entries(replacedBy: job)
        // An unfinished restore has no data of its own, so it can be repeated as it was started.
        let isRepeated: Bool = state.restoreJob(of: job.name).map { $0.source != .replica } ?? false
        guard isConfirmed || replaced.allSatisfy({ isRepeated && $0.isRestoring }) else {
            throw .namespace(.needsConfirmation(job.name))
        }
        guard
            state.coordination.count(RowKey(.namespace)) - replaced.count + job.shards.count <= Limits.groups
        else { throw .namespace(.tooMany) }
        let others: [RestoreJob] = state.restoreJobs.filter { $0.name != job.name }
        let oldest: RestoreJob? = others.filter { !$0.isActive }.min { $0.id < $1.id }
        guard others.count < Limits.restoreJobs || oldest != nil else {
            throw .namespace(.restoreConflict("\(others.count) restores are in progress: wait for one"))
        }
        job.replaced = replaced.map(\.shardID)
        job.startedAt = state.lastTime
        for index in job.shards.indices {
            job.shards[index].entry.group = GroupID(state.lastGroupID.rawValue + UInt64(index) + 1)
            adoptSettings(of: replaced, for: &job.shards[index].entry, in: state)
        }
        var placer: RestorePlacer = RestorePlacer(job, in: state, unreachable: unreachable)
        for index in job.shards.indices {
            job.shards[index].entry.reset(to: [try placer.seedNode(of: job.shards[index])])
        }
        for _ in job.shards { _ = state.nextGroupID() }
        if others.count >= Limits.restoreJobs, let oldest { state.removeRestoreJob(of: oldest.name) }
        state.set(job)
        return job
    }

    /// A live namespace keeps its settings, whatever they were at the time of the backup.
    private func adoptSettings(of replaced: [Namespace], for entry: inout Namespace, in state: Keyspace) {
        let namesake: Namespace? = replaced.first { $0.name == entry.name }
        if let live = namesake ?? replaced.first {
            entry.replicaCount = live.replicaCount
            entry.maxBytes = live.maxBytes
            entry.leaderZone = live.leaderZone
        }
        entry.isPinned = namesake?.isPinned ?? false
        if let namesake, entry.name != job.name, entry.sharding.count == 1 {
            entry.sharding = namesake.sharding
        }
        if entry.replicaCount == 0 { entry.replicaCount = state.defaultReplicaCount }
    }
}

/// Gives up a job that is still loading, which leaves the namespace as it was.
package struct CancelRestore: AuthorizedAction {
    package static let code: ActionCode = ActionCode(121, 13)
    package var name: String = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&name) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }
    package var administeredNamespaces: [String] { [name] }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> RestoreJob {
        guard var job = state.restoreJob(of: name) else { throw .namespace(.noRestore(name)) }
        guard job.state != .copying, job.state != .done else {
            throw .namespace(.restoreConflict("the restored data is already in place in '\(name)'"))
        }
        if job.state == .loading {
            job.state = .cancelled
            state.set(job)
        }
        return job
    }
}

/// Records a node's progress with a job. It has no effect if the job has moved on or was replaced.
package struct AdvanceRestore: Action, Equatable {
    package static let code: ActionCode = ActionCode(121, 14)

    package enum Step: UInt8, StringEnumValue {
        /// The seed of `group` is on its node's disk.
        case loaded = 1
        case failed
        /// Puts the new groups into the catalogue.
        case install
        /// Stops waiting for new replicas on the unreachable nodes.
        case skipUnreachable
    }

    fileprivate var name: String = ""
    private var id: GroupID = .first
    private var expectedState: RestoreJob.State = .loading
    private var step: Step = .loaded
    package var group: GroupID = .first
    package var contents: RestoreJob.Contents = RestoreJob.Contents()
    package var failure: RestoreJob.Failure?
    package var unreachable: [NodeID] = []
    package init() {}

    package init(_ job: RestoreJob, _ step: Step) {
        name = job.name
        id = job.id
        expectedState = job.state
        self.step = step
    }

    package init(_ job: RestoreJob, failure: RestoreJob.Failure) {
        self.init(job, .failed)
        self.failure = failure
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&id)
        try f.hidden(&expectedState)
        try f.hidden(&step)
        try f.hidden(&group)
        try f.hidden(&contents)
        try f.hidden(&failure)
        try f.hidden(&unreachable)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> NamespaceChange
    {
        guard var job = state.restoreJob(of: name), job.id == id, job.state == expectedState else {
            return NamespaceChange()
        }
        switch step {
        case .loaded:
            for index in job.shards.indices where job.shards[index].entry.group == group {
                job.shards[index].contents = contents
                job.shards[index].isLoaded = true
            }
        case .failed:
            job.state = .failed
            job.failure = failure
        case .install:
            var entries: [Namespace] = try state.entries(installing: job, unreachable: unreachable)
            if state.rules.choosesCounterTimes {
                let time: WallTime = state.counterTime(restoring: job, entropy: request.low)
                for index in entries.indices { entries[index].restored.countersFrom = time }
            }
            let carriers: [Namespace] = state.carriers(endedBy: job)
            state.awaitLocks(of: state.shards(of: name).filter { job.replaced.contains($0.shardID) })
            for entry in entries { state.set(state.endingBrokenPin(of: entry, in: &job)) }
            // The old namespace may have had other shards than the new one.
            for old in state.namespaces() where job.replaced.contains(old.shardID) { state.remove(old) }
            for carrier in carriers { state.remove(carrier) }
            job.replaced += carriers.map(\.group)
            state.settleGrants(on: name, isRestored: state.restoresLatestHolderOfName(job))
            job.state = .copying
        case .skipUnreachable:
            for shard in job.shards { skipUnreachable(of: shard, &job, in: &state) }
        }
        state.set(job)
        return NamespaceChange()
    }

    private func skipUnreachable(
        of shard: RestoreJob.Shard, _ job: inout RestoreJob, in state: inout Keyspace
    ) {
        guard var entry = state.namespace(shard.entry.name), entry.isRestoring else { return }
        let kept: [NodeID] = entry.desiredReplicas.filter { $0.isVoter || !unreachable.contains($0.node) }
            .map(\.node)
        entry.assign(to: state.memberList.active.filter { kept.contains($0.id) }, because: .repair)
        state.set(state.endingBrokenPin(of: entry, in: &job))
    }
}

extension Keyspace {
    /// Returns the live catalogue entries that a job would replace.
    fileprivate func entries(replacedBy job: RestoreJob) throws(Rejection) -> [Namespace] {
        let live: [Namespace] = shards(of: job.name)
        let isOneShard: Bool = job.shards.count == 1 && job.shards[0].entry.name != job.name
        guard job.source == .replica || isOneShard else { return live }
        var replaced: [Namespace] = []
        for shard in job.shards {
            guard let entry = live.first(where: { $0.name == shard.entry.name }) else {
                throw .namespace(.notFound(shard.entry.name))
            }
            guard job.source != .replica || entry.group == shard.lostGroup else {
                throw Self.wasChanged(job)
            }
            replaced.append(entry)
        }
        return replaced
    }

    /// Returns the carriers that leave the catalogue with the shards that a job replaces. A move to one that
    /// has lost its quorum does not keep it: its source cancels that move.
    func carriers(endedBy job: RestoreJob) -> [Namespace] {
        let live: [Namespace] = shards(of: job.name)
        let remaining: [Namespace] = live.filter { !job.replaced.contains($0.shardID) }
        return carriers(of: job.name).filter { carrier in
            guard !remaining.contains(where: { $0.group == carrier.group }) else { return false }
            return remaining.isEmpty || job.suspends(carrier.group)
                || live.contains { $0.group == carrier.group }
                    && !remaining.contains { $0.residence.destination == carrier.group }
        }
    }

    /// Returns the catalogue entries of a job whose seeds are complete, or why they can't be installed.
    package func entries(installing job: RestoreJob, unreachable: [NodeID]) throws(Rejection) -> [Namespace] {
        guard job.state == .loading, job.shards.allSatisfy(\.isLoaded),
            try entries(replacedBy: job).map(\.shardID) == job.replaced
        else { throw Self.wasChanged(job) }
        var placer: RestorePlacer = RestorePlacer(job, in: self, unreachable: unreachable)
        var entries: [Namespace] = []
        for shard in job.shards {
            var entry: Namespace = shard.entry
            entry.isReady = true
            entry.isRestoring = true
            entry.restored.awaitsLocks = rules.delaysLocksAfterRestore
            entry.createdAt = lastTime
            entry.replicas[0].isVoter = true
            entry.assign(to: try placer.reachableNodes(of: shard), because: .request)
            entries.append(entry)
        }
        return entries
    }

    private static func wasChanged(_ job: RestoreJob) -> Rejection {
        .namespace(.restoreConflict("the namespace '\(job.name)' was created or replaced meanwhile"))
    }
}
