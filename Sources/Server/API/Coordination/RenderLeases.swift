// Responses to lease requests.

public import HTTP
import JSON
public import Primitives
import Store

extension HTTPAPI {
    func render(
        _ outcome: LeaseOutcome, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        switch outcome {
        case .granted(let lease):
            var response = writeResponse(plan, status: 201, revision: context.revision, context: context) {
                json in
                write(lease, remaining: ("expires_in_ms", lease.settings.timeToLive), to: &json)
                json.field(context.validity)
            }
            var location: [UInt8] = Array("/leases/".utf8)
            PercentEncoding.encode(Array(lease.id.utf8), keepingSlashes: false, into: &location)
            response.addField("Location", location)
            return response
        case .renewed(let lease):
            return writeResponse(plan, revision: context.revision, context: context) { json in
                write(lease, remaining: ("remaining_ms", lease.settings.timeToLive), to: &json)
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

    /// Renders one lease or a page of leases.
    func render(
        _ query: LeaseQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard let id = query.id else {
            return renderList(query, keyspace: keyspace, traits: traits, context: context)
        }
        if let denial = keyspace.readerDenial(ofLease: id) {
            return problem(Self.problem(denial), traits: traits, context: context)
        }
        guard let stored = keyspace.lease(id) else {
            return problem(Self.problem(.leaseNotFound(id)), traits: traits, context: context)
        }
        let lease = keyspace.redacted(stored)
        let keys = query.withKeys ? keyspace.keys(ofLease: id, limit: Self.maxListedKeys + 1) : []
        let held = keyspace.fences(ofLease: id, limit: Self.maxListedLocks + 1)
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            write(lease, remaining: remaining(lease, context), to: &json)
            write(held, to: &json)
            if query.withKeys {
                json.name("keys")
                json.beginArray()
                for key in keys.prefix(Self.maxListedKeys) { write(key: key, to: &json) }
                json.endArray()
                if keys.count > Self.maxListedKeys { json.field("more", true) }
            }
            json.endObject()
        }
    }

    /// Writes a key as an array element: a string if it is valid UTF-8, otherwise an object.
    private func write(key: [UInt8], to json: inout JSONWriter) {
        if let text = String(validating: key, as: UTF8.self) { return json.string(text) }
        json.beginObject()
        json.bytesField("key", key)
        json.endObject()
    }

    /// Writes the locks that are held under a lease.
    private func write(_ held: [Fence], to json: inout JSONWriter) {
        json.name("locks")
        json.beginArray()
        for fence in held.prefix(Self.maxListedLocks) {
            json.beginObject()
            json.field("kind", "\(fence.lock.kind)")
            json.field("name", fence.lock.name)
            json.field("token", fence.token)
            json.endObject()
        }
        json.endArray()
        if held.count > Self.maxListedLocks { json.field("more_locks", true) }
    }

    /// The maximum number of a lease's locks in a response.
    private static let maxListedLocks = 1_000

    /// The maximum number of a lease's keys in a response.
    private static let maxListedKeys = 10_000

    private func renderList(
        _ query: LeaseQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let (leases, last) = keyspace.readableLeases(after: query.after, limit: query.limit)
        let next = last.map {
            CursorPosition(revision: .zero, anchor: .key(Array($0.utf8))).token(for: LeaseQuery.fingerprint)
        }
        var response = json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for lease in leases {
                json.beginObject()
                write(lease, remaining: remaining(lease, context), to: &json)
                json.endObject()
            }
            json.endArray()
            if let next { json.field("next", next) }
            json.field("revision", keyspace.revision.rawValue)
            json.endObject()
        }
        if let next { response.addField("Link", query.link.next(next)) }
        return response
    }

    private func remaining(_ lease: Lease, _ context: ResponseContext) -> (String, Int64)? {
        context.timeLeft?(lease.timer).map { ("remaining_ms", $0) }
    }

    private func write(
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

// MARK: - Lease keep-alive streams

extension HTTPAPI {
    /// Turns a write's response into the head of a stream that keeps a lease alive (`hold`). The response
    /// body becomes the first line.
    public func renderHold(_ response: HTTP.Response) -> HTTP.Response {
        var head = response
        head.setField("Content-Type", "application/x-ndjson")
        head.addField("X-Accel-Buffering", "no" as StaticString)
        return head
    }

    /// Renders the stream line that reports a renewal.
    public func holdLine(lease: String, renewedAt: WallTime, remaining: Int64) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("id", lease)
        json.field("renewed_at", renewedAt.rfc3339)
        json.field("remaining_ms", remaining)
        json.endObject()
        json.lineEnd()
        return json.take()
    }

    /// Renders the last line of a stream that ends because the node shuts down.
    public func shutdownLine() -> [UInt8] { Array("{\"bye\":\"shutting_down\"}\n".utf8) }

    /// Renders the last line of a stream that ends with an error.
    public func errorLine(_ code: ProblemCode, detail: String, context: ResponseContext) -> [UInt8] {
        let body = problem(code, detail: detail, context: context).body
        var line = Array("{\"error\":".utf8)
        line += body.last == UInt8(ascii: "\n") ? body.dropLast() : body[...]
        line += Array("}\n".utf8)
        return line
    }
}
