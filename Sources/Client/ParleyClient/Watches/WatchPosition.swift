/// Where a watch starts.
public enum WatchPosition: Sendable, Equatable, CustomStringConvertible {
    /// With the first change after the watch has connected.
    case now
    /// At this revision.
    case revision(UInt64)
    /// At the opaque `position` of a watch, or of a list that spans shards.
    case shards(String)

    /// The value of the `from` parameter.
    public var description: String {
        switch self {
        case .now: ""
        case .revision(let revision): "\(revision)"
        case .shards(let position): position
        }
    }
}
