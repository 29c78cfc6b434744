// Adds the right call to the error for a request that follows the habits of another API.

import HTTP
import JSON
import Primitives
import Store

/// A rejected request, decoded so that ``GuessRule``s can rewrite it.
struct GuessedCall {
    /// The value is nil for a bare name.
    typealias Item = (name: String, value: [UInt8]?)

    /// Bounds the work for requests that are not yet authenticated.
    private static let maxBytes: Int = 4 << 10
    private static let maxParts: Int = 64

    var method: HTTP.Method
    var segments: [[UInt8]] = []
    var parameters: [Item] = []
    /// The texts and numbers of a JSON body, by their names in lower case.
    private(set) var fields: [String: [UInt8]] = [:]

    init?(_ request: HTTP.Request) {
        guard request.path.count + request.query.count <= Self.maxBytes,
            let query = try? Query(parsing: request.query)
        else { return nil }
        method = request.method
        for part in request.path.dropFirst().split(
            separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        {
            guard let segment = PercentEncoding.decode(part) else { return nil }
            segments.append(segment)
        }
        if request.hasPathPrefix("/api/v1/") { segments.removeFirst(2) }
        parameters = query.parameters.map { ($0.name, $0.hasValue ? $0.value : nil) }
        guard segments.count + parameters.count <= Self.maxParts else { return nil }
        if request.body.count <= Self.maxBytes { readFields(of: request) }
    }

    private mutating func readFields(of request: HTTP.Request) {
        for member in (try? JSONValue(parsing: request.body))?.members ?? [] {
            let text: String? = member.value.string ?? member.value.integer.map { "\($0)" }
            fields[member.name.lowercased()] = text.map { Array($0.utf8) }
        }
        guard request.hasPathPrefix("/v3/") else { return }
        for name in ["key", "name", "range_end"] { fields[name] = fields[name].flatMap { Base64.decode($0) } }
        if let end = fields["range_end"] { parameters.append(("range_end", end)) }
    }

    var path: String { segments.map { "/" + Self.encode($0, keepingSlashes: false) }.joined() }

    var target: String {
        let items: [String] = parameters.map { name, value in
            Self.encode(Array(name.utf8), keepingSlashes: false)
                + (value.map { "=" + Self.encode($0, keepingSlashes: true) } ?? "")
        }
        return items.isEmpty ? path : path + "?" + items.joined(separator: "&")
    }

    /// The result means nothing special to a URL parser, a shell or a terminal.
    static func encode(_ bytes: [UInt8], keepingSlashes: Bool) -> String {
        var encoded: [UInt8] = []
        for byte in bytes {
            if ":,@".utf8.contains(byte) {
                encoded.append(byte)
            } else {
                PercentEncoding.encode([byte], keepingSlashes: keepingSlashes, into: &encoded)
            }
        }
        return String(decoding: encoded, as: UTF8.self)
    }
}

extension HTTPAPI {
    /// Returns the problem of a request that could not be planned, with the call that was probably meant.
    func suggestingCall(_ problem: Problem, for request: HTTP.Request) -> Problem {
        guard [400, 404, 405, 422].contains(problem.code.status), let original = GuessedCall(request) else {
            return problem
        }
        var call: GuessedCall = original
        var notes: [String] = []
        for rule in GuessRule.all {
            guard let rewritten = rule.rewrite(call), rule.overridesRoutes || !isRouted(call) else {
                continue
            }
            call = rewritten
            if let note = rule.note { notes.append(note) }
        }
        // An operation such as `/acquire` or `/ack` has only this method.
        if !isRouted(call), !isRouted(call, as: .get) { call.method = .post }
        guard isRouted(call), call.method != original.method || call.target != original.target else {
            return problem
        }
        return suggesting(call.method, call.target, notes: notes, in: problem)
    }

    /// A key such as `app/` or `app/*` was probably meant as a prefix.
    func suggestingList(_ problem: Problem, forMissing key: [UInt8]) -> Problem {
        let isPattern: Bool = key.last == UInt8(ascii: "*")
        guard isPattern || key.last == UInt8(ascii: "/") else { return problem }
        let prefix: String = GuessedCall.encode(isPattern ? Array(key.dropLast()) : key, keepingSlashes: true)
        return suggesting(.get, "/kv?prefix=\(prefix)", notes: [], in: problem)
    }

    private func suggesting(_ method: HTTP.Method, _ target: String, notes: [String], in problem: Problem)
        -> Problem
    {
        // The right call may concern other shards than this one.
        let base: String = settings.pathPrefix.map { Namespace.split($0).namespace } ?? ""
        let call: String = "\(method.name) \(base)\(target)"
        var result: Problem = problem
        // The call replaces vaguer advice, such as "did you mean pretty?".
        if problem.code != .keyNotFound, let advice = result.detail.firstRange(of: "; ") {
            result.detail.removeSubrange(advice.lowerBound...)
        }
        result.members.removeAll { $0.name == "nearest" }
        result.detail += "; try \(call)" + (notes.isEmpty ? "" : " (\(notes.joined(separator: "; ")))")
        return result.with("suggestion", .text(call))
    }

    private func isRouted(_ call: GuessedCall, as method: HTTP.Method? = nil) -> Bool {
        hasRoute(method ?? call.method, Array(call.path.utf8))
    }
}
