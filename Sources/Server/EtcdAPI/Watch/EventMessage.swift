import Store

/// A `WatchResponse` with events.
struct EventMessage: Sendable {
    private static let eventTypes: [String] = ["PUT", "DELETE"]

    let header: ResponseHeader
    let watchID: Int64
    let events: ArraySlice<WatchEvent>
    let bytes: Int
    /// Whether the next message continues this one.
    let isFragment: Bool

    /// An event's size shows whether it has the previous version.
    func isIdentical(to other: EventMessage) -> Bool {
        watchID == other.watchID && bytes == other.bytes && header == other.header
            && isFragment == other.isFragment
            && events.elementsEqual(other.events) {
                $0.row.isIdentical(to: $1.row) && $0.byteCount == $1.byteCount
            }
    }

    func encode(_ encoding: MessageEncoding) -> [UInt8] {
        MessageWriter.encode(encoding, capacity: bytes) { writer in
            writer.header(header)
            writer.int64(2, "watch_id", watchID)
            writer.bool(7, "fragment", isFragment)
            writer.messages(11, "events", events, minBytes: \.row.valueCount) { writer, event in
                writer.choice(1, "type", event.isDelete ? 1 : 0, of: Self.eventTypes)
                writer.message(2, "kv", minBytes: event.row.valueCount) { $0.keyValue(event.row) }
                if let previous = event.previous {
                    writer.message(3, "prev_kv", minBytes: previous.valueCount) { $0.keyValue(previous) }
                }
            }
        }
    }
}
