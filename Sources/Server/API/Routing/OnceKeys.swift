// Idempotency keys: by what a request is recognised if it comes again.

import HTTP
import Primitives
import Store

extension NativeAPI {
    /// The request's idempotency key (draft-ietf-httpapi-idempotency-key-header-07) with a fingerprint of
    /// method, path, query, fences and body; nil if it has none. For how long the client waits for the answer
    /// is no part of what it asks for, so a repeat may give it another `timeout`.
    func onceKey(_ asked: Asked) throws(Problem) -> OnceKey? {
        guard let key = try idempotencyKey(asked) else { return nil }
        var hash = fnv1a(asked.request.method.name.description.utf8)
        let query = asked.request.query.split(separator: UInt8(ascii: "&"))
            .filter { !$0.starts(with: "timeout=".utf8) }.joined(separator: [UInt8(ascii: "&")])
        hash = Self.fingerprint(of: [asked.request.path, Array(query), asked.request.body], after: hash)
        for fence in asked.request.fields(named: "parley-fence") { hash = fnv1a(fence, seed: hash) }
        return OnceKey(key: key, fingerprint: hash)
    }

    /// Hashes parts with their lengths, so that it matters where one ends.
    static func fingerprint(of parts: [[UInt8]], after seed: UInt64) -> UInt64 {
        parts.reduce(seed) { hash, part in fnv1a(part, seed: fnv1a("\(part.count)".utf8, seed: hash)) }
    }

    /// What stands in `Idempotency-Key`, nil if the request has none.
    func idempotencyKey(_ asked: Asked) throws(Problem) -> String? {
        guard let key = asked.request.field("idempotency-key") else { return nil }
        guard asked.request.fields(named: "idempotency-key").count == 1, OnceKey.isValid(key) else {
            throw Problem(
                .badRequest,
                "Idempotency-Key has 1 to \(OnceKey.mostBytes) visible characters, and comes once"
            )
            .with("header", .text("Idempotency-Key"))
        }
        return String(decoding: key, as: UTF8.self)
    }

    /// Refuses an idempotency key where what is asked for is held for as long as the client stays connected:
    /// a stream can't be given again.
    func refuseOnceKey(_ asked: Asked) throws(Problem) {
        guard asked.request.field("idempotency-key") != nil else { return }
        throw Problem(.badRequest, "a stream that holds something takes no Idempotency-Key")
            .with("header", .text("Idempotency-Key"))
    }
}
