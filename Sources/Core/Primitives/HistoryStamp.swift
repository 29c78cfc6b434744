/// Identifies the history that a replica's state belongs to. Peers compare stamps before they accept
/// messages.
public struct HistoryStamp: Hashable, Sendable {
    /// A digest of the state that a restore began with; nil in a history that began empty.
    ///
    /// Members are restored one by one, so before the first commit this is all that they can share.
    public var origin: UInt64?
    /// The random identity; nil until the log entry that assigns it is applied.
    public var id: HistoryID?
    /// The index of that entry.
    public var since = LogIndex.zero

    /// Creates a stamp. Without arguments it is that of an empty state, or of a release without identities.
    public init(origin: UInt64? = nil, id: HistoryID? = nil, since: LogIndex = .zero) {
        (self.origin, self.id, self.since) = (origin, id, since)
    }

    /// Whether the state was restored and has not yet received its identity and its new counter values.
    public var isPendingRestore: Bool { origin != nil && id == nil }

    /// Writes the binary encoding, in which zero means nil.
    public func encode(into writer: inout ByteWriter) {
        writer.fixed(origin ?? 0)
        writer.fixed(id?.rawValue ?? 0)
        writer.varint(since.rawValue)
    }

    /// Reads the binary encoding.
    public init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let origin: UInt64 = try reader.fixed()
        let id: UInt64 = try reader.fixed()
        self.init(
            origin: origin == 0 ? nil : origin, id: id == 0 ? nil : HistoryID(id),
            since: LogIndex(try reader.varint()))
    }
}

extension HistoryStamp: LosslessStringConvertible {
    /// The text form for URLs: origin, identity and index in hexadecimal, joined by hyphens.
    public var description: String {
        [origin ?? 0, id?.rawValue ?? 0, since.rawValue].map { String($0, radix: 16) }.joined(separator: "-")
    }

    /// Parses the text form.
    public init?(_ text: String) {
        let parts = text.split(separator: "-").map { UInt64($0, radix: 16) }
        guard parts.count == 3, let origin = parts[0], let id = parts[1], let since = parts[2] else {
            return nil
        }
        self.init(
            origin: origin == 0 ? nil : origin, id: id == 0 ? nil : HistoryID(id), since: LogIndex(since))
    }
}
