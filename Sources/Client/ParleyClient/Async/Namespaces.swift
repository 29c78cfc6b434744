import JSON

extension AsyncParley {
    /// Returns a client of a namespace, or of one shard such as `carts.2`.
    public func namespace(_ name: String) throws -> AsyncParley {
        var client = self
        client.sender = sender.with(namespace: try Self.checkedNamespace(name))
        return client
    }

    /// Creates a namespace unless it exists, and returns its client. `depth` is the number of leading key
    /// segments that select the shard.
    @discardableResult
    public func createNamespace(_ name: String, replicas: Int? = nil, shards: Int? = nil, depth: Int? = nil)
        async throws -> AsyncParley
    {
        let client = try namespace(name)
        let request = ParleyRequest("PUT", ParleyRequest.path("/ns", name)) { json in
            if let replicas { json.field("replicas", replicas) }
            if let shards { json.field("shards", shards) }
            if let depth { json.field("depth", depth) }
        }
        try await sender.with(namespace: nil).send(request)
        return client
    }

    /// Deletes a namespace with all its data.
    public func deleteNamespace(_ name: String) async throws {
        try await sender.with(namespace: nil).send(
            ParleyRequest("DELETE", ParleyRequest.path("/ns", name), query: [("confirm", name)]))
    }

    /// Lists the names of the namespaces other than `default`.
    public func namespaces() -> Results<String> { pages(ParleyRequest("GET", "/ns")) { try $0.text("name") } }

    /// Rejects the names that would vanish from a URL, and so address another namespace.
    static func checkedNamespace(_ name: String) throws -> String {
        guard !["", ".", ".."].contains(name) else {
            throw UsageError("\"\(name)\" is not the name of a namespace")
        }
        return name
    }
}
