import JSON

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

    /// Returns the position after a line; nil if the line leaves a snapshot or a revision incomplete.
    init?(after line: JSONValue) {
        if let position = line.text("position") {
            self = .shards(position)
            return
        }
        // A node of release 0.5.0 sends no positions. Its `bye` may interrupt a revision.
        guard line["more"] == nil, line["items"] == nil, line["bye"] == nil else { return nil }
        self.init(afterRevision: line.number("bookmark") ?? line.number("revision"))
    }

    init?(afterRevision revision: UInt64?) {
        guard let revision, revision < .max else { return nil }
        self = .revision(revision + 1)
    }
}
