import Primitives

/// Measures for how long replicas have neither applied an entry nor fetched a snapshot.
struct ProgressTimer: Sendable {
    private var indexes: [UInt64] = []
    private var changedAt: Instant

    init(at now: Instant) { changedAt = now }

    /// Returns the time since the last progress.
    mutating func update(_ replicas: [ReplicaHealth], at now: Instant) -> Instant.TimeAmount {
        let current: [UInt64] = replicas.map(\.appliedIndex)
        if current != indexes || replicas.contains(where: \.isFetchingSnapshot) { changedAt = now }
        indexes = current
        return now - changedAt
    }
}
