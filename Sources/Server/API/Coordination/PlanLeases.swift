// Parsing of lease requests and of the lease parameters of key writes.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Parses `POST /leases?ttl=30s`. With the `hold` parameter, the node renews the new lease while the
    /// connection stays open.
    func planGrantLease(_ request: RequestContext) throws(Problem) -> Plan {
        enum OnExpire: String { case delete, release }
        let parameters = request.parameters
        guard let timeToLive = try timeToLive(parameters) else {
            throw Problem(.badRequest, "a lease needs ttl, from 1s to 24h").with("parameter", .text("ttl"))
        }
        var terms = LeaseSettings(timeToLive: timeToLive)
        if let id = try parameters.text(.id) {
            guard Store.Limits.isValidLeaseID(id) else {
                throw parameters.invalid(
                    .id, Array(id.utf8),
                    "must be 1 to \(Store.Limits.leaseIDBytes) bytes without control characters")
            }
            terms.id = id
        }
        terms.name = try boundedText(.name, parameters, maximum: 255)
        terms.meta = try boundedText(.meta, parameters, maximum: 4096)
        let end = try parameters.choice(.onExpire, of: OnExpire.self, expected: "delete or release")
        terms.end = end == .release ? .release : .delete
        if let value = parameters[.lockDelay] {
            let maximum = settings.limits.maximumLockDelay
            guard let delay = parseDuration(value), delay <= maximum else {
                throw Problem(
                    .badDuration,
                    "lock_delay must be at most \(maximum.milliseconds / 1000)s, not '\(readable(value))'"
                ).with("parameter", .text("lock_delay"))
            }
            terms.lockDelay = delay.milliseconds
        }
        return .write(try hold(GrantLease(terms), request))
    }

    /// Parses `POST /leases/{id}/renew`.
    func planRenewLease(_ request: RequestContext) throws(Problem) -> Plan {
        let id = try leaseID(request)
        let timeToLive = try timeToLive(request.parameters)
        return .write(try lease(RenewLease(id: id, timeToLive: timeToLive), request))
    }

    /// Parses `GET /leases/{id}/hold`, which renews a lease while the connection stays open.
    func planHoldLease(_ request: RequestContext) throws(Problem) -> Plan {
        .write(
            try holding(try lease(RenewLease(id: try leaseID(request), timeToLive: nil), request), request))
    }

    /// Parses `DELETE /leases/{id}`, which revokes a lease.
    func planRevokeLease(_ request: RequestContext) throws(Problem) -> Plan {
        .write(try lease(RevokeLease(id: try leaseID(request)), request))
    }

    /// Parses `GET /leases` and `GET /leases/{id}`.
    func planLeases(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        var after: String?
        if let cursor = parameters[.cursor] {
            guard case .key(let last)? = CursorPosition(cursor, of: LeaseQuery.fingerprint)?.anchor else {
                throw parameters.invalid(.cursor, cursor, "must be the 'next' value from a list of leases")
            }
            after = String(decoding: last, as: UTF8.self)
        }
        let query = LeaseQuery(
            id: request.capture.isEmpty ? nil : try leaseID(request), withKeys: try parameters.flag(.keys),
            limit: try limit(parameters) ?? settings.limits.pageCount, after: after,
            link: PageLink(request.http))
        return .read(
            ReadPlan(
                target: .leases(query), freshness: try freshness(parameters), wait: nil,
                traits: request.traits))
    }

    /// Returns the lease that `ttl`, `lease` or `keep_lease` selects for a put; nil if none of them is set.
    func leaseChoice(_ parameters: Parameters) throws(Problem) -> LeaseChoice? {
        try parameters.reject(.lease, .keepLease, with: .ttl)
        try parameters.reject(.keepLease, with: .lease)
        if let milliseconds = try timeToLive(parameters) { return .dedicated(milliseconds: milliseconds) }
        if let id = try parameters.text(.lease) { return .existing(id) }
        return try parameters.flag(.keepLease) ? .current : nil
    }

    /// Rejects a key that is too long to be attached to a lease.
    static func check(leased key: [UInt8]) throws(Problem) {
        let maximum = Store.Limits.leasedKeyBytes
        guard key.count <= maximum else {
            throw Problem(
                .badKey, "a key with a lease must be at most \(maximum) bytes; this one has \(key.count)")
        }
    }

    /// Returns `ttl` in milliseconds; nil if it is absent.
    func timeToLive(_ parameters: Parameters) throws(Problem) -> Int64? {
        guard let value = parameters[.ttl] else { return nil }
        let bounds = Instant.TimeAmount.seconds(1)...Instant.TimeAmount.seconds(86_400)
        guard let duration = parseDuration(value), bounds.contains(duration) else {
            throw Problem(.badDuration, "ttl must be from 1s to 24h, not '\(readable(value))'")
                .with("parameter", .text("ttl"))
        }
        return duration.milliseconds
    }

    private func leaseID(_ request: RequestContext) throws(Problem) -> String {
        let id = try request.name("lease id")
        guard !id.isEmpty else { throw Problem(.badRequest, "the lease id is empty") }
        return id
    }

    private func boundedText(_ name: Parameter, _ parameters: Parameters, maximum: Int) throws(Problem)
        -> String
    {
        guard let text = try parameters.text(name) else { return "" }
        guard text.utf8.count <= maximum else {
            throw parameters.invalid(name, Array(text.utf8.prefix(40)), "must be at most \(maximum) bytes")
        }
        return text
    }

    private func lease(_ action: any LeaseAction, _ request: RequestContext) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .lease, request)
    }

    private func hold(_ action: any LeaseAction, _ request: RequestContext) throws(Problem) -> WritePlan {
        try applyingHoldParameter(try lease(action, request), request)
    }

    /// Handles the `hold` query parameter of a write that grants a lease, lock or similar resource. With
    /// `hold`, the node keeps renewing the lease while the connection stays open.
    func applyingHoldParameter(_ plan: WritePlan, _ request: RequestContext) throws(Problem) -> WritePlan {
        try request.parameters.require(.hold, for: .onDisconnect)
        return try request.parameters.flag(.hold) ? holding(plan, request) : plan
    }

    /// Turns a write into a streaming response that keeps the lease alive while the client is connected. The
    /// first line is the write's response. HEAD requests get no stream.
    private func holding(_ plan: WritePlan, _ request: RequestContext) throws(Problem) -> WritePlan {
        try rejectIdempotencyKey(request)
        var plan = plan
        let hold = HoldPlan(revokesOnDisconnect: try revokesOnDisconnect(request.parameters))
        if !plan.traits.flags.contains(.isHead) { plan.hold = hold }
        plan.traits.flags.subtract([.pretty, .minimal])
        return plan
    }

    private func revokesOnDisconnect(_ parameters: Parameters) throws(Problem) -> Bool {
        enum OnDisconnect: String { case revoke, expire }
        return try parameters.choice(.onDisconnect, of: OnDisconnect.self, expected: "revoke or expire")
            == .revoke
    }
}

/// A request to keep a write's lease alive while the client stays connected.
public struct HoldPlan: Sendable {
    /// Whether the lease is revoked on disconnect. Otherwise it expires after its TTL.
    public let revokesOnDisconnect: Bool
}

/// A query for one lease or a page of leases.
public struct LeaseQuery: Sendable {
    static let fingerprint = fnv1a("leases".utf8)

    /// The lease's ID; nil lists all leases.
    let id: String?
    let withKeys: Bool
    let limit: Int
    /// Lists only leases after this ID.
    let after: String?
    let link: PageLink
}
