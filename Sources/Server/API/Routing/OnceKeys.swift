// Idempotency keys, by which retries of a request are recognised.

import HTTP
import Primitives
import Store

extension NativeAPI {
    /// Returns the request's idempotency key (draft-ietf-httpapi-idempotency-key-header-07) with a
    /// fingerprint of its method, path, query, fences and body; nil if it has no key. `timeout` is not part
    /// of the fingerprint, so a retry may change it.
    func onceKey(_ asked: Asked) throws(Problem) -> OnceKey? {
        guard let key = try idempotencyKey(asked) else { return nil }
        var hash = fnv1a(asked.request.method.name.description.utf8)
        let query = asked.request.query.split(separator: UInt8(ascii: "&"))
            .filter { !$0.starts(with: "timeout=".utf8) }.joined(separator: [UInt8(ascii: "&")])
        hash = Self.fingerprint(of: [asked.request.path, Array(query), asked.request.body], after: hash)
        for fence in asked.request.fields(named: "parley-fence") { hash = fnv1a(fence, seed: hash) }
        return OnceKey(key: key, fingerprint: hash)
    }

    /// Hashes the parts with their lengths, so that the boundaries between them affect the result.
    static func fingerprint(of parts: [[UInt8]], after seed: UInt64) -> UInt64 {
        parts.reduce(seed) { hash, part in fnv1a(part, seed: fnv1a("\(part.count)".utf8, seed: hash)) }
    }

    /// Returns the validated `Idempotency-Key` header, if any.
    func idempotencyKey(_ asked: Asked) throws(Problem) -> String? {
        guard let key = asked.request.field("idempotency-key") else { return nil }
        guard asked.request.fields(named: "idempotency-key").count == 1, OnceKey.isValid(key) else {
            throw Problem(
                .badRequest,
                "Idempotency-Key must appear once and be 1 to \(OnceKey.mostBytes) visible characters"
            )
            .with("header", .text("Idempotency-Key"))
        }
        return String(decoding: key, as: UTF8.self)
    }

    /// Rejects an idempotency key on a hold stream, because a stream cannot be replayed.
    func refuseOnceKey(_ asked: Asked) throws(Problem) {
        guard asked.request.field("idempotency-key") != nil else { return }
        throw Problem(.badRequest, "a hold stream does not support Idempotency-Key")
            .with("header", .text("Idempotency-Key"))
    }
}
