package import Primitives

/// The point to which backups are restored.
package enum RestoreTime: Equatable, Sendable, CustomStringConvertible {
    /// Everything that the files contain.
    case latest
    case time(WallTime)

    /// Parses `latest` or an RFC 3339 timestamp.
    package init?(_ text: String) {
        if text == "latest" {
            self = .latest
        } else if let time = parseTimestamp(Array(text.utf8)) {
            self = .time(time)
        } else {
            return nil
        }
    }

    package var description: String { self == .latest ? "latest" : limit.rfc3339 }

    /// The latest time of a change that is restored.
    var limit: WallTime { if case .time(let time) = self { time } else { WallTime(milliseconds: .max) } }
}
