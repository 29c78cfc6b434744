// The parameters of a watch.

public import Primitives
public import Store

/// One watched key range, with its options.
public struct WatchRange: Hashable, Sendable {
    /// A kind of change.
    public enum Kind: String, Hashable, Sendable { case put, delete }

    /// The client's name for this range in a stream with several, or nil if there is only one.
    public var id: String?
    /// The watched keys.
    public var range: KeyRange
    /// The only kind of change to send, or nil for both.
    public var only: Kind?
    /// Whether values are omitted.
    public var isKeysOnly = false
    /// Whether each event includes the key's previous version.
    public var withPrevious = false
    /// The keys that the client may see, or nil for all.
    public var readableRanges: ReadableRanges?

    /// Watches all changes in a range, with values.
    public init(id: String? = nil, range: KeyRange) {
        self.id = id
        self.range = range
    }

    /// Returns whether a change to a key in the range should be sent.
    public func matches(_ change: Change) -> Bool {
        if let readableRanges, !readableRanges.contains(change.key) { return false }
        return switch only {
        case nil: true
        case .put?: !change.isDelete
        case .delete?: change.isDelete
        }
    }
}

/// The wire format of a watch stream.
public enum WatchFormat: Hashable, Sendable {
    /// One JSON object per line (NDJSON).
    case lines
    /// Server-sent events (WHATWG HTML, section 9.2).
    case events
}

/// All settings that determine a stream's contents. Streams with equal filters carry the same bytes.
public struct WatchFilter: Hashable, Sendable {
    /// The watched ranges. There is at least one.
    public var parts: [WatchRange]
    /// The wire format.
    public var format: WatchFormat

    /// Creates a filter.
    public init(parts: [WatchRange], format: WatchFormat) {
        self.parts = parts
        self.format = format
    }
}

/// A client's request for a watch stream.
public struct WatchRequest: Sendable {
    /// The starting point of a stream.
    public enum Start: Hashable, Sendable {
        /// After the current revision.
        case now
        /// At this revision.
        case from(Revision)
        /// With a snapshot of the current keys and values, followed by later changes.
        case snapshot
    }

    /// The stream's contents and format.
    public var filter: WatchFilter
    /// The stream's starting point.
    public var start: Start
    /// The number of revisions after which the stream ends, or nil for no limit.
    public var maxRevisions: Int?
    /// The time after which the stream ends, or nil for no limit. It first completes a snapshot or revision.
    public var wait: Instant.TimeAmount?
    /// The maximum interval between bookmarks (progress notifications). If nil, bookmarks are sent only when
    /// the stream is idle.
    public var bookmarkInterval: Instant.TimeAmount?

    /// Creates a request for an unlimited stream.
    public init(filter: WatchFilter, start: Start) {
        self.filter = filter
        self.start = start
    }
}
