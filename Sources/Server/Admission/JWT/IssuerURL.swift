import Store
import Text

/// An address that a node may contact for an issuer.
package struct IssuerURL: Hashable, Sendable {
    package static let rule: String = "must be an https URL, or an http URL on loopback"
    private static let maxBytes: Int = 2_048

    /// The scheme, host and port.
    package let origin: String
    /// The path and query.
    package let target: String
    package let isLoopback: Bool

    /// Rejects what libcurl or a browser might read differently, such as user names and backslashes.
    package init?(_ text: String) {
        guard text.utf8.count <= Self.maxBytes,
            text.utf8.allSatisfy({ (33...126).contains($0) && !"\\#".utf8.contains($0) }),
            let url = URLParts(text),
            url.host.allSatisfy({ $0.isLetter || $0.isNumber || "-._:".contains($0) })
        else { return nil }
        origin = "\(url.scheme)://\(url.bracketedHost)" + (url.port.map { ":\($0)" } ?? "")
        target = String(text.dropFirst(origin.count))
        isLoopback = CheckTarget.isLoopback(url.host)
        guard text.hasPrefix(origin), target.isEmpty || target.hasPrefix("/"),
            url.isEncrypted || isLoopback && url.scheme == "http"
        else { return nil }
    }

    package var text: String { origin + target }

    /// The URL without a trailing slash.
    package var base: String { target.hasSuffix("/") ? String(text.dropLast()) : text }
}

/// Returns `spiffe://` and the trust domain's name, or nil if the text is no SPIFFE ID.
package func trustDomain(ofSPIFFEID text: String) -> String? {
    let scheme: String = "spiffe://"
    guard text.utf8.starts(with: scheme.utf8) else { return nil }
    let name: [UInt8] = Array(text.utf8.dropFirst(scheme.utf8.count).prefix { $0 != UInt8(ascii: "/") })
    let allowed: [UInt8] = Array("abcdefghijklmnopqrstuvwxyz0123456789.-_".utf8)
    guard !name.isEmpty, name.allSatisfy({ allowed.contains($0) }) else { return nil }
    return scheme + String(decoding: name, as: UTF8.self)
}
