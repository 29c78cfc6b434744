// Lease routes and their responses, and the lease parameters of other writes.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    /// The maximum number of a lease's locks in a response.
    private static let maxListedLocks = 1_000
    /// The maximum number of a lease's keys in a response.
    private static let maxListedKeys = 10_000

    static let leases: [RouteEntry] = [
        read("listLeases", "/leases", .read(.leases), [.limit, .cursor]) { api, request throws(Problem) in
            try api.page(of: fnv1a("leases".utf8), request, write: { write($0, $1, to: &$2) }) {
                let (leases, last) = $0.readableLeases(after: $1, limit: $2)
                return Page(items: leases, last: last)
            }.showingTimers()
        },
        write(
            "grantLease", .post, "/leases", .of(GrantLease.self, .some),
            [.ttl, .id, .name, .meta, .onExpire, .lockDelay, .hold, .onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.applyingHoldParameter(
                try api.change(GrantLease(try settings(api, request)), request), request)
        }
        .parameter(.ttl, .init(.leaseTTL, .required))
        .parameter(.id, .init(.text(bytes: 1...Store.Limits.leaseIDBytes)))
        .parameter(.meta, .init(.text(bytes: 0...4096)))
        .errors(.alreadyExists, .grantEnded),
        read("getLease", "/leases/{id}", .read(.leases, .some), [.keys]) { _, request throws(Problem) in
            query(try leaseID(request), listsKeys: try request.parameters.flag(.keys)).showingTimers()
        }
        .errors(.leaseNotFound),
        write("revokeLease", .delete, "/leases/{id}", .of(RevokeLease.self, .some), Parameter.routing) {
            api, request throws(Problem) in
            try api.change(RevokeLease(id: try leaseID(request)), request)
        }
        .errors(.leaseNotFound),
        write(
            "renewLease", .post, "/leases/{id}/renew", .of(RenewLease.self, .some), [.ttl] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.change(
                RenewLease(id: try leaseID(request), timeToLive: try api.timeToLive(request.parameters)),
                request)
        }
        .renewing()
        .parameter(.ttl, .init(.leaseTTL))
        .errors(.leaseNotFound, .grantEnded),
        write(
            "holdLease", .get, "/leases/{id}/hold", .of(RenewLease.self, .some),
            [.onDisconnect] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.holding(
                try api.change(RenewLease(id: try leaseID(request), timeToLive: nil), request), request)
        }
        .holdingOpen()
        .renewing()
        .errors(.leaseNotFound),
    ]
    .scope(.namespace)
    .plannedOnAnyThread()

    private static func leaseID(_ request: RequestContext) throws(Problem) -> String {
        let id = try request.name("lease id")
        guard !id.isEmpty else { throw Problem(.badRequest, "the lease id is empty") }
        return id
    }

    private static func settings(_ api: HTTPAPI, _ request: RequestContext) throws(Problem) -> LeaseSettings {
        enum OnExpire: String { case delete, release }
        let parameters = request.parameters
        guard let timeToLive = try api.timeToLive(parameters) else {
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
        terms.name = try parameters.text(.name, maximum: 255)
        terms.meta = try parameters.text(.meta, maximum: 4096)
        let end = try parameters.choice(.onExpire, of: OnExpire.self, expected: "delete or release")
        terms.end = end == .release ? .release : .delete
        if let value = parameters[.lockDelay] {
            let maximum = api.settings.limits.maximumLockDelay
            guard let delay = parseDuration(value), delay <= maximum else {
                throw Problem(
                    .badDuration,
                    "lock_delay must be at most \(maximum.milliseconds / 1000)s, not '\(readable(value))'"
                ).with("parameter", .text("lock_delay"))
            }
            terms.lockDelay = delay.milliseconds
        }
        return terms
    }

    private static func query(_ id: String, listsKeys: Bool) -> ReadQuery {
        .response { api, keyspace, traits, context in
            if let denial = keyspace.readerDenial(ofLease: id) {
                return api.problem(HTTPAPI.problem(denial), traits: traits, context: context)
            }
            guard let stored = keyspace.lease(id) else {
                return api.problem(HTTPAPI.problem(.leaseNotFound(id)), traits: traits, context: context)
            }
            let lease = keyspace.redacted(stored)
            let keys = listsKeys ? keyspace.keys(ofLease: id, limit: maxListedKeys + 1) : []
            let held = keyspace.fences(ofLease: id, limit: maxListedLocks + 1)
            return api.json(revision: keyspace.revision, traits: traits, context: context) { json in
                json.beginObject()
                write(lease, context, to: &json)
                write(held, to: &json)
                if listsKeys {
                    json.name("keys")
                    json.beginArray()
                    for key in keys.prefix(maxListedKeys) { write(key: key, to: &json) }
                    json.endArray()
                    if keys.count > maxListedKeys { json.field("more", true) }
                }
                json.endObject()
            }
        }
    }

    /// Writes a key as an array element: a string if it is valid UTF-8, otherwise an object.
    private static func write(key: [UInt8], to json: inout JSONWriter) {
        if let text = String(validating: key, as: UTF8.self) { return json.string(text) }
        json.beginObject()
        json.bytesField("key", key)
        json.endObject()
    }

    /// Writes the locks that are held under a lease.
    private static func write(_ held: [Fence], to json: inout JSONWriter) {
        json.name("locks")
        json.beginArray()
        for fence in held.prefix(maxListedLocks) {
            json.beginObject()
            json.field("kind", "\(fence.lock.kind)")
            json.field("name", fence.lock.name)
            json.field("token", fence.token)
            json.endObject()
        }
        json.endArray()
        if held.count > maxListedLocks { json.field("more_locks", true) }
    }

    private static func write(_ lease: Lease, _ context: ResponseContext, to json: inout JSONWriter) {
        write(lease, remaining: context.timeLeft?(lease.timer).map { ("remaining_ms", $0) }, to: &json)
    }

    fileprivate static func write(
        _ lease: Lease, remaining: (name: String, milliseconds: Int64)?, to json: inout JSONWriter
    ) {
        json.field("id", lease.id)
        json.field("ttl_ms", lease.settings.timeToLive)
        if let remaining { json.field(remaining.name, remaining.milliseconds) }
        json.field("granted_revision", lease.grantedRevision.rawValue)
        json.field("granted_at", lease.grantedAt.rfc3339)
        if !lease.settings.name.isEmpty { json.field("name", lease.settings.name) }
        if !lease.settings.meta.isEmpty { json.field("meta", lease.settings.meta) }
        if lease.settings.end == .release { json.field("on_expire", "release") }
        if lease.settings.lockDelay > 0 { json.field("lock_delay_ms", lease.settings.lockDelay) }
        if lease.isPrivate { json.field("private", true) }
    }
}

extension HTTPAPI {
    fileprivate func change(_ action: any LeaseAction, _ request: RequestContext) throws(Problem) -> WritePlan
    {
        try write(.operation(.act(action)), .lease, request)
    }

    func render(
        _ outcome: LeaseOutcome, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        switch outcome {
        case .granted(let lease):
            var response = writeResponse(plan, status: 201, revision: context.revision, context: context) {
                json in
                RouteEntry.write(lease, remaining: ("expires_in_ms", lease.settings.timeToLive), to: &json)
                json.field(context.validity)
            }
            addLocation("/leases/", lease.id, to: &response)
            return response
        case .renewed(let lease):
            return writeResponse(plan, revision: context.revision, context: context) { json in
                RouteEntry.write(lease, remaining: ("remaining_ms", lease.settings.timeToLive), to: &json)
                json.field(context.validity)
            }
        case .revoked(let keys, let holds, let revision):
            return writeResponse(plan, revision: revision, context: context) { json in
                json.field("deleted_keys", keys)
                json.field("released_holds", holds)
                json.field("revision", revision.rawValue)
            }
        }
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
}
