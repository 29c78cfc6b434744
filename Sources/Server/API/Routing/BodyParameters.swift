package import HTTP
import JSON
import Primitives

/// Lets a JSON object or a form carry the parameters of a route that has no other use for its body.
enum BodyParameters {
    /// They are parsed before the client is authenticated.
    private static let maxBytes: Int = 8 << 10
    private static let maxMembers: Int = 32
    private static let millisecondsSuffix: String = "_ms"
    private static let listNames: Set<String> = ["kinds", "labels", "fence", "tag", "exclude"]
    private static let conditionPrefixes: [String] = ["if", "rev", "version", "cas"]

    /// The routes whose body is a value or a document.
    static let exemptRoutes: Set<String> = [
        "putKey", "importKeys", "transact", "watchMany", "putQueue", "enqueue", "addTask", "progressTask",
        "completeTask", "failTask", "putSchedule", "beginJob", "completePart", "failPart", "registerInstance",
        "stepParticipant", "writeParticipantState", "sendMessage", "sendMessageTo", "broadcast",
        "publishEvent", "observeClock", "compareClocks", "setLinkFault", "partition", "addMember",
        "setMembers", "changeMember", "putNamespace", "changeNamespace", "restoreNamespace", "uploadBackup",
        "recoverNamespace", "changePlacement", "putUser", "putRole", "makeToken", "login", "putLimits",
        "bootstrap", "putIssuer", "putBinding", "loginWithJWT", "signOn",
    ]

    /// Moves the parameters to the query. Whatever remains in the body is not used.
    ///
    /// Webhooks and heartbeats may send any content. Only a deletion is rejected for what looks like a
    /// mistaken parameter, because it could be a condition.
    static func move(in request: inout HTTP.Request, on route: RouteEntry) throws(Problem) {
        let isStrict: Bool = route.method == .delete
        guard let query = try? Query(parsing: request.query) else { return }
        guard let members = members(of: request.body), members.count <= maxMembers else {
            guard isStrict, request.body.prefix(maxBytes).contains(where: "{=".utf8.contains) else { return }
            throw Problem(
                .badRequest, "the body must be a JSON object or a URL-encoded form of up to \(maxBytes) bytes"
            )
        }
        let names: [String] = route.parameters.map(\.rawValue)
        var unused: [JSONValue.Member] = []
        for member in members where member.value != .null {
            let hasUnit: Bool = member.name.hasSuffix(millisecondsSuffix)
            let name: String = member.name.dropLast(hasUnit ? millisecondsSuffix.count : 0).lowercased()
            // A misspelt name gets the same error as in the query.
            guard names.contains(name) || isStrict && resembles(name, oneOf: names),
                var value = text(of: member.value, named: name)
            else {
                if isStrict, names.contains(name) { throw Problem(.badRequest, "\(name) must be one value") }
                unused.append(member)
                continue
            }
            if hasUnit { value += "ms".utf8 }
            if let given = query[name] {
                if given.value != value { unused.append(member) }
                continue
            }
            if !request.query.isEmpty { request.query += "&".utf8 }
            PercentEncoding.encode(name.utf8, into: &request.query)
            request.query += "=".utf8
            PercentEncoding.encode(value, into: &request.query)
        }
        request.body = unused.isEmpty ? [] : JSONValue.object(unused).serialized()
    }

    private static func resembles(_ name: String, oneOf names: [String]) -> Bool {
        (names + conditionPrefixes).contains { name.hasPrefix($0) }
            || closestMatch(to: name, among: names) != nil
    }

    /// Returns nil if the body is neither an object nor a form.
    private static func members(of body: [UInt8]) -> [JSONValue.Member]? {
        guard body.count <= maxBytes else { return nil }
        if let json = try? JSONValue(parsing: body) { return json.members }
        let line: [UInt8] = body.filter { !"\r\n".utf8.contains($0) }
        guard line.contains(UInt8(ascii: "=")), let form = try? Query(parsing: line),
            form.parameters.allSatisfy({ $0.text != nil && $0.name.first?.isLetter == true })
        else { return nil }
        return form.parameters.map { JSONValue.Member($0.name, .string($0.text ?? "")) }
    }

    private static func text(of value: JSONValue, named name: String) -> [UInt8]? {
        let elements: [JSONValue] = (listNames.contains(name) ? value.elements : nil) ?? [value]
        guard !elements.isEmpty, elements.allSatisfy({ $0.members == nil && $0.elements == nil }) else {
            return nil
        }
        let texts: [[UInt8]] = elements.map { $0.string.map { Array($0.utf8) } ?? $0.serialized() }
        return Array(texts.joined(separator: ",".utf8))
    }
}

extension HTTPAPI {
    /// Moves parameters from the body to the query, where shard routing, relays and the audit log read them.
    /// Returns nil if the request stays as it is; its plan reports any error.
    package func movingBodyParameters(of request: HTTP.Request) -> HTTP.Request? {
        guard !request.body.isEmpty, request.method != .put || !request.hasPathPrefix("/kv/"),
            let entry = route(of: request)?.entry, !entry.readsBody
        else { return nil }
        var moved: HTTP.Request = request
        do { try BodyParameters.move(in: &moved, on: entry) } catch { return nil }
        return moved
    }
}
