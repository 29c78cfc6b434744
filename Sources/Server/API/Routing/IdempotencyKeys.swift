// Idempotency keys, by which retries of a request are recognised.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Returns the request's idempotency key (draft-ietf-httpapi-idempotency-key-header-07) with a hash of
    /// its method, path, query, fencing tokens and body; nil if it has no key. The hash excludes `timeout`,
    /// so a retry may change that parameter.
    func fingerprintedIdempotencyKey(_ request: RequestContext) throws(Problem) -> IdempotencyKey? {
        guard let key = try idempotencyKeyHeader(request) else { return nil }
        var hash = fnv1a(request.http.method.name.description.utf8)
        let query = request.http.query.split(separator: UInt8(ascii: "&"))
            .filter { !$0.starts(with: "timeout=".utf8) }.joined(separator: [UInt8(ascii: "&")])
        hash = Self.fingerprint(of: [request.http.path, Array(query), request.http.body], after: hash)
        for fence in request.http.fields(named: "parley-fence") { hash = fnv1a(fence, seed: hash) }
        return IdempotencyKey(key: key, fingerprint: hash)
    }

    /// Hashes the parts with their lengths, so that the boundaries between them affect the result.
    static func fingerprint(of parts: [[UInt8]], after seed: UInt64) -> UInt64 {
        parts.reduce(seed) { hash, part in fnv1a(part, seed: fnv1a("\(part.count)".utf8, seed: hash)) }
    }

    /// Returns the validated `Idempotency-Key` header, if any.
    func idempotencyKeyHeader(_ request: RequestContext) throws(Problem) -> String? {
        guard let key = request.http.field("idempotency-key") else { return nil }
        guard request.http.fields(named: "idempotency-key").count == 1, IdempotencyKey.isValid(key) else {
            throw Problem(
                .badRequest,
                "Idempotency-Key must appear once and be 1 to \(IdempotencyKey.maxBytes) visible ASCII "
                    + "characters"
            )
            .with("header", .text("Idempotency-Key"))
        }
        return String(decoding: key, as: UTF8.self)
    }

    /// Rejects an idempotency key on a request that keeps a lease alive (`hold`), because its streaming
    /// response cannot be replayed.
    func rejectIdempotencyKey(_ request: RequestContext) throws(Problem) {
        guard request.http.field("idempotency-key") != nil else { return }
        throw Problem(.badRequest, "a request that holds a lease open does not support Idempotency-Key")
            .with("header", .text("Idempotency-Key"))
    }
}
