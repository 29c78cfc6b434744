/// A `WatchResponse` with events.
struct EventMessage: Sendable {
    private static let eventTypes: [String] = ["PUT", "DELETE"]

    let header: ResponseHeader
    let watchID: Int64
    let events: ArraySlice<WatchEvent>
    let bytes: Int
    /// Whether the next message continues this one.
    let isFragment: Bool

    func encode(_ encoding: MessageEncoding) -> [UInt8] {
        MessageWriter.encode(encoding, capacity: bytes) { writer in
            writer.header(header)
            writer.int64(2, "watch_id", watchID)
            writer.bool(7, "fragment", isFragment)
            writer.messages(11, "events", Array(events)) { writer, event in
                writer.choice(1, "type", event.isDelete ? 1 : 0, of: Self.eventTypes)
                writer.message(2, "kv") { $0.keyValue(event.row) }
                if let previous = event.previous { writer.message(3, "prev_kv") { $0.keyValue(previous) } }
            }
        }
    }
}
