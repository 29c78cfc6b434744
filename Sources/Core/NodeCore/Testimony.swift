public import Consensus
import Primitives
import WAL

/// A member's reply to the query of a node that has just started.
public struct Testimony: Sendable, Equatable {
    /// The member's voter state, or `none` if it doesn't know whether a cluster exists.
    public var standing: Founding.Answer
    /// The last entry that it knows to be committed.
    public var committed: LogPosition
    /// The last known state of the querying node, if any.
    public var recollection: Recollection?

    /// Creates a reply.
    public init(
        standing: Founding.Answer, committed: LogPosition = .origin, recollection: Recollection? = nil
    ) {
        self.standing = standing
        self.committed = committed
        self.recollection = recollection
    }

    /// The implied reply of a release that does not support the query.
    public static var unaware: Testimony { Testimony(standing: .unaware) }
}

extension Testimony {
    /// Encodes a line with the committed position, an optional line with the last known state, and then the
    /// voter state, if known, in its file format.
    public func encode() -> [UInt8] {
        var text = "committed \(committed.index) \(committed.term)\n"
        if let known = recollection {
            text += "remembers \(known.term) \(known.held) \(known.hasVoted ? 1 : 0)\n"
        }
        guard case .standing(let standing) = standing else { return Array(text.utf8) }
        return Array(text.utf8) + standing.encode()
    }

    /// Decodes the output of ``encode()``. Returns nil for anything else.
    public init?(decoding bytes: [UInt8]) {
        self.init(standing: .none)
        var rest = bytes[...]
        guard let committed = Self.numbers(after: "committed", in: &rest), committed.count == 2 else {
            return nil
        }
        self.committed = LogPosition(index: LogIndex(committed[0]), term: Term(committed[1]))
        if let known = Self.numbers(after: "remembers", in: &rest) {
            guard known.count == 3 else { return nil }
            recollection = Recollection(
                term: Term(known[0]), held: LogIndex(known[1]), hasVoted: known[2] == 1)
        }
        if !rest.isEmpty {
            guard let standing = Standing(decoding: Array(rest)) else { return nil }
            self.standing = .standing(standing)
        }
        guard encode() == bytes else { return nil }
    }

    /// Removes the first line if it begins with `title`, and returns its numbers.
    private static func numbers(after title: String, in bytes: inout ArraySlice<UInt8>) -> [UInt64]? {
        guard bytes.starts(with: title.utf8), let end = bytes.firstIndex(of: 10) else { return nil }
        defer { bytes = bytes[(end + 1)...] }
        return String(decoding: bytes[..<end], as: UTF8.self).split(separator: " ").compactMap { UInt64($0) }
    }
}
