package import Primitives

/// Identifies a log, so that backups of two copies of a disk can be told apart.
///
/// A copy continues in a new term, and one leader writes all entries of a term. So the chain needs only each
/// term's first entry, and its first command, whose request ID and time differ between copies.
package struct LogChain: FieldCodable, Equatable {
    fileprivate struct Link: FieldCodable, Equatable {
        var index: LogIndex = .zero
        var term: Term = .zero
        var isCommand: Bool = false
        /// Covers this link and all before it.
        var digest: UInt64 = 0

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&index)
            try f.hidden(&term)
            try f.hidden(&isCommand)
            try f.hidden(&digest)
        }
    }

    /// The number of links that are kept. Changing it would make replicas diverge.
    private static let maxLinks: Int = 32

    private var links: [Link] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&links) }

    /// True below format level 6.
    package var isEmpty: Bool { links.isEmpty }

    /// The term whose further entries add no link; zero if there is none.
    var closedTerm: Term { links.last.flatMap { $0.isCommand ? $0.term : nil } ?? .zero }

    /// Returns the digest of the log up to an entry that the chain has seen; nil if that is too old.
    package func digest(at index: LogIndex) -> UInt64? { links.last { $0.index <= index }?.digest }

    /// Whether a digest at an entry that the chain has seen is known to be that of another log.
    package func contradicts(_ digest: UInt64?, at index: LogIndex) -> Bool {
        guard let digest, let own = self.digest(at: index) else { return false }
        return digest != own
    }

    /// Passes the next entry to the chain. `command` is the payload, if the entry is a command.
    package mutating func append(index: LogIndex, term: Term, command: [UInt8]?) {
        if let last = links.last, last.term == term, last.isCommand || command == nil { return }
        var hash: WordHash = WordHash()
        for word in [links.last?.digest ?? 0, index.rawValue, term.rawValue] { hash.add(word) }
        unsafe command?.withUnsafeBytes { unsafe hash.add($0) }
        links.append(Link(index: index, term: term, isCommand: command != nil, digest: hash.value))
        if links.count > Self.maxLinks { links.removeFirst() }
    }
}

extension Keyspace {
    package var logChain: LogChain { coordination.value(RowKey(.logChain)) ?? LogChain() }

    @inline(never)
    mutating func extendLogChain(command: [UInt8]?) {
        guard rules.chainsBackups else { return }
        var chain: LogChain = logChain
        chain.append(index: appliedIndex, term: appliedTerm, command: command)
        coordination.set(RowKey(.logChain), chain)
        chainedTerm = chain.closedTerm
    }
}
