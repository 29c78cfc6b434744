// Entity tags of keys (RFC 9110, sections 8.8.3 and 13.1): the tag of a key is its revision in quotes.

import HTTP
public import Primitives

/// The value of an `If-Match` or `If-None-Match` header.
public enum EntityTags: Sendable, Equatable {
    /// `*`, which matches any existing key.
    case any
    /// The revisions that the listed entity tags name. Tags that are not valid revisions are dropped.
    case revisions([Revision])

    /// Whether a key at `revision` matches. Nil means that the key is absent.
    func contains(_ revision: Revision?) -> Bool {
        guard let revision else { return false }
        switch self {
        case .any: return true
        case .revisions(let revisions): return revisions.contains(revision)
        }
    }

    /// Parses all lines of the header; nil if it is absent. Rejects anything but `*` or a list of tags.
    static func read(_ name: StaticString, of request: HTTP.Request) throws(Problem) -> EntityTags? {
        guard let first = request.field(name) else { return nil }
        let values = request.fields(named: name)
        let comparesWeakly = name.description == "if-none-match"
        if values.count == 1, first.count == 1, first.first == UInt8(ascii: "*") { return .any }
        var revisions: [Revision] = []
        for value in values {
            var rest = value
            repeat {
                guard let tag = tag(&rest) else {
                    throw Problem(
                        .badRequest,
                        "\(name) must be * or quoted revisions such as \"42\", not \(readable(value))")
                }
                // A proxy that compresses a response marks its ETag as weak (`W/`). Accept weak tags for
                // `If-None-Match`, but not for `If-Match` (RFC 9110, section 13.1).
                if let revision = tag.revision, !tag.isWeak || comparesWeakly { revisions.append(revision) }
            } while !rest.isEmpty
        }
        return .revisions(revisions)
    }

    /// Removes one tag and the following comma from the front of the list.
    private static func tag(_ rest: inout ArraySlice<UInt8>) -> (revision: Revision?, isWeak: Bool)? {
        let isWeak = rest.starts(with: [UInt8(ascii: "W"), UInt8(ascii: "/")])
        if isWeak { rest = rest.dropFirst(2) }
        guard rest.first == UInt8(ascii: "\"") else { return nil }
        rest = rest.dropFirst()
        guard let end = rest.firstIndex(of: UInt8(ascii: "\"")) else { return nil }
        let opaque = rest[..<end]
        guard opaque.allSatisfy({ $0 > 32 && $0 != 127 }) else { return nil }
        rest = rest[(end + 1)...].drop { $0 == 32 || $0 == 9 }
        if !rest.isEmpty {
            guard rest.first == UInt8(ascii: ",") else { return nil }
            rest = rest.dropFirst().drop { $0 == 32 || $0 == 9 }
            guard !rest.isEmpty else { return nil }
        }
        let isCanonical = opaque.first != UInt8(ascii: "0") || opaque.count == 1
        return (isCanonical ? decimal(opaque).map { Revision($0) } : nil, isWeak)
    }
}
