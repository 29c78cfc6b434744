import JSON

extension AsyncParley {
    /// A key with its value.
    public struct Entry: Sendable, Equatable {
        /// The key. If it is not UTF-8, `rawBytes` has its exact bytes.
        public let key: String
        /// The value.
        public let value: Value
        /// The revision of the key's last change.
        public let revision: UInt64
        /// The ID of the lease that the key is attached to.
        public let lease: String?

        init(_ fields: Fields, revision: UInt64? = nil) throws {
            key = String(rawBytes: try fields.bytes("key"))
            value = Value(bytes: try fields.bytes("value"))
            self.revision = try revision ?? fields.number("revision")
            lease = fields.json.text("lease")
        }
    }

    /// Reads a key; nil if it does not exist.
    public func get(_ key: String, consistency: Consistency = .linearizable) async throws -> Entry? {
        let request = ParleyRequest(
            "GET", try path(of: key), query: [("meta", nil), ("consistency", consistency.rawValue)])
        return try await read(request, absent: "key_not_found").map { try Entry($0) }
    }

    /// Reads a key and decodes its JSON value; nil if it does not exist.
    public func get<Decoded: Decodable>(_ key: String, as type: Decoded.Type) async throws -> Decoded? {
        try await get(key)?.value.decode(type)
    }

    /// Writes a key and returns the new revision. A failed condition is rejected with `precondition_failed`.
    /// The key is deleted after `ttl`, or with the lease whose ID is `lease`.
    @discardableResult
    public func put(
        _ key: String, _ value: Value, ifRevision: UInt64? = nil, ifAbsent: Bool = false,
        ttl: Duration? = nil, lease: String? = nil
    ) async throws -> UInt64 {
        var request = ParleyRequest("PUT", try path(of: key), body: value.bytes)
        request.add("if_rev", ifRevision?.description)
        if ifAbsent { request.query.append(("if_absent", nil)) }
        request.add("ttl", ttl?.parameter)
        request.add("lease", lease)
        return try await write(request).number("revision")
    }

    /// Deletes a key, and returns whether it existed.
    @discardableResult
    public func delete(_ key: String, ifRevision: UInt64? = nil) async throws -> Bool {
        var request = ParleyRequest("DELETE", try path(of: key))
        request.add("if_rev", ifRevision?.description)
        return try await write(request).count("deleted") > 0
    }

    /// Deletes the keys with a prefix, which must not be empty, and returns their number.
    @discardableResult
    public func delete(prefix: String) async throws -> Int {
        try await write(ParleyRequest("DELETE", "/kv", query: [("prefix", prefix)])).count("deleted")
    }

    /// Adds to a decimal integer, and returns the sum. A missing key counts as 0.
    @discardableResult
    public func increment(_ key: String, by amount: Int64 = 1) async throws -> Int64 {
        let fields = try await write(
            ParleyRequest("POST", try path(of: key), query: [("op", "incr"), ("by", "\(amount)")]))
        return try fields.require(Int64(fields.text("value")), "value")
    }

    /// Lists the keys with a prefix in order. All pages are read at one revision.
    public func list(prefix: String, pageSize: Int = 100) -> Results<Entry> {
        pages(ParleyRequest("GET", "/kv", query: [("prefix", prefix), ("limit", "\(pageSize)")])) {
            try Entry($0)
        }
    }

    private func path(of key: String) throws -> String {
        guard !key.isEmpty else { throw UsageError("a key must not be empty") }
        return ParleyRequest.keyPath(key.rawBytes)
    }
}
