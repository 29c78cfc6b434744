package import Primitives

/// The tasks that a bulk retry or cancellation has yet to examine.
public struct TaskCursor: Sendable, Equatable, CustomStringConvertible {
    var after: UInt64
    /// Excludes the tasks that are added or fail meanwhile, so that the operation ends.
    let before: UInt64

    /// The cursor as text.
    public var description: String { "\(after)-\(before)" }
}

extension TaskCursor: BinaryCodable {
    package init?(_ text: String) {
        let parts: [Substring] = text.split(separator: "-")
        guard parts.count == 2, let after = UInt64(parts[0]), let before = UInt64(parts[1]) else {
            return nil
        }
        self.init(after: after, before: before)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(after: try reader.varint(), before: try reader.varint())
    }

    package func encode(into writer: inout ByteWriter) { writer.values(after, before) }
}
