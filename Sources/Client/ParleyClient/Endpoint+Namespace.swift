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
