import JSON

/// Decides where a watch of either client resumes: after the last complete snapshot or revision.
struct WatchCursor: Equatable {
    /// The first change not yet delivered; nil while the watch must start with a snapshot.
    private(set) var position: WatchPosition?

    init(at position: WatchPosition?) { self.position = position }

    /// The query parameters that start a watch here.
    var query: [(name: String, value: String?)] {
        switch position {
        case nil: [("snapshot", nil)]
        case .now?: []
        case let position?: [("from", "\(position)")]
        }
    }

    /// Replaces "now" with the store revision at which a response has begun, so that a reconnection misses
    /// nothing. Returns whether it did.
    @discardableResult
    mutating func connected(atRevision revision: UInt64?) -> Bool {
        guard position == .now, let start = Self.position(afterRevision: revision) else { return false }
        position = start
        return true
    }

    /// Moves past a line, and returns whether it completes a snapshot or a revision. `holdsChanges` says that
    /// the caller has not delivered some changes yet, and would drop them if the connection broke.
    @discardableResult
    mutating func advance(past line: JSONValue, holdsChanges: Bool = false) -> Bool {
        guard let next = Self.position(after: line) else { return false }
        let isData: Bool = line["events"] != nil || line["snapshot_end"] != nil
        // Release 0.5.0 may send a position within a revision, before it ends a merged stream.
        if isData || !holdsChanges { position = next }
        return isData
    }

    /// Returns nil if the line leaves a snapshot or a revision incomplete.
    private static func position(after line: JSONValue) -> WatchPosition? {
        if let position = line.text("position") { return .shards(position) }
        // A node of release 0.5.0 sends no positions. Its `bye` may interrupt a revision.
        guard line["more"] == nil, line["items"] == nil, line["bye"] == nil else { return nil }
        return position(afterRevision: line.number("bookmark") ?? line.number("revision"))
    }

    private static func position(afterRevision revision: UInt64?) -> WatchPosition? {
        guard let revision, revision < .max else { return nil }
        return .revision(revision + 1)
    }
}
