package import Primitives
package import Store

/// Where a cluster's history comes from.
package struct ClusterLineage: FieldCodable, Equatable {
    /// The history of `default`.
    package var id: HistoryID = .zero
    package var isRestored: Bool = false
    /// The parent comes first. A restore below format level 5 records none.
    package var ancestors: [HistoryID] = []
    package init() {}

    /// Returns nil until the root group has a history ID.
    package init?(of root: Keyspace) {
        guard let history = root.backupHistory else { return nil }
        id = history
        isRestored = root.history.origin != nil
        ancestors = root.ancestors
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&isRestored)
        try f.hidden(&ancestors)
    }
}

/// What the catalogue says about a store.
package struct StoreDescription: FieldCodable, Equatable {
    package struct Group: FieldCodable, Equatable {
        package var name: String = ""
        package var id: GroupID = .first
        package var isRestoring: Bool = false
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&name)
            try f.hidden(&id)
            try f.hidden(&isRestoring)
        }
    }

    package var lineage: ClusterLineage = ClusterLineage()
    /// The catalogue entry without its placement, and with the shard's permanent ID as its group; nil for
    /// `default`.
    package var settings: Namespace?
    /// The shards of the same namespace, or for `default` all groups of the cluster.
    package var groups: [Group] = []
    package init() {}

    package init(_ entry: Namespace?, among entries: [Namespace], in lineage: ClusterLineage) {
        self.lineage = lineage
        settings = entry.map { entry in
            Namespace {
                $0.name = entry.name
                $0.group = entry.shardID
                $0.sharding = entry.sharding
                $0.replicaCount = entry.replicaCount
                $0.maxBytes = entry.maxBytes
                $0.createdAt = entry.createdAt
                $0.isRestoring = entry.isRestoring
            }
        }
        groups = entries.map { entry in
            Group {
                $0.name = entry.name
                $0.id = entry.shardID
                $0.isRestoring = entry.isRestoring
            }
        }
    }

    /// Returns the description of another shard of the same namespace.
    package func describing(_ entry: Namespace) -> StoreDescription {
        var other: StoreDescription = StoreDescription(entry, among: [], in: lineage)
        other.groups = groups
        return other
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lineage)
        try f.hidden(&settings)
        try f.hidden(&groups)
    }
}

/// Describes one history of a store. It lies beside the store's files, so it outlives a deleted namespace.
///
/// Each replica writes its own, because nodes may be unable to read the destination.
package struct BackupManifest: FieldCodable, Equatable {
    package static let maxBytes: Int = 2 << 20
    private static let magic: [UInt8] = Array("parley manifest 1\n".utf8)
    private static let suffix: String = ".manifest"

    /// The node that has written it.
    package var node: String = ""
    package var history: HistoryID = .zero
    package var parent: HistoryID?
    /// The cluster ID of the store's group, or for a carried shard that of its permanent ID.
    package var cluster: ClusterID = .zero
    /// The applied entry at the last change. The highest one marks the newest manifest.
    package var index: LogIndex = .zero
    /// The approximate size of the state in memory.
    package var bytes: Int = 0
    package var clockSteps: [ClockStep] = []
    /// What a restore to an earlier time must wait for.
    package var lockDelay: LockDelay = LockDelay()
    /// The histories whose files the running replica has seen. None of them began after this one had ended.
    package var seenHistories: [HistoryID] = []
    package var store: StoreDescription = StoreDescription()
    package init() {}

    /// Returns nil until the state has a history ID.
    package init?(of state: Keyspace, cluster: ClusterID, store: StoreDescription, node: String) {
        guard let id = state.backupHistory else { return nil }
        history = id
        parent = state.ancestors.first
        index = state.appliedIndex
        bytes = state.memoryUsage.total
        clockSteps = state.clockSteps
        lockDelay = LockDelay(ofShortLeasesIn: state)
        self.cluster = cluster
        self.store = store
        self.node = node
    }

    /// Ignores trailing fields, so that a later release can add some.
    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var body: ByteReader = try ChecksummedRecord.open(bytes, magic: Self.magic)
        try self.init(reading: &body)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&node)
        try f.hidden(&history)
        try f.hidden(&parent)
        try f.hidden(&cluster)
        try f.hidden(&index)
        try f.hidden(&bytes)
        try f.hidden(&clockSteps)
        try f.hidden(&lockDelay)
        try f.hidden(&seenHistories)
        try f.hidden(&store)
    }

    /// Returns nil for a file that is no manifest.
    package static func parse(name: String) -> (history: HistoryID, node: String)? {
        guard name.hasSuffix(suffix) else { return nil }
        let parts: [Substring] = name.dropLast(suffix.count).split(separator: ".", maxSplits: 1)
        guard parts.count == 2, let id = UInt64(parts[0], radix: 16) else { return nil }
        return (HistoryID(id), String(parts[1]))
    }

    var name: String { "\(history).\(node)\(Self.suffix)" }

    /// Returns the reason if a bucket has denied the write.
    @discardableResult
    package func write(to destination: any BackupDestination) throws -> String? {
        var body: ByteWriter = ByteWriter()
        encode(into: &body)
        do {
            try destination.write(
                name, bytes: ChecksummedRecord.seal(body.bytes, magic: Self.magic))
            return nil
        } catch let error as S3Error where error.status == 403 {
            // A bucket that forbids overwriting must still get its backups.
            return error.description
        }
    }
}
