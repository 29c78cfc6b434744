public import Primitives

/// Tells apart two leaders of one term, which only a majority of older disks can elect. It describes the
/// term's second entry, because the first is always the same no-op.
public struct TermFingerprint: Sendable, Equatable {
    let position: LogPosition
    private let checksum: UInt32

    /// Describes the second entry of a term.
    public init(_ entry: Entry) {
        position = LogPosition(index: entry.index, term: entry.term)
        checksum = CRC32C.checksum(entry.payload)
    }

    /// The index of the second entry of the log's last term, if the log has the first.
    public static func index(in log: LogTerms) -> LogIndex? {
        guard log.last.term > log.base.term else { return nil }
        let earlier: LogPosition = LogPosition(index: log.lastIndex, term: Term(log.last.term.rawValue - 1))
        return log.lastPosition(notAfter: earlier).index + 2
    }

    /// Whether the append has another entry with the same index and term.
    func differs(from append: Append) -> Bool {
        guard position.index > append.previous.index,
            let entry = append.entries.dropFirst(Int(position.index - append.previous.index) - 1).first
        else { return false }
        return entry.term == position.term && TermFingerprint(entry) != self
    }
}
