/// A node's base URL, without a trailing slash, and the credentials to use there.
public struct Endpoint: Sendable, Hashable, CustomStringConvertible {
    /// The base URL, such as `http://127.0.0.1:7071`.
    public let url: String
    /// Supplies the token for each request, if the token can change.
    public private(set) var tokenSource: TokenSource?
    private var fixedToken: String?

    /// The token that authenticates the client at this endpoint; nil for none.
    public var token: String? {
        get { tokenSource?.token ?? fixedToken }
        set { (fixedToken, tokenSource) = (newValue, nil) }
    }

    /// Parses `http://host:port`, `https://host:port` or `host:port`; a path is kept, as in
    /// `http://proxy/parley`. Returns nil if the host is missing or the text is not a valid base URL.
    public init?(_ text: some StringProtocol) {
        var url = String(text)
        if !url.contains("://") { url = "http://" + url }
        while url.hasSuffix("/") { url.removeLast() }
        let schemes = ["http://", "https://"]
        guard let scheme = schemes.first(where: url.hasPrefix) else { return nil }
        let rest = url.dropFirst(scheme.count)
        let authority = rest.prefix { $0 != "/" }
        guard Endpoint.isAuthority(authority) else { return nil }
        guard rest.utf8.allSatisfy({ $0 > 32 && $0 < 127 && $0 != 35 && $0 != 63 && $0 != 34 }) else {
            return nil
        }
        self.url = url
    }

    /// Returns a copy with this token.
    public func with(token: String?) -> Endpoint {
        var copy = self
        copy.token = token
        return copy
    }

    /// Returns a copy that gets its token from `tokenSource`.
    public func with(tokenSource: TokenSource) -> Endpoint {
        var copy = self
        (copy.fixedToken, copy.tokenSource) = (nil, tokenSource)
        return copy
    }

    /// Returns a copy with the token or token source of another endpoint.
    public func with(credentialsOf other: Endpoint) -> Endpoint {
        var copy = self
        (copy.fixedToken, copy.tokenSource) = (other.fixedToken, other.tokenSource)
        return copy
    }

    /// Compares the URL and the credentials.
    public static func == (left: Endpoint, right: Endpoint) -> Bool {
        left.url == right.url && left.fixedToken == right.fixedToken && left.tokenSource === right.tokenSource
    }

    /// Hashes the URL.
    public func hash(into hasher: inout Hasher) { hasher.combine(url) }

    package var identity: IdentityLogin? { tokenSource?.identity }

    /// The `Authorization` header, if there is a token.
    package var credentials: [(name: String, value: String)] {
        token.map { [("Authorization", "Bearer \($0)")] } ?? []
    }

    /// Parses a comma-separated list of endpoints. The error names the first invalid one.
    public static func list(_ text: String) -> Result<[Endpoint], InvalidEndpoint> {
        var endpoints: [Endpoint] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let trimmed = part.drop { $0 == " " }.reversed().drop { $0 == " " }.reversed()
            let text = String(trimmed)
            guard let endpoint = Endpoint(text) else { return .failure(InvalidEndpoint(text: text)) }
            if !endpoints.contains(endpoint) { endpoints.append(endpoint) }
        }
        return .success(endpoints)
    }

    /// The URL.
    public var description: String { url }

    private static func isAuthority(_ text: Substring) -> Bool {
        var host = text
        if let colon = text.lastIndex(of: ":"), !text.hasSuffix("]") {
            let digits = text[text.index(after: colon)...]
            guard digits.utf8.allSatisfy({ (48...57).contains($0) }), let port = UInt16(digits), port > 0
            else { return false }
            host = text[..<colon]
        }
        if host.hasPrefix("["), host.hasSuffix("]") { return host.count > 2 }
        return !host.isEmpty && !host.contains(":") && !host.contains("@")
    }
}

/// An error for text that is not a valid endpoint.
public struct InvalidEndpoint: Error, Sendable, CustomStringConvertible {
    /// The invalid text.
    public let text: String
    /// A one-line, human-readable description.
    public var description: String { "\"\(text)\" is not of the form http://host:port" }
}
