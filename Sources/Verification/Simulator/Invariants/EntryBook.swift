import Consensus
import Primitives

/// Every entry that was ever in any node's log, by position. By Log Matching (Raft thesis 3.5), a position
/// determines the entry's content and the log before it. This is checked whenever an entry is recorded.
struct EntryBook: Sendable {
    /// A recorded entry.
    struct Known: Sendable {
        var term: Term
        /// The term of the entry before it.
        var previousTerm: Term
        /// A checksum of the entry's content.
        var content: UInt64
        /// A checksum of the log up to and including the entry.
        var chain: UInt64
        var kind: Entry.Kind
        /// Cleared once it is no longer needed.
        var payload: [UInt8]
        /// The true time at which the entry was created.
        var made: Instant
    }

    /// The result of recording an entry.
    enum Noted {
        case mark(LogGhost.Mark)
        case conflict(String)
    }

    /// The first entry seen at each index, starting at index 1.
    private var first: [Known?] = []
    /// Entries from other terms at those indices.
    private var others: [LogPosition: Known] = [:]
    private var forgotten = 0

    /// The entry at a position.
    func find(_ position: LogPosition) -> Known? {
        let place = Int(position.index.rawValue) - 1
        guard place >= 0, place < first.count else { return nil }
        if let known = first[place], known.term == position.term { return known }
        return others.isEmpty ? nil : others[position]
    }

    /// Records that a node appended `entry` after `previous`.
    mutating func note(_ entry: Entry, after previous: LogGhost.Mark, at time: Instant) -> Noted {
        var content = ChainHash(UInt64(entry.kind.rawValue))
        content.add(entry.payload)
        let position = LogPosition(index: entry.index, term: entry.term)
        if let (known, chain, previousTerm) = look(position) {
            if known != content.value { return .conflict("\(position) has two different contents") }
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
            Known(
                term: entry.term, previousTerm: previous.term, content: content.value, chain: chain.value,
                kind: entry.kind, payload: entry.payload, made: time), at: position)
        return .mark(LogGhost.Mark(term: entry.term, chain: chain.value))
    }

    /// Looks up an entry recovered after a restart, whose predecessor has term `previous`. Returns nil if no
    /// such entry was ever created.
    func recall(_ position: LogPosition, after previous: Term) -> LogGhost.Mark? {
        guard let (_, chain, previousTerm) = look(position), previousTerm == previous else { return nil }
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

    private func look(_ position: LogPosition) -> (content: UInt64, chain: UInt64, previousTerm: Term)? {
        let place = Int(position.index.rawValue) - 1
        guard place >= 0, place < first.count else { return nil }
        if let known = first[place], known.term == position.term {
            return (known.content, known.chain, known.previousTerm)
        }
        guard !others.isEmpty, let known = others[position] else { return nil }
        return (known.content, known.chain, known.previousTerm)
    }

    private mutating func insert(_ known: Known, at position: LogPosition) {
        let place = Int(position.index.rawValue) - 1
        while first.count <= place { first.append(nil) }
        if first[place] == nil { first[place] = known } else { others[position] = known }
    }
}
