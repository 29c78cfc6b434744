// Opaque page tokens (Google's AIP-158). A token contains the revision at which all pages are read, the
// position to resume from, and a hash of the query. The hash keeps the token from being used with a different
// query.

import HTTP
import Primitives
import Store

/// Where the next page of a list begins.
struct CursorPosition: Sendable, Equatable {
    enum Anchor: Sendable, Equatable {
        /// After this key, in key order.
        case key([UInt8])
        /// After this many entries, for a listing that is not sorted by key.
        case offset(Int)
        /// After this revision, in a listing of one key's versions.
        case history(Revision)
        /// After this key, in a diff that starts at the given revision.
        case difference(from: Revision, after: [UInt8])
    }

    /// The revision at which all pages are read. It is 0 for an unbounded listing of one key's versions,
    /// which needs no fixed revision because new versions are only appended.
    let revision: Revision
    let anchor: Anchor

    /// Whether this kind of position is valid for the query's sort order.
    func isValid(_ query: RangeQuery) -> Bool {
        switch anchor {
        case .key: query.sort == .key
        case .offset: query.sort != .key
        case .history, .difference: false
        }
    }
}

extension CursorPosition {
    private static let version: UInt8 = 1

    /// Parses a page token. Returns nil if the token is invalid or was issued for a query with a different
    /// hash (`fingerprint`).
    init?(_ token: [UInt8], of fingerprint: UInt64) {
        guard let bytes = Base64.decode(token, .urlSafe) else { return nil }
        var reader = ByteReader(bytes)
        do {
            guard try reader.byte() == Self.version else { return nil }
            guard try reader.fixed(UInt64.self) == fingerprint else { return nil }
            revision = try reader.counter()
            switch try reader.byte() {
            case 0: anchor = .key(Array(try reader.sized()))
            case 1: anchor = .offset(try reader.count())
            case 2: anchor = .history(try reader.counter())
            case 3: anchor = .difference(from: try reader.counter(), after: Array(try reader.sized()))
            default: return nil
            }
            try reader.expectEnd()
        } catch { return nil }
    }

    /// Returns the page token for this position.
    func token(for fingerprint: UInt64) -> String {
        var writer = ByteWriter(capacity: 32)
        writer.byte(Self.version)
        writer.fixed(fingerprint)
        writer.counter(revision)
        switch anchor {
        case .key(let key):
            writer.byte(0)
            writer.sized(key)
        case .offset(let count):
            writer.byte(1)
            writer.varint(UInt64(count))
        case .history(let revision):
            writer.byte(2)
            writer.counter(revision)
        case .difference(let from, let key):
            writer.byte(3)
            writer.counter(from)
            writer.sized(key)
        }
        return Base64.text(writer.bytes, .urlSafe)
    }
}

extension RangeQuery {
    /// A hash of the listing's query. Page tokens include it, so that a token cannot be used with a different
    /// query.
    var fingerprint: UInt64 {
        var writer = ByteWriter()
        writer.sized(range.start)
        writer.bool(range.end != nil)
        writer.sized(range.end ?? [])
        writer.bool(delimiter != nil)
        writer.sized(delimiter ?? [])
        writer.string(sort.rawValue)
        writer.bool(descending)
        writer.varint(since?.rawValue ?? 0)
        if let layout { writer.varint(layout) }
        return fnv1a(writer.bytes)
    }
}

/// Builds the link to the next page from the request's path and query and a new cursor.
struct PageLink: Sendable, Hashable {
    private let path: [UInt8]
    private let query: [UInt8]

    /// The query parameters that are left out of the next page's link, because the new cursor replaces them.
    private static let replaced: [[UInt8]] = ["cursor=", "rev=", "at=", "from=", "to="].map { Array($0.utf8) }

    init(_ request: HTTP.Request) {
        path = request.path
        query = request.query
    }

    /// Returns the `Link` header value (RFC 8288) for the page at `cursor`.
    func next(_ cursor: String) -> String {
        let retained = query.split(separator: UInt8(ascii: "&")).filter { part in
            !Self.replaced.contains { part.starts(with: $0) }
        }
        var link = Array("<".utf8)
        link.reserveCapacity(path.count + query.count + cursor.utf8.count + 32)
        func append(_ part: ArraySlice<UInt8>, then separator: Unicode.Scalar) {
            link.append(atMost: 3 * part.count + 1) {
                for byte in part {
                    // Percent-encode angle brackets, because they delimit the URL in a `Link` header.
                    switch byte {
                    case UInt8(ascii: "<"): $0.text("%3C")
                    case UInt8(ascii: ">"): $0.text("%3E")
                    default: $0.byte(byte)
                    }
                }
                $0.byte(UInt8(ascii: separator))
            }
        }
        append(path[...], then: "?")
        for part in retained { append(part, then: "&") }
        link += "cursor=\(cursor)>; rel=\"next\"".utf8
        return String(decoding: link, as: UTF8.self)
    }
}
