public import JSON
public import Primitives

/// The lease to attach a key to.
public enum KeyLease: Sendable, Equatable {
    /// The existing lease with this ID.
    case existing(String)
    /// A dedicated lease with this time to live.
    case own(Instant.TimeAmount)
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
public struct LeaseInfo: Sendable {
    /// The lease's ID.
    public var id: String
    /// How long the lease lasts without renewal.
    public var timeToLive: Instant.TimeAmount
    /// The remaining time, if the node knows it.
    public var remaining: Instant.TimeAmount?
    /// All fields that the node returned.
    public var json: JSONValue
    /// The raw response body; empty for a lease from a listing.
    public var body: [UInt8]
}

/// The options of a new lease.
public struct LeaseOptions: Sendable {
    /// How long the lease lasts without renewal.
    public var timeToLive: Instant.TimeAmount
    /// The lease's ID; nil to have one generated.
    public var id: String?
    /// A descriptive name.
    public var name: String?
    /// Whether the lease's keys are detached instead of deleted when it ends.
    public var releasesKeys: Bool

    /// Creates lease options.
    public init(
        timeToLive: Instant.TimeAmount, id: String? = nil, name: String? = nil, releasesKeys: Bool = false
    ) {
        self.timeToLive = timeToLive
        self.id = id
        self.name = name
        self.releasesKeys = releasesKeys
    }
}

extension ClusterClient {
    /// Grants a new lease.
    public mutating func grant(_ options: LeaseOptions) throws(ClientError) -> LeaseInfo {
        var query: [(name: String, value: String?)] = [("ttl", "\(options.timeToLive.milliseconds)ms")]
        if let id = options.id { query.append(("id", id)) }
        if let name = options.name { query.append(("name", name)) }
        if options.releasesKeys { query.append(("on_expire", "release")) }
        return try Self.leaseInfo(try sendChecked(ParleyRequest("POST", "/leases", query: query)))
    }

    /// Renews a lease, optionally with a new time to live.
    public mutating func renew(
        lease id: String, timeToLive: Instant.TimeAmount? = nil
    ) throws(ClientError) -> LeaseInfo {
        let query = timeToLive.map { [(name: "ttl", value: Optional("\($0.milliseconds)ms"))] } ?? []
        var request = ParleyRequest("POST", Self.path(id) + "/renew", query: query)
        request.isIdempotent = true
        return try Self.leaseInfo(try sendChecked(request))
    }

    /// Revokes a lease. Returns the number of keys that were deleted or detached from the lease, and the raw
    /// response body.
    public mutating func revoke(lease id: String) throws(ClientError) -> (keys: UInt64, body: [UInt8]) {
        let response = try sendChecked(ParleyRequest("DELETE", Self.path(id)))
        return (try response.json().requiredNumber("deleted_keys", in: response), response.body)
    }

    /// Returns a lease with its keys.
    public mutating func lease(_ id: String) throws(ClientError) -> LeaseInfo {
        try Self.leaseInfo(try sendChecked(ParleyRequest("GET", Self.path(id), query: [("keys", nil)])))
    }

    /// Returns one page of leases, and the cursor of the next page.
    public mutating func leases(
        limit: Int, cursor: String? = nil
    ) throws(ClientError) -> (leases: [LeaseInfo], next: String?, body: [UInt8]) {
        var query: [(name: String, value: String?)] = [("limit", "\(limit)")]
        if let cursor { query.append(("cursor", cursor)) }
        let response = try sendChecked(ParleyRequest("GET", "/leases", query: query))
        let json = try response.json()
        var leases: [LeaseInfo] = []
        for item in json.items("items") ?? [] { leases.append(try Self.leaseInfo(item, response, body: [])) }
        return (leases, json.text("next"), response.body)
    }

    private static func path(_ id: String) -> String {
        ParleyRequest.path("/leases", id)
    }

    private static func leaseInfo(_ response: ParleyResponse) throws(ClientError) -> LeaseInfo {
        try leaseInfo(try response.json(), response, body: response.body)
    }

    private static func leaseInfo(
        _ json: JSONValue, _ response: ParleyResponse, body: [UInt8]
    ) throws(ClientError) -> LeaseInfo {
        let remaining = json.number("remaining_ms") ?? json.number("expires_in_ms")
        return LeaseInfo(
            id: json.text("id") ?? "",
            timeToLive: .milliseconds(Int(try json.requiredNumber("ttl_ms", in: response))),
            remaining: remaining.map { .milliseconds(Int($0)) }, json: json, body: body)
    }
}
