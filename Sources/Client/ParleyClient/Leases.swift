public import JSON
public import Primitives

/// The lease to attach a key to.
public enum KeyLease: Sendable, Equatable {
    /// The existing lease with this ID.
    case existing(String)
    /// A dedicated lease with this time to live.
    case own(Instant.Span)
    /// The key's current lease, if any.
    case kept

    var query: (name: String, value: String?) {
        switch self {
        case .existing(let id): ("lease", id)
        case .own(let span): ("ttl", "\(span.milliseconds)ms")
        case .kept: ("keep_lease", nil)
        }
    }
}

/// A node's description of a lease.
public struct LeaseReport: Sendable {
    /// The lease's ID.
    public var id: String
    /// How long the lease lasts without renewal.
    public var timeToLive: Instant.Span
    /// The remaining time, if the node knows it.
    public var remaining: Instant.Span?
    /// All fields that the node returned.
    public var json: JSONValue
    /// The raw response body; empty for a lease from a listing.
    public var body: [UInt8]
}

/// The options of a new lease.
public struct LeaseWish: Sendable {
    /// How long the lease lasts without renewal.
    public var timeToLive: Instant.Span
    /// The lease's ID; nil to have one generated.
    public var id: String?
    /// A descriptive name.
    public var name: String?
    /// Whether the lease's keys are detached instead of deleted when it ends.
    public var releasesKeys: Bool

    /// Creates lease options.
    public init(timeToLive: Instant.Span, id: String? = nil, name: String? = nil, releasesKeys: Bool = false)
    {
        self.timeToLive = timeToLive
        self.id = id
        self.name = name
        self.releasesKeys = releasesKeys
    }
}

extension ClusterClient {
    /// Grants a new lease.
    public mutating func grant(_ wish: LeaseWish) throws(ClientError) -> LeaseReport {
        var query: [(name: String, value: String?)] = [("ttl", "\(wish.timeToLive.milliseconds)ms")]
        if let id = wish.id { query.append(("id", id)) }
        if let name = wish.name { query.append(("name", name)) }
        if wish.releasesKeys { query.append(("on_expire", "release")) }
        return try Self.report(try succeed(Call("POST", "/leases", query: query)))
    }

    /// Renews a lease, optionally with a new time to live.
    public mutating func renew(
        lease id: String, timeToLive: Instant.Span? = nil
    ) throws(ClientError) -> LeaseReport {
        let query = timeToLive.map { [(name: "ttl", value: Optional("\($0.milliseconds)ms"))] } ?? []
        var call = Call("POST", Self.path(id) + "/renew", query: query)
        call.mayRepeat = true
        return try Self.report(try succeed(call))
    }

    /// Revokes a lease. Returns the number of keys deleted or released with it, and the raw response body.
    public mutating func revoke(lease id: String) throws(ClientError) -> (keys: UInt64, body: [UInt8]) {
        let answer = try succeed(Call("DELETE", Self.path(id)))
        return (try answer.json().need("deleted_keys", in: answer), answer.body)
    }

    /// Returns a lease with its keys.
    public mutating func lease(_ id: String) throws(ClientError) -> LeaseReport {
        try Self.report(try succeed(Call("GET", Self.path(id), query: [("keys", nil)])))
    }

    /// Returns one page of leases, and the cursor of the next page.
    public mutating func leases(
        limit: Int, cursor: String? = nil
    ) throws(ClientError) -> (leases: [LeaseReport], next: String?, body: [UInt8]) {
        var query: [(name: String, value: String?)] = [("limit", "\(limit)")]
        if let cursor { query.append(("cursor", cursor)) }
        let answer = try succeed(Call("GET", "/leases", query: query))
        let json = try answer.json()
        var leases: [LeaseReport] = []
        for item in json.items("items") ?? [] { leases.append(try Self.report(item, answer, body: [])) }
        return (leases, json.text("next"), answer.body)
    }

    private static func path(_ id: String) -> String {
        "/leases/" + percentEncoded(id.rawBytes)
    }

    private static func report(_ answer: Answer) throws(ClientError) -> LeaseReport {
        try report(try answer.json(), answer, body: answer.body)
    }

    private static func report(
        _ json: JSONValue, _ answer: Answer, body: [UInt8]
    ) throws(ClientError) -> LeaseReport {
        let left = json.number("remaining_ms") ?? json.number("expires_in_ms")
        return LeaseReport(
            id: json.text("id") ?? "",
            timeToLive: .milliseconds(Int(try json.need("ttl_ms", in: answer))),
            remaining: left.map { .milliseconds(Int($0)) }, json: json, body: body)
    }
}
