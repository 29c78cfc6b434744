// During a rolling upgrade, nodes of two releases run together. Each data format that the older release can't
// read is assigned a format level (a version number), and is written only after the cluster has agreed on
// that level.

/// A format version: a build can read every command, row, checkpoint and message up to its level.
///
/// A cluster starts at ``first``. When all members support a higher level, the leader records it in the log,
/// and older releases can no longer participate.
public struct FormatLevel: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number of the level.
    public let rawValue: UInt16

    /// The level with this number.
    public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    /// The level of an empty log, and of data from releases that predate format levels.
    public static let first = FormatLevel(1)
    /// The level of release 0.5.0. A replica below it only replays its log and commits a higher level.
    public static let oldestServed: FormatLevel = FormatLevel(5)

    /// Adds the deduplication of writes by the ID that the first node assigns.
    public static let writeIDs: FormatLevel = FormatLevel(6)

    /// Adds the signs of life on channels and relayed streams, and followers' reports on their leader.
    public static let liveChannels: FormatLevel = FormatLevel(6)

    /// A relayed request says when its client's certificate was issued.
    public static let datedCertificates: FormatLevel = FormatLevel(6)

    /// Adds groups that carry several shards, and moves of shards between groups.
    public static let sharedGroups: FormatLevel = FormatLevel(6)

    /// The highest level that this build reads.
    public static let newest: FormatLevel = FormatLevel(6)

    /// Orders by number.
    public static func < (a: FormatLevel, b: FormatLevel) -> Bool { a.rawValue < b.rawValue }

    /// The level's number as text.
    public var description: String { "\(rawValue)" }
}
