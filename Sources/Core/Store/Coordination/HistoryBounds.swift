import Primitives

// The retention limits of the revision history. They are replicated as a row, so that all replicas compact
// the same versions at the same log entry and checkpoints include the limits.

/// The limits on how much revision history (old key versions) is retained.
public struct HistoryBounds: Sendable, Equatable {
    /// Revisions younger than this many milliseconds are kept, within the bounds of ``minimumRevisions`` and
    /// ``maximumRevisions``.
    public var maximumAge: Int64
    /// The minimum number of recent revisions to keep, unless ``maximumBytes`` is exceeded.
    public var minimumRevisions: UInt64
    /// The maximum number of recent revisions to keep.
    public var maximumRevisions: UInt64
    /// The maximum size of superseded versions in bytes. It overrides the other limits.
    public var maximumBytes: UInt64

    /// The valid values of ``maximumAge``: 0 to ten years, in milliseconds.
    public static let ages: ClosedRange<Int64> = 0...315_360_000_000
    /// The valid values of ``minimumRevisions`` and ``maximumRevisions``. They start at 1, because the newest
    /// revision is always kept.
    public static let revisions: ClosedRange<UInt64> = 1...10_000_000
    /// The valid values of ``maximumBytes``: 1 MiB to 16 GiB.
    public static let bytes: ClosedRange<UInt64> = (1 << 20)...(16 << 30)

    /// Creates the default retention settings.
    public init(_ limits: Limits) {
        maximumAge = limits.historyAge
        minimumRevisions = limits.minimumRevisions
        maximumRevisions = limits.maximumRevisions
        maximumBytes = UInt64(limits.historyBytes)
    }
}

/// An update of the revision history's retention limits. Nil fields keep their values.
public struct HistoryCommand: Sendable, Equatable {
    /// See ``HistoryBounds/maximumAge``.
    public var maximumAge: Int64?
    /// See ``HistoryBounds/minimumRevisions``.
    public var minimumRevisions: UInt64?
    /// See ``HistoryBounds/maximumRevisions``.
    public var maximumRevisions: UInt64?
    /// See ``HistoryBounds/maximumBytes``.
    public var maximumBytes: UInt64?

    /// Creates an empty update.
    public init() {}

    /// Keeps as much history as the limits allow, for clients that compact it themselves.
    package static var keepingAll: HistoryCommand {
        var command = HistoryCommand()
        (command.maximumAge, command.maximumBytes) = (
            HistoryBounds.ages.upperBound, HistoryBounds.bytes.upperBound
        )
        command.maximumRevisions = HistoryBounds.revisions.upperBound
        return command
    }

    /// Whether the update sets no field.
    public var isEmpty: Bool { self == HistoryCommand() }
}

extension HistoryBounds: FieldCodable {
    package init() { (maximumAge, minimumRevisions, maximumRevisions, maximumBytes) = (0, 0, 0, 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&maximumAge, &minimumRevisions, &maximumRevisions, &maximumBytes)
    }
}

extension HistoryCommand: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&maximumAge, &minimumRevisions, &maximumRevisions, &maximumBytes)
        try f.check(maximumAge.map(HistoryBounds.ages.contains) ?? true)
        try f.check(minimumRevisions.map(HistoryBounds.revisions.contains) ?? true)
        try f.check(maximumRevisions.map(HistoryBounds.revisions.contains) ?? true)
        try f.check(maximumBytes.map(HistoryBounds.bytes.contains) ?? true)
    }
}

// MARK: - State machine

extension Keyspace {
    mutating func apply(_ command: HistoryCommand) -> Outcome {
        var bounds = historyBounds
        if let age = command.maximumAge { bounds.maximumAge = age }
        if let count = command.minimumRevisions { bounds.minimumRevisions = count }
        if let count = command.maximumRevisions { bounds.maximumRevisions = count }
        if let count = command.maximumBytes { bounds.maximumBytes = count }
        guard bounds.minimumRevisions <= bounds.maximumRevisions else {
            return .rejected(
                .coordination(
                    .historyBounds(minimum: bounds.minimumRevisions, maximum: bounds.maximumRevisions)))
        }
        coordination.set(RowKey(.historyBounds), bounds)
        historyBounds = bounds
        return .coordinated(.historyBounds(bounds))
    }

    /// Whether the retention limits were set, and are no longer the defaults.
    package var hasCustomHistoryBounds: Bool { coordination.contains(RowKey(.historyBounds)) }

    /// The number of key changes in the retained revision history.
    public var changeCount: Int { events.count + backlog.count }
}
