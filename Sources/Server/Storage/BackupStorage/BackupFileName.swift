// The names of scheduled backups and of their incremental files.
package import Primitives

/// A backup's file name: `TIME.TAG.INDEX-TERM.NODE.parley` (full) or `TIME.TAG.FIRST-LAST.NODE.changes`
/// (incremental; `.tail` if its entries are not known to be committed). From format level 6, a third number
/// follows the two: the digest of the log at the last entry.
///
/// TAG identifies the owner. Earlier releases wrote no tag and do not recognise tagged names, so they never
/// delete those files.
package struct BackupFileName: Equatable, Sendable {
    package enum Content: Equatable, Sendable {
        /// The full state after this log entry.
        case full(index: UInt64, term: UInt64)
        /// The log entries in this range.
        case changes(first: UInt64, last: UInt64)
        /// The end of a closed replica's log, which may or may not have been committed.
        case tail(first: UInt64, last: UInt64)
    }

    /// The timestamp in the name, rounded down to whole seconds.
    package let time: WallTime
    /// Identifies the file's owner (see ``BackupOwner/tag``); nil in file names written by earlier releases.
    package let tag: UInt64?
    package let content: Content
    package let node: String
    /// See `LogChain`.
    package let digest: UInt64?

    package init(time: WallTime, tag: UInt64?, _ content: Content, node: String, digest: UInt64? = nil) {
        self.digest = digest
        self.time = WallTime(milliseconds: time.milliseconds / 1_000 * 1_000)
        (self.tag, self.content, self.node) = (tag, content, node)
    }

    /// Returns nil for any name that Parley would not have written.
    package init?(_ name: String) {
        var parts = name.split(separator: ".", omittingEmptySubsequences: false)[...]
        guard let stamp = parts.popFirst().map({ Array($0.utf8) }), stamp.count == 17,
            let suffix = parts.popLast(), parts.count >= 2
        else { return nil }
        let clock = [stamp[..<13], stamp[13..<15], stamp[15...]].joined(separator: ":".utf8)
        let tag = parts.first.flatMap { UInt64($0, radix: 16) }
        if tag != nil { parts.removeFirst() }
        let fields: [Substring] = parts.removeFirst().split(separator: "-")
        let numbers = fields.prefix(2).compactMap { UInt64($0) }
        let digest: UInt64? = fields.dropFirst(2).first.flatMap { UInt64($0, radix: 16) }
        guard let time = parseTimestamp(Array(clock) + Array("Z".utf8)), numbers.count == 2, !parts.isEmpty
        else { return nil }
        let content: Content =
            switch suffix {
            case "parley": .full(index: numbers[0], term: numbers[1])
            case "tail": .tail(first: numbers[0], last: numbers[1])
            default: .changes(first: numbers[0], last: numbers[1])
            }
        self.init(time: time, tag: tag, content, node: parts.joined(separator: "."), digest: digest)
        guard text == name else { return nil }
    }

    package var text: String {
        let stamp: String = Self.stamp(of: time)
        let end: String = (digest.map { "-\(hexadecimal($0, digits: 16))" } ?? "") + ".\(node)"
        let start = tag.map { "\(stamp).\(hexadecimal($0, digits: 16))" } ?? stamp
        switch content {
        case .full(let index, let term): return "\(start).\(index)-\(term)\(end).parley"
        case .changes(let first, let last): return "\(start).\(first)-\(last)\(end).changes"
        case .tail(let first, let last): return "\(start).\(first)-\(last)\(end).tail"
        }
    }

    /// The start of the names of that second, by which they sort.
    package static func stamp(of time: WallTime) -> String {
        String(time.rfc3339.prefix { $0 != "." }.filter { $0 != ":" })
    }

    package var isFull: Bool { if case .full = content { true } else { false } }
    package var isCommitted: Bool { if case .tail = content { false } else { true } }

    /// The first log entry in the file.
    package var first: UInt64 {
        switch content {
        case .full: 0
        case .changes(let first, _), .tail(let first, _): first
        }
    }

    /// The last log entry in the file.
    package var last: UInt64 {
        switch content {
        case .full(let last, _), .changes(_, let last), .tail(_, let last): last
        }
    }
}

/// The path of a backup, split into its directory and its name.
package struct BackupLocation {
    package let directory: String
    /// Nil unless the file has the name of a scheduled backup.
    package let name: BackupFileName?

    package init(_ path: String) {
        let start: String.Index = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        directory = start == path.startIndex ? "." : String(path[..<start])
        name = BackupFileName(String(path[start...]))
    }
}
