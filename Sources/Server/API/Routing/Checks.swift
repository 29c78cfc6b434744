// What many requests are held to: names, keys and the type of a body.

import HTTP
import Store

extension NativeAPI {
    /// A capture as the name of a thing.
    func thing(_ kind: String, _ asked: Asked, isSecond: Bool = false) throws(Problem) -> String {
        let what = "name of a \(kind)"
        let name = try isSecond ? asked.secondName(what) : asked.name(what)
        guard Store.Limits.isName(name) else {
            throw Problem(.badRequest, "the name of a \(kind) has 1 to \(Store.Limits.nameBytes) bytes")
        }
        return name
    }

    /// A key within its limits.
    func checked(key: [UInt8]) throws(Problem) -> [UInt8] {
        guard !key.isEmpty else { throw Problem(.badKey, "the key is empty") }
        guard key.count <= settings.limits.keyBytes else {
            throw Problem(
                .badKey, "a key has up to \(settings.limits.keyBytes) bytes, this one has \(key.count)")
        }
        return key
    }

    /// Refuses bodies that can't be JSON in UTF-8. A missing type and curl's default one are taken, because
    /// the origin check, not the type, keeps other sites' pages out.
    func expectJSON(_ request: HTTP.Request) throws(Problem) {
        guard let field = request.field("content-type") else { return }
        // As almost everybody says it.
        if field.elementsEqual("application/json".utf8) { return }
        let type = String(decoding: field, as: UTF8.self).lowercased()
        let parts = type.split(separator: ";").map { $0.filter { $0 != " " && $0 != "\"" } }
        let charset = parts.dropFirst().first { $0.hasPrefix("charset=") }?.dropFirst(8)
        let isText = ["text/plain", "application/x-www-form-urlencoded", "application/json"].contains(
            parts.first)
        guard isText || parts.first?.hasSuffix("+json") ?? false, charset ?? "utf-8" == "utf-8" else {
            throw Problem(.unsupportedMediaType, "the body has to be JSON in UTF-8: with curl use --json")
        }
    }
}
