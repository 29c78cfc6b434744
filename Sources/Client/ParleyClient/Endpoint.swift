import Primitives
import Text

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
        guard let parts = URLParts(url), ["http", "https"].contains(parts.scheme), parts.port != 0,
            url.utf8.allSatisfy({ (33...126).contains($0) && !"#?\"".utf8.contains($0) })
        else { return nil }
        self.url = url
    }

    private init(validURL: String) { url = validURL }

    /// Returns a node's endpoint for a namespace, without parsing the URL again.
    package func appending(_ namespace: NamespaceAddress) -> Endpoint {
        Endpoint(validURL: url + namespace.path).with(credentialsOf: self)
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
            let text: String = part.trimmingWhitespace()
            guard let endpoint = Endpoint(text) else { return .failure(InvalidEndpoint(text: text)) }
            if !endpoints.contains(endpoint) { endpoints.append(endpoint) }
        }
        return .success(endpoints)
    }

    /// The URL.
    public var description: String { url }
}

/// An error for text that is not a valid endpoint.
public struct InvalidEndpoint: Error, Sendable, CustomStringConvertible {
    /// The invalid text.
    public let text: String
    /// A one-line, human-readable description.
    public var description: String { "\(text.debugDescription) is not of the form http://host:port" }
}
