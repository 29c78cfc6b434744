import Primitives

/// The tasks that a bulk retry or cancellation has yet to examine.
public struct TaskCursor: Sendable, Equatable, CustomStringConvertible {
    var after: UInt64
    /// Excludes the tasks that are added or fail meanwhile, so that the operation ends.
    var before: UInt64

    /// The cursor as text.
    public var description: String { "\(after)-\(before)" }
}

extension TaskCursor: FieldCodable {
    package init?(_ text: String) {
        let parts: [Substring] = text.split(separator: "-")
        guard parts.count == 2, let after = UInt64(parts[0]), let before = UInt64(parts[1]) else {
            return nil
        }
        self.init(after: after, before: before)
    }

    package init() { self.init(after: 0, before: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&after, &before)
    }
}
