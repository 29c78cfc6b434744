package import Primitives

extension ClusterID: BinaryCodable {}

/// An online restore or a recovery, as the root group stores it. Each namespace has at most one.
///
/// For each shard, one node builds a *seed*: the first replica of a new Raft group. When all seeds exist, the
/// new groups replace the old ones in the catalogue in one step, and grow as in a move. Until that step
/// nothing has changed, and the old replicas are obsolete after it.
package struct RestoreJob: FieldCodable, ActionResult {
    package static let code: ActionCode = ActionCode(127)

    package enum Source: UInt8, StringEnumValue {
        /// The nodes read their `--backup-to`.
        case location = 1
        /// A client sends a backup of each shard.
        case upload
        /// A surviving replica of a group that has lost its quorum.
        case replica
    }

    package enum State: UInt8, StringEnumValue {
        case loading = 1
        /// The new groups are in the catalogue, and serve once they have all of their replicas.
        case copying
        case done, failed, cancelled
    }

    /// What a seed contains.
    package struct Contents: FieldCodable, Equatable {
        /// The memory that it needs. Before it is loaded, this is an estimate.
        package var bytes: Int = 0
        package var keys: Int = 0
        /// The last revision of the old history, and the time of its last change.
        package var revision: Revision = .zero
        package var time: WallTime = WallTime(milliseconds: 0)
        package var warnings: [String] = []
        package init() {}

        package init(of keyspace: Keyspace) {
            bytes = keyspace.memoryUsage.total
            keys = keyspace.count
            revision = keyspace.revision
            time = keyspace.lastTime
        }

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&bytes)
            try f.hidden(&keys)
            try f.hidden(&revision)
            try f.hidden(&time)
            try f.hidden(&warnings)
        }
    }

    /// A surviving replica of a group that has lost its quorum.
    package struct Survivor: FieldCodable, Equatable {
        package var group: GroupID = .first
        package var replica: ReplicaAssignment = ReplicaAssignment()
        package var contents: Contents = Contents()
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&group)
            try f.hidden(&replica)
            try f.hidden(&contents)
        }
    }

    package struct Shard: FieldCodable, Equatable {
        /// The future catalogue entry. Its only replica is the seed.
        package var entry: Namespace = Namespace()
        /// The store's name and cluster ID in the backups.
        package var sourceName: String = ""
        package var sourceCluster: ClusterID = .zero
        /// In a recovery, the group in which the catalogue lists the shard.
        package var lostGroup: GroupID = .first
        /// The shard that is taken from a survivor; zero if that has only its own store.
        package var lostShard: ShardID = .zero
        /// The sides of a move that have lost their quorum; empty without a move.
        package var lostSides: [GroupID] = []
        /// The best one comes first, and is read. A later job takes the next if its node dies.
        package var survivors: [Survivor] = []
        /// The nodes whose replicas are given up.
        package var lostNodes: [String] = []
        package var contents: Contents = Contents()
        package var isLoaded: Bool = false
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&entry)
            try f.hidden(&sourceName)
            try f.hidden(&sourceCluster)
            try f.hidden(&lostGroup)
            try f.hidden(&survivors)
            try f.hidden(&lostNodes)
            try f.hidden(&contents)
            try f.hidden(&isLoaded, extendedBy: &lostShard, unless: .zero, and: &lostSides, unless: [])
        }

        /// The replica that is built from the source.
        package var seed: ReplicaAssignment { entry.replicas.first ?? ReplicaAssignment() }
        package var survivor: Survivor? { survivors.first }
        package var index: Int { Namespace.split(entry.name).shard ?? 0 }
    }

    package struct Failure: FieldCodable, Equatable, Error {
        private static let maxDetailLength: Int = 1_000

        /// The name of an error code of the HTTP API.
        package private(set) var code: String = ""
        package private(set) var detail: String = ""
        package init() {}

        package init(code: String, detail: String) {
            self.code = code
            self.detail = String(detail.prefix(Self.maxDetailLength))
        }

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&code)
            try f.hidden(&detail)
        }
    }

    /// The namespace, without a shard's index.
    package var name: String = ""
    package var source: Source = .location
    /// The point in time to restore; nil for the latest state.
    package var time: WallTime?
    /// All shards of the namespace, or some of those of a live one.
    package var shards: [Shard] = []
    /// The live shards that the new ones replace, and after the installation also the carriers that it has
    /// removed. The ID of an own store is that of its group.
    package var replaced: [GroupID] = []
    package var state: State = .loading
    package var failure: Failure?
    package var warnings: [String] = []
    package var startedAt: WallTime = WallTime(milliseconds: 0)
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&source)
        try f.hidden(&time)
        try f.hidden(&shards)
        try f.hidden(&replaced)
        try f.hidden(&state)
        try f.hidden(&failure)
        try f.hidden(&warnings)
        try f.hidden(&startedAt)
        try f.check(Namespace.isValidName(name) && !shards.isEmpty, "name", "is invalid")
    }

    /// Unique, because group IDs are never reused.
    package var id: GroupID { shards.first?.entry.group ?? .first }
    package var isActive: Bool { state == .loading || state == .copying }

    /// Creates the job that restores `target`, a namespace or one shard, from stores of a backup.
    /// `settings` is the backup's catalogue entry, if it has one.
    package init(
        restoring target: String, from stores: [(name: String, cluster: ClusterID, bytes: Int)],
        settings: Namespace?
    ) {
        name = Namespace.split(target).namespace
        shards = stores.enumerated().map { index, store in
            var shard: Shard = Shard()
            if let settings, stores.count > 1 { shard.entry.sharding = settings.sharding }
            shard.entry.name = shard.entry.sharding.name(ofShard: index, in: target)
            shard.entry.replicaCount = settings?.replicaCount ?? 0
            shard.entry.maxBytes = settings?.maxBytes ?? 0
            shard.sourceName = store.name
            shard.sourceCluster = store.cluster
            shard.contents.bytes = store.bytes
            return shard
        }
    }

    /// Whether the files of an old group must stay. Until the job is done, its data has fewer copies.
    package func keepsFiles(of group: GroupID) -> Bool {
        state != .done && (replaced + shards.flatMap(\.survivors).map(\.group)).contains(group)
    }

    /// Whether the old replicas of a group must not run, because one of them is being read.
    package func suspends(_ group: GroupID) -> Bool {
        guard source == .replica, state == .loading else { return false }
        return shards.contains { $0.lostSides.isEmpty ? $0.lostGroup == group : $0.lostSides.contains(group) }
    }
}

extension Keyspace {
    package func restoreJob(of namespace: String) -> RestoreJob? {
        coordination.value(RowKey(.restoreJob, namespace))
    }

    package var restoreJobs: [RestoreJob] { coordination.resources(.restoreJob, after: nil, limit: .max) }

    mutating func set(_ job: RestoreJob) {
        let key: RowKey = RowKey(.restoreJob, job.name)
        coordination.set(key, job)
        coordination.notifications.append(.changed(key))
    }

    mutating func removeRestoreJob(of namespace: String) {
        let key: RowKey = RowKey(.restoreJob, namespace)
        if coordination.remove(key) { coordination.notifications.append(.changed(key)) }
    }

    /// Marks a namespace's job as done if all of its groups serve.
    mutating func finishRestoreJob(of name: String) {
        guard var job = restoreJob(of: name), job.shards.allSatisfy({ isServing($0) }) else { return }
        job.state = .done
        job.failure = nil
        set(job)
    }

    package func isServing(_ shard: RestoreJob.Shard) -> Bool {
        namespace(shard.entry.name).map { $0.shardID == shard.entry.group && $0.servesClients } ?? false
    }
}
