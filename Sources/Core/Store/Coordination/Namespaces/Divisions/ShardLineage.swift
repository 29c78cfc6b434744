package import Primitives

/// The layouts that a namespace had before its divisions. Clients may still use their positions and the
/// names of their shards. Each division at least doubles the count, so there are at most eight.
package struct ShardLineage: FieldCodable, Equatable {
    package struct Layout: FieldCodable, Equatable {
        /// In the order of their indexes.
        package var shards: [ShardID] = []
        /// The last revision of each shard.
        package var revisions: [Revision] = []
        /// The history of a namespace without shards.
        package var history: HistoryID?
        /// When the root group replaced it.
        package var endedAt: WallTime = WallTime(milliseconds: 0)

        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&shards, &revisions, &history, &endedAt)
            try f.check(revisions.count == shards.count)
        }
    }

    /// The oldest comes first.
    package var layouts: [Layout] = []
    /// The division that has created the current shards.
    package var latest: DivisionPlan = DivisionPlan()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&layouts, &latest)
    }

    /// The layout without shards, if the namespace began with it.
    package var unsharded: Layout? { layouts.first { $0.shards.count == 1 } }

    /// Returns the shards that have what a client has ever found under `NAME.INDEX`, that index first.
    package func successors(ofIndex index: Int) -> [Int] {
        layouts.first { $0.shards.count > max(1, index) }.map { successors(of: index, in: $0) } ?? [index]
    }

    /// Returns until when the contents of a shard were found under `NAME.INDEX`, or with nil under `NAME`.
    /// The result is nil for the shard that has this index now.
    package func separation(of shard: Int, fromIndex index: Int?) -> WallTime? {
        guard let index else { return unsharded?.endedAt }
        return shard == index ? nil : layouts.last { shard % $0.shards.count == index }?.endedAt
    }

    /// Returns the indexes of the shards that a shard has become; none if it was not divided.
    func successors(of shard: ShardID) -> [Int] {
        layouts.flatMap { layout in
            layout.shards.firstIndex(of: shard).map { successors(of: $0, in: layout) } ?? []
        }
    }

    private func successors(of index: Int, in layout: Layout) -> [Int] {
        Array(stride(from: index, to: latest.sharding.count, by: layout.shards.count))
    }
}

extension Keyspace {
    /// Returns an empty lineage unless some of these shards of a namespace have come from a division.
    package func lineage(of shards: [Namespace]) -> ShardLineage {
        guard let name = shards.first?.baseName,
            let lineage: ShardLineage = coordination.value(RowKey(.shardLineage, name)),
            shards.contains(where: { lineage.latest.creates($0.shardID) })
        else { return ShardLineage() }
        return lineage
    }

    /// Returns the entries that continue a divided shard. One that was restored since does not.
    package func successors(of shard: ShardID, in namespace: String) -> [Namespace] {
        guard let lineage: ShardLineage = coordination.value(RowKey(.shardLineage, namespace)) else {
            return []
        }
        return lineage.successors(of: shard)
            .compactMap { self.shard(named: lineage.latest.sharding.name(ofShard: $0, in: namespace)) }
            .filter { lineage.latest.creates($0.shardID) }
    }
}
