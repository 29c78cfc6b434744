import FoundationEssentials

/// The parts of an absolute URL. Only `host` is percent-decoded.
package struct URLParts: Sendable {
    package let scheme: String
    /// The name or address; an IPv6 address has no brackets.
    package let host: String
    package let port: UInt16?
    /// The host and port, as in a `Host` header.
    package let authority: String
    package let path: String
    package let query: String?

    /// Returns nil if the scheme or host is missing, the port is invalid, or the URL names a user.
    package init?(_ text: String) {
        guard let url = URLComponents(string: text), let scheme = url.scheme, url.user == nil,
            let encodedHost = url.percentEncodedHost, let name = url.host
        else { return nil }
        self.scheme = scheme
        host = name.hasPrefix("[") ? String(name.dropFirst().dropLast()) : name
        port = url.port.flatMap { UInt16(exactly: $0) }
        // An empty port, as from an unset variable, must not select the default one.
        let hasColon: Bool = url.rangeOfHost.flatMap { url.string?[$0.upperBound...].first } == ":"
        guard !host.isEmpty, port != nil || !hasColon else { return nil }
        authority = encodedHost + (port.map { ":\($0)" } ?? "")
        path = url.percentEncodedPath
        query = url.percentEncodedQuery
    }

    package var isEncrypted: Bool { scheme == "https" }
    package var defaultPort: UInt16 { isEncrypted ? 443 : 80 }

    /// The host without the port, with the brackets of an IPv6 address.
    package var bracketedHost: String { host.contains(":") ? "[\(host)]" : host }

    /// The socket address, as `host:port`.
    package var address: String { "\(bracketedHost):\(port ?? defaultPort)" }
}
