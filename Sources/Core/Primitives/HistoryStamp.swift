/// Identifies the cluster bootstrap or restore that a replica's state descends from. Nodes compare these
/// values before accepting each other's messages, so that unrelated logs are never merged.
public struct HistoryStamp: Hashable, Sendable {
    /// A hash of the restored backup's state; nil if the cluster was bootstrapped empty.
    ///
    /// Members are restored separately, so until the first commit only this hash shows that they came from
    /// the same backup.
    public var origin: UInt64?
    /// The history ID (the cluster's random identity); nil until the log entry that assigns it is applied.
    public var id: HistoryID?
    /// The index of the log entry that assigned `id`.
    public var since = LogIndex.zero

    /// Creates a stamp. The default arguments describe an empty state, or a node whose release predates
    /// history IDs (random cluster identities).
    public init(origin: UInt64? = nil, id: HistoryID? = nil, since: LogIndex = .zero) {
        (self.origin, self.id, self.since) = (origin, id, since)
    }

    /// Whether the state was restored from a backup and still awaits the log entry that assigns its history
    /// ID (the cluster's random identity) and advances its counters.
    public var isPendingRestore: Bool { origin != nil && id == nil }

    /// Writes the binary encoding. A nil `origin` or `id` is written as zero.
    public func encode(into writer: inout ByteWriter) {
        writer.write(atMost: 3 * ByteBuilder.maxVarintCount) {
            $0.fixed(origin ?? 0)
            $0.fixed(id?.rawValue ?? 0)
            $0.varint(since.rawValue)
        }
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
    /// The text form for URLs: `origin`, `id` and `since` in hexadecimal, joined by hyphens.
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
