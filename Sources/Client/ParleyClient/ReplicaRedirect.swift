extension ParleyResponse {
    static let noReplicaReason =
        "no replica of the namespace serves requests, or none advertises the same scheme"

    /// If the node has no replica of the requested namespace, the endpoints that have one, the best first.
    /// The node has not executed the request.
    var replicas: [Endpoint]? {
        guard status == 307, let text = header("parley-replicas"), let list = try? Endpoint.list(text).get()
        else { return nil }
        // Never let a redirect send credentials or data without the encryption that the caller chose.
        let isSecure = endpoint.url.hasPrefix("https:")
        return list.filter { !isSecure || $0.url.hasPrefix("https:") }.map {
            $0.with(credentialsOf: endpoint)
        }
    }
}

extension Endpoint {
    /// The namespace that the URL's path ends with; nil if it names none, or the default one.
    public var namespace: String? {
        namespaceRange.map { String(url[$0].dropFirst(4)) }.flatMap { $0 == "default" ? nil : $0 }
    }

    /// Returns the endpoint of a namespace on the same node; nil selects the default namespace.
    public func with(namespace: String?) -> Endpoint {
        let base = url[..<(namespaceRange?.lowerBound ?? url.endIndex)]
        let path = namespace.flatMap { $0 == "default" ? nil : "/ns/" + percentEncoded(Array($0.utf8)) } ?? ""
        return Endpoint(base + path)?.with(credentialsOf: self) ?? self
    }

    private var namespaceRange: Range<String.Index>? {
        // The first three parts are the scheme, an empty one, and the authority.
        let parts = url.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count >= 5, parts[parts.count - 2] == "ns" else { return nil }
        return url.index(before: parts[parts.count - 2].startIndex)..<url.endIndex
    }
}
