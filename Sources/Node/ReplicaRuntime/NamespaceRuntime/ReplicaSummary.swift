/// What the main event loop knows about a replica without accessing it. It changes rarely.
package struct ReplicaSummary: Equatable, Sendable {
    /// That of a replica that its event loop has yet to start.
    package static let starting: ReplicaSummary = ReplicaSummary(
        acceptsClients: false, servesRequests: false, isLeftBehind: false, isWaking: false,
        isQuiescent: false, isDrained: false,
        hasSizeLimit: false, outOfServiceReason: nil, accessVersion: nil, shards: ShardSummary())

    /// Whether clients should use the replica. One that is joining or has left has no current data.
    package let acceptsClients: Bool
    /// Whether, in addition, its namespace has been created or restored.
    package let servesRequests: Bool
    /// Whether its group makes progress without it, so that other replicas should serve its clients.
    package let isLeftBehind: Bool
    /// Whether the group is quiescent, or the replica has not heard from its leader since.
    package let isWaking: Bool
    package let isQuiescent: Bool
    package let isDrained: Bool
    /// Whether the group's own store has a size limit. The statistics have those of carried shards.
    package let hasSizeLimit: Bool
    package let outOfServiceReason: String?
    /// The version of the permissions that the replica has; nil if it can't rely on them.
    let accessVersion: UInt64?
    package let shards: ShardSummary

    /// Whether the replica knows how fresh its state is, and has this version of the permissions.
    package func isReady(accessVersion needed: UInt64?) -> Bool {
        !isWaking && needed.map { needed in accessVersion.map { $0 >= needed } ?? false } ?? true
    }
}
