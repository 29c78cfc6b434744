// Validation shared by many routes: names, keys and the body's content type.

import HTTP
import Store

extension HTTPAPI {
    /// Returns a path capture as a validated resource name.
    func resourceName(_ kind: String, _ request: RequestContext, isSecond: Bool = false) throws(Problem)
        -> String
    {
        let what = "\(kind) name"
        let name = try isSecond ? request.secondName(what) : request.name(what)
        guard Store.Limits.isValidName(name) else {
            throw Problem(.badRequest, "the \(kind) name must be 1 to \(Store.Limits.nameBytes) bytes")
        }
        guard kind != "user" || name.isComposed else {
            throw Problem(.badRequest, "a user name \(Access.userNameRule)")
        }
        return name
    }

    /// Returns `key` after validating its length.
    func checked(key: [UInt8]) throws(Problem) -> [UInt8] {
        guard !key.isEmpty else { throw Problem(.badKey, "the key is empty") }
        guard key.count <= settings.limits.keyBytes else {
            throw Problem(
                .badKey, "a key must be at most \(settings.limits.keyBytes) bytes; this one has \(key.count)")
        }
        return key
    }

    /// Rejects content types that cannot be UTF-8 JSON. A missing type and curl's default form type are
    /// accepted. That is safe because the origin check, not the content type, blocks cross-site requests.
    func expectJSON(_ request: HTTP.Request) throws(Problem) {
        guard let field = request.field("content-type") else { return }
        // Fast path for the most common value.
        if field.elementsEqual("application/json".utf8) { return }
        let type = String(decoding: field, as: UTF8.self).lowercased()
        let parts = type.split(separator: ";").map { $0.filter { $0 != " " && $0 != "\"" } }
        let charset = parts.dropFirst().first { $0.hasPrefix("charset=") }?.dropFirst(8)
        let isText = ["text/plain", "application/x-www-form-urlencoded", "application/json"].contains(
            parts.first)
        guard isText || parts.first?.hasSuffix("+json") ?? false, charset ?? "utf-8" == "utf-8" else {
            throw Problem(.unsupportedMediaType, "the body must be UTF-8 JSON; with curl use --json")
        }
    }
}
