import Consensus
import Primitives

/// Every entry that was ever in any node's log, by index and term. Recording an entry also checks Log
/// Matching (Raft thesis 3.5): the same index and term imply the same content and the same preceding log.
struct EntryRegistry: Sendable {
    /// A recorded entry.
    struct RecordedEntry: Sendable {
        var term: Term
        /// The term of the preceding log entry.
        var previousTerm: Term
        /// A checksum of the entry's content.
        var content: UInt64
        /// A checksum of the log up to and including the entry.
        var chain: UInt64
        var kind: Entry.Kind
        /// The entry's payload. It is cleared once no check needs to apply the entry again.
        var payload: [UInt8]
        /// The true time at which the entry was created.
        var createdAt: Instant
    }

    /// The result of recording an entry.
    enum RecordResult {
        case mark(LogGhost.Mark)
        case conflict(String)
    }

    /// The first entry seen at each index, starting at index 1.
    private var first: [RecordedEntry?] = []
    /// Further entries at indices that `first` already holds, created in other terms.
    private var others: [LogPosition: RecordedEntry] = [:]
    private var forgotten = 0

    /// The entry at a position.
    func find(_ position: LogPosition) -> RecordedEntry? {
        let index = Int(position.index.rawValue) - 1
        guard index >= 0, index < first.count else { return nil }
        if let known = first[index], known.term == position.term { return known }
        return others.isEmpty ? nil : others[position]
    }

    /// Records that a node appended `entry` after `previous`.
    mutating func record(_ entry: Entry, after previous: LogGhost.Mark, at time: Instant) -> RecordResult {
        var content = ChainHash(UInt64(entry.kind.rawValue))
        content.add(entry.payload)
        let position = LogPosition(index: entry.index, term: entry.term)
        if let (known, chain, previousTerm) = lookUp(position) {
            if known != content.value {
                return .conflict("two different entries exist at position \(position)")
            }
            if previousTerm != previous.term {
                return .conflict(
                    """
                    \(position) is preceded by entries of both term \(previousTerm) and term \(previous.term)
                    """
                )
            }
            return .mark(LogGhost.Mark(term: entry.term, chain: chain))
        }
        var chain = ChainHash(previous.chain)
        chain.add(entry.term.rawValue)
        chain.add(content.value)
        insert(
            RecordedEntry(
                term: entry.term, previousTerm: previous.term, content: content.value, chain: chain.value,
                kind: entry.kind, payload: entry.payload, createdAt: time), at: position)
        return .mark(LogGhost.Mark(term: entry.term, chain: chain.value))
    }

    /// Returns the term and log checksum of an entry recovered after a restart, whose predecessor has term
    /// `previous`. Returns nil if no such entry was ever created.
    func recoveredMark(_ position: LogPosition, after previous: Term) -> LogGhost.Mark? {
        guard let (_, chain, previousTerm) = lookUp(position), previousTerm == previous else { return nil }
        return LogGhost.Mark(term: position.term, chain: chain)
    }

    /// Frees the payloads up to `index`.
    mutating func forgetPayloads(upTo index: LogIndex) {
        while forgotten < min(Int(index.rawValue), first.count) {
            first[forgotten]?.payload = []
            forgotten += 1
        }
        if others.count > 4096 { others = others.filter { $0.key.index > index } }
    }

    private func lookUp(_ position: LogPosition) -> (content: UInt64, chain: UInt64, previousTerm: Term)? {
        let index = Int(position.index.rawValue) - 1
        guard index >= 0, index < first.count else { return nil }
        if let known = first[index], known.term == position.term {
            return (known.content, known.chain, known.previousTerm)
        }
        guard !others.isEmpty, let known = others[position] else { return nil }
        return (known.content, known.chain, known.previousTerm)
    }

    private mutating func insert(_ known: RecordedEntry, at position: LogPosition) {
        let index = Int(position.index.rawValue) - 1
        while first.count <= index { first.append(nil) }
        if first[index] == nil { first[index] = known } else { others[position] = known }
    }
}
