// Parsing of lease requests and of the lease parameters of key writes.

import HTTP
import Primitives
import Store

extension NativeAPI {
    /// Plans `POST /leases?ttl=30s`. With `hold`, the node renews the new lease while the connection stays
    /// open.
    func planGrantLease(_ asked: Asked) throws(Problem) -> Plan {
        enum OnExpire: String { case delete, release }
        let parameters = asked.parameters
        guard let timeToLive = try timeToLive(parameters) else {
            throw Problem(.badRequest, "a lease needs ttl, from 1s to 24h").with("parameter", .text("ttl"))
        }
        var terms = LeaseTerms(timeToLive: timeToLive)
        if let id = try parameters.text(.id) {
            guard Store.Limits.isLeaseID(id) else {
                throw parameters.bad(
                    .id, Array(id.utf8),
                    "must be 1 to \(Store.Limits.leaseIDBytes) bytes without control characters")
            }
            terms.id = id
        }
        terms.name = try short(.name, parameters, most: 255)
        terms.meta = try short(.meta, parameters, most: 4096)
        let end = try parameters.choice(.onExpire, of: OnExpire.self, words: "delete or release")
        terms.end = end == .release ? .release : .delete
        if let value = parameters[.lockDelay] {
            let most = settings.limits.maximumLockDelay
            guard let delay = parseSpan(value), delay <= most else {
                throw Problem(
                    .badDuration,
                    "lock_delay must be at most \(most.milliseconds / 1000)s, not '\(readable(value))'"
                ).with("parameter", .text("lock_delay"))
            }
            terms.lockDelay = delay.milliseconds
        }
        return .write(try hold(GrantLease(terms), asked))
    }

    /// `POST /leases/{id}/renew`.
    func planRenewLease(_ asked: Asked) throws(Problem) -> Plan {
        let id = try leaseID(asked)
        let timeToLive = try timeToLive(asked.parameters)
        return .write(try lease(RenewLease(id: id, timeToLive: timeToLive), asked))
    }

    /// Plans `GET /leases/{id}/hold`, which renews a lease while the connection stays open.
    func planHoldLease(_ asked: Asked) throws(Problem) -> Plan {
        .write(try held(try lease(RenewLease(id: try leaseID(asked), timeToLive: nil), asked), asked))
    }

    /// `DELETE /leases/{id}`.
    func planRevokeLease(_ asked: Asked) throws(Problem) -> Plan {
        .write(try lease(RevokeLease(id: try leaseID(asked)), asked))
    }

    /// `GET /leases`, `GET /leases/{id}`.
    func planLeases(_ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        var after: String?
        if let cursor = parameters[.cursor] {
            guard case .key(let last)? = CursorPosition(cursor, of: LeaseQuery.fingerprint)?.place else {
                throw parameters.bad(.cursor, cursor, "must be the 'next' value from a list of leases")
            }
            after = String(decoding: last, as: UTF8.self)
        }
        let query = LeaseQuery(
            id: asked.capture.isEmpty ? nil : try leaseID(asked), withKeys: try parameters.flag(.keys),
            limit: try limit(parameters) ?? settings.limits.pageCount, after: after,
            link: PageLink(asked.request))
        return .read(
            ReadPlan(
                target: .leases(query), freshness: try freshness(parameters), wait: nil,
                traits: asked.traits))
    }

    /// Returns the lease that `ttl`, `lease` or `keep_lease` selects for a put; nil if none of them is set.
    func leaseChoice(_ parameters: Parameters) throws(Problem) -> LeaseChoice? {
        try parameters.refuse(.lease, .keepLease, with: .ttl)
        try parameters.refuse(.keepLease, with: .lease)
        if let milliseconds = try timeToLive(parameters) { return .own(milliseconds: milliseconds) }
        if let id = try parameters.text(.lease) { return .existing(id) }
        return try parameters.flag(.keepLease) ? .kept : nil
    }

    /// Rejects a key that is too long to be attached to a lease.
    static func check(leased key: [UInt8]) throws(Problem) {
        let most = Store.Limits.leasedKeyBytes
        guard key.count <= most else {
            throw Problem(
                .badKey, "a key with a lease must be at most \(most) bytes; this one has \(key.count)")
        }
    }

    /// Returns `ttl` in milliseconds; nil if it is absent.
    func timeToLive(_ parameters: Parameters) throws(Problem) -> Int64? {
        guard let value = parameters[.ttl] else { return nil }
        let bounds = Instant.Span.seconds(1)...Instant.Span.seconds(86_400)
        guard let span = parseSpan(value), bounds.contains(span) else {
            throw Problem(.badDuration, "ttl must be from 1s to 24h, not '\(readable(value))'")
                .with("parameter", .text("ttl"))
        }
        return span.milliseconds
    }

    private func leaseID(_ asked: Asked) throws(Problem) -> String {
        let id = try asked.name("lease id")
        guard !id.isEmpty else { throw Problem(.badRequest, "the lease id is empty") }
        return id
    }

    private func short(_ name: Parameter, _ parameters: Parameters, most: Int) throws(Problem) -> String {
        guard let text = try parameters.text(name) else { return "" }
        guard text.utf8.count <= most else {
            throw parameters.bad(name, Array(text.utf8.prefix(40)), "must be at most \(most) bytes")
        }
        return text
    }

    private func lease(_ action: any LeaseAction, _ asked: Asked) throws(Problem) -> WritePlan {
        try write(.operation(.act(action)), .lease, asked)
    }

    private func hold(_ action: any LeaseAction, _ asked: Asked) throws(Problem) -> WritePlan {
        try heldIfAsked(try lease(action, asked), asked)
    }

    /// Applies the `hold` parameter to a write that grants something under a lease. With `hold`, the lease is
    /// renewed while the connection stays open.
    func heldIfAsked(_ plan: WritePlan, _ asked: Asked) throws(Problem) -> WritePlan {
        try asked.parameters.demand(.hold, for: .onDisconnect)
        return try asked.parameters.flag(.hold) ? held(plan, asked) : plan
    }

    /// Turns a write into a hold stream, whose first line is the write's response. HEAD requests get no
    /// stream.
    private func held(_ plan: WritePlan, _ asked: Asked) throws(Problem) -> WritePlan {
        try refuseOnceKey(asked)
        var plan = plan
        let wish = HoldPlan(endsAtOnce: try endsAtOnce(asked.parameters))
        if !plan.traits.flags.contains(.isHead) { plan.hold = wish }
        plan.traits.flags.subtract([.pretty, .minimal])
        return plan
    }

    private func endsAtOnce(_ parameters: Parameters) throws(Problem) -> Bool {
        enum OnDisconnect: String { case revoke, expire }
        return try parameters.choice(.onDisconnect, of: OnDisconnect.self, words: "revoke or expire")
            == .revoke
    }
}

/// A request to keep a write's lease alive while the client stays connected.
public struct HoldPlan: Sendable {
    /// Whether the lease is revoked on disconnect. Otherwise it expires after its TTL.
    public let endsAtOnce: Bool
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
