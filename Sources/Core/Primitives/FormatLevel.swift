// Nodes of two releases work side by side while a cluster is brought up to date. Each form that the earlier
// one can't read came with a level, and is written only once the cluster has agreed on that level.

/// What a build can read: every command, row, checkpoint and message up to this level.
///
/// A cluster begins with ``first``. When all its members read a higher level, its leader puts that into the
/// log, and from then on earlier releases can't take part any more.
public struct FormatLevel: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number of the level.
    public let rawValue: UInt16

    /// The level with this number.
    public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    /// What releases read that know no levels.
    public static let first = FormatLevel(1)
    /// From this one on, the log can say that its time was ahead.
    public static let timeTurnsBack = FormatLevel(2)
    /// From this one on, values have content types.
    public static let contentTypes = FormatLevel(2)
    /// From this one on, members can be changed.
    public static let members = FormatLevel(2)
    /// From this one on, every node shows the others that it knows the cluster's key.
    public static let provenPeers = FormatLevel(2)
    /// From this one on, there are users, roles, tokens, limits and quotas.
    public static let users = FormatLevel(2)
    /// From this one on, leases learn step by step that very many of their keys were deleted.
    public static let sweptLeases = FormatLevel(2)
    /// From this one on, the state holds the random identity of its history.
    public static let historyIdentity = FormatLevel(3)
    /// From this one on, replicas exchange digests of their state.
    public static let stateDigests = FormatLevel(3)
    /// From this one on, the state holds a memory budget for its caches.
    public static let cacheBudget = FormatLevel(3)
    /// From this one on, a process can take over a group membership and fence its holder.
    public static let memberFencing = FormatLevel(3)
    /// From this one on, leases, requests and derived tokens have owners, which writes are checked against.
    public static let owners = FormatLevel(3)
    /// What this build reads.
    public static let newest = FormatLevel(3)

    /// Whether a later level reads more.
    public static func < (a: FormatLevel, b: FormatLevel) -> Bool { a.rawValue < b.rawValue }

    /// The number.
    public var description: String { "\(rawValue)" }
}
