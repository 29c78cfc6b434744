internal import Primitives

/// A reader's progress: the counter of the last event that it has passed, for each publishing process. It
/// means the same on every node.
///
/// The text is `e` (or `s` while the reader is starting), those events' IDs joined by dots, and the history:
/// `e1-18f2a-7.2-18f31-4_9f2c01ab`.
public struct EventCursor: Equatable, Sendable, CustomStringConvertible {
    /// Above this number of processes, a node removes those that it does not know.
    static let pruningThreshold: Int = 64

    var counters: [EventStream: UInt64] = [:]
    /// Whether the reader has yet to reach the newest event for the first time. Until then, expired events
    /// are not a gap.
    var isStarting: Bool = true
    /// Identifies the cluster that has issued the cursor.
    public var history: UInt32?

    /// Creates the cursor of a new reader, which starts at the oldest stored event.
    public init() {}

    /// Parses the format of ``description``. Returns nil for any other text.
    public init?(_ text: String) {
        let parts: [Substring] = text.dropFirst().split(separator: "_", omittingEmptySubsequences: false)
        isStarting = text.hasPrefix("s")
        history = parts.count == 2 ? UInt32(parts[1], radix: 16) : nil
        for field in parts[0].split(separator: ".") {
            guard let id = EventID(field) else { return nil }
            counters[id.stream] = id.counter
        }
        guard description == text else { return nil }
    }

    /// The text that clients get.
    public var description: String {
        let ids: [String] = counters.sorted { $0.key < $1.key }.map {
            EventID(origin: $0.key.origin, process: $0.key.process, counter: $0.value).description
        }
        let suffix: String = history.map { "_" + String($0, radix: 16) } ?? ""
        return (isStarting ? "s" : "e") + ids.joined(separator: ".") + suffix
    }
}
