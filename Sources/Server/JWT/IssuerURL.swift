import Store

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
            let scheme = ["https://", "http://"].first(where: { text.hasPrefix($0) }),
            text.utf8.allSatisfy({ UInt8(ascii: "!")...UInt8(ascii: "~") ~= $0 && !"\\#".utf8.contains($0) })
        else { return nil }
        let authority: Substring = text.dropFirst(scheme.count).prefix { $0 != "/" }
        let isBracketed: Bool = authority.hasPrefix("[") && authority.contains("]")
        let host: Substring =
            isBracketed ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" }
        let port: Substring = authority.dropFirst(host.count + (isBracketed ? 2 : 0))
        guard !host.isEmpty, host.allSatisfy({ $0.isLetter || $0.isNumber || "-._:".contains($0) }),
            port.isEmpty || port.hasPrefix(":") && UInt16(port.dropFirst()) != nil
        else { return nil }
        origin = scheme + authority
        target = String(text[authority.endIndex...])
        isLoopback = CheckTarget.isLoopback(String(host))
        guard isLoopback || scheme == "https://" else { return nil }
    }

    package var text: String { origin + target }

    /// The URL without a trailing slash.
    package var base: String { target.hasSuffix("/") ? String(text.dropLast()) : text }
}
