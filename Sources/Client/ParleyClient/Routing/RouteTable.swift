import Primitives

/// The namespace that a URL addresses, and its shard if the URL names one.
package struct NamespaceAddress: Sendable {
    package let name: String
    package let shard: Int?
    /// The end of the URL, such as `/ns/carts.3`.
    package let path: String

    /// Returns nil for the default namespace, and unless all endpoints have the same.
    package init?(_ endpoints: [Endpoint]) {
        guard let text = endpoints.first?.namespace, endpoints.allSatisfy({ $0.namespace == text }) else {
            return nil
        }
        name = String(text.prefix { $0 != "." })
        shard = Int(text.dropFirst(name.count + 1))
        path = "/ns/" + text
    }
}

/// The replicas that relayed responses have named, and that the client may use. It does no I/O.
package struct RouteTable: Sendable {
    private struct Route {
        /// The header that named the replicas, so that its repetition is not parsed.
        let header: String
        let hasAllReplicas: Bool
        let nodes: [Endpoint]
    }

    private struct Routes {
        let layout: ShardLayout
        var byShard: [Int: Route] = [:]
    }

    private static let maxNamespaces: Int = 1024
    private static let maxReplicas: Int = 16
    /// The resources whose name, in the path's second segment, selects their shard.
    private static let namedRoots: Set<Substring> = [
        "locks", "elections", "semaphores", "barriers", "queues", "topics",
    ]
    /// The resources that can be routed only if there is no choice of shards.
    private static let unnamedRoots: Set<Substring> = ["txn", "leases"]

    private let configured: [Endpoint]
    private let mode: RoutingMode
    private let isAnonymous: Bool
    private var namespaces: [String: Routes] = [:]

    package init(_ endpoints: [Endpoint], mode: RoutingMode, hasCertificate: Bool) {
        configured = endpoints.map { $0.with(namespace: nil) }
        self.mode = mode
        isAnonymous = !hasCertificate && endpoints.allSatisfy { $0.tokenSource == nil && $0.token == nil }
    }

    /// Returns nil until a response has been relayed.
    package func layout(of namespace: NamespaceAddress) -> ShardLayout? { namespaces[namespace.name]?.layout }

    /// Returns a shard's nodes, without the namespace's path; nil until a response has named them.
    package func nodes(ofShard shard: Int, in namespace: NamespaceAddress) -> [Endpoint]? {
        namespaces[namespace.name]?.byShard[shard]?.nodes
    }

    /// Returns the nodes that can serve a request's path without a relay.
    func nodes(for path: String, in namespace: NamespaceAddress) -> [Endpoint] {
        guard let layout = layout(of: namespace) else { return [] }
        let root: Substring = path.dropFirst().prefix { $0 != "/" }
        let rest: Substring = path[root.endIndex...].dropFirst()
        let name: Substring =
            root == "kv" ? rest : Self.namedRoots.contains(root) ? rest.prefix { $0 != "/" } : ""
        let onlyShard: Int? = layout.count == 1 ? 0 : namespace.shard
        guard !name.isEmpty || onlyShard != nil && Self.unnamedRoots.contains(root) else { return [] }
        return nodes(ofShard: onlyShard ?? layout.shard(of: percentDecoded(name)), in: namespace) ?? []
    }

    /// Records the route in the headers of a response from `source`, and returns whether it is a new one.
    @discardableResult
    package mutating func learn(
        from source: Endpoint, in namespace: NamespaceAddress, header: (StaticString) -> String?
    ) -> Bool {
        guard let replicas = header("parley-replicas"),
            let layout = ShardLayout(header: header("parley-sharding")),
            let shard = layout.count == 1 ? 0 : replicas.split(separator: ".").last.flatMap({ Int($0) }),
            (0..<layout.count).contains(shard)
        else { return false }
        if self.layout(of: namespace) != layout {
            if namespaces.count >= Self.maxNamespaces { namespaces = [:] }
            namespaces[namespace.name] = Routes(layout: layout)
        }
        // Behind a proxy or a forwarded port, an advertised URL may even belong to another cluster.
        let isDirect: Bool = header("parley-relayed-by").map { $0 + namespace.path } == source.url
        let usesAll: Bool = mode == .advertised || isAnonymous && isDirect
        let known: Route? = namespaces[namespace.name]?.byShard[shard]
        guard known?.header != replicas || known?.hasAllReplicas != usesAll else { return false }
        let nodes: [Endpoint] = replicas.split(separator: ",").prefix(Self.maxReplicas).compactMap { url in
            // A shard's own URL would reject the names that an outdated count of shards assigns to it.
            guard let node = Endpoint(url.trimmingWhitespace())?.with(namespace: nil),
                node.url.hasPrefix("https:") || !source.url.hasPrefix("https:")
            else { return nil }
            return configured.first { $0.url == node.url }
                ?? (usesAll ? node.with(credentialsOf: source) : nil)
        }
        namespaces[namespace.name]?.byShard[shard] = Route(
            header: replicas, hasAllReplicas: usesAll, nodes: nodes)
        return true
    }
}

/// Reverses ``percentEncoded(_:)``.
private func percentDecoded(_ text: Substring) -> [UInt8] {
    var bytes: [UInt8] = []
    var rest: Substring.UTF8View = text.utf8
    while let byte = rest.popFirst() {
        if byte == UInt8(ascii: "%"), let escaped = UInt8(Substring(rest.prefix(2)), radix: 16) {
            bytes.append(escaped)
            rest = rest.dropFirst(2)
        } else {
            bytes.append(byte)
        }
    }
    return bytes
}
