// Parsing of timestamps in requests.

import Primitives

extension Parameters {
    private static let timestampFormat = "an RFC 3339 timestamp such as 2026-11-22T10:00:00Z"

    /// Parses the parameter as a timestamp.
    func instant(_ name: Parameter) throws(Problem) -> WallTime? {
        guard let value = self[name] else { return nil }
        guard let instant = parseTimestamp(value) else {
            throw invalid(name, value, "must be \(Self.timestampFormat)")
        }
        return instant
    }

    /// Parses the parameter as a revision or a timestamp.
    func historyPoint(_ name: Parameter) throws(Problem) -> HistoryPoint? {
        guard let value = self[name] else { return nil }
        if let number = decimal(value), number > 0 { return .revision(Revision(number)) }
        guard let instant = parseTimestamp(value) else {
            throw invalid(name, value, "must be a revision or \(Self.timestampFormat)")
        }
        return .instant(instant)
    }
}

/// A point in the store's revision history, given as a revision or a time.
enum HistoryPoint: Sendable, Equatable {
    case revision(Revision)
    /// The last revision committed at or before this time.
    case instant(WallTime)
}
