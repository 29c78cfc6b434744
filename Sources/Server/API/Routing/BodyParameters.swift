package import HTTP
import JSON
import Primitives

/// Lets a JSON object or a form carry the parameters of a route that has no other use for its body.
enum BodyParameters {
    /// They are parsed before the client is authenticated.
    private static let maxBytes: Int = 8 << 10
    private static let maxMembers: Int = 32
    private static let millisecondsSuffix: String = "_ms"

    /// The routes whose body is a value or a document.
    static let exemptRoutes: Set<String> = [
        "putKey", "importKeys", "transact", "watchMany", "putQueue", "enqueue", "addTask", "progressTask",
        "completeTask", "failTask", "putSchedule", "beginJob", "completePart", "failPart", "registerInstance",
        "stepParticipant", "writeParticipantState", "sendMessage", "sendMessageTo", "broadcast",
        "publishEvent", "observeClock", "compareClocks", "setLinkFault", "partition", "addMember",
        "setMembers", "changeMember", "putNamespace", "changeNamespace", "restoreNamespace", "uploadBackup",
        "recoverNamespace", "changePlacement", "putUser", "putRole", "makeToken", "login", "putLimits",
        "bootstrap",
    ]

    /// Moves the parameters to the query. Whatever remains in the body is not used.
    static func move(in request: inout HTTP.Request, on route: RouteEntry) throws(Problem) {
        guard let members = try members(of: request.body), let query = try? Query(parsing: request.query)
        else { return }
        guard members.count <= maxMembers else {
            throw Problem(.badRequest, "the body has more than \(maxMembers) parameters")
        }
        let names: [String] = route.parameters.map(\.rawValue)
        var unused: [JSONValue.Member] = []
        for member in members where member.value != .null {
            let hasUnit: Bool = member.name.hasSuffix(millisecondsSuffix)
            let name: String = String(member.name.dropLast(hasUnit ? millisecondsSuffix.count : 0))
            // A misspelt parameter is moved too, so that it gets the error of the query.
            guard names.contains(where: { name.hasPrefix($0) }) || closestMatch(to: name, among: names) != nil
            else {
                unused.append(member)
                continue
            }
            let value: [UInt8] = try text(of: member.value, named: name) + (hasUnit ? "ms" : "").utf8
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

    /// Returns nil if the body is neither an object nor a form.
    private static func members(of body: [UInt8]) throws(Problem) -> [JSONValue.Member]? {
        // Skips white space and any byte order mark.
        let start: UInt8? = body.prefix(maxBytes).first { (UInt8(ascii: "!")...UInt8(ascii: "~")) ~= $0 }
        guard start == UInt8(ascii: "{") else { return body.count <= maxBytes ? form(body) : nil }
        guard body.count <= maxBytes else {
            throw Problem(.contentTooLarge, "a body of parameters must be at most \(maxBytes) bytes")
        }
        do { return try JSONValue(parsing: body).members } catch { throw Problem(reading: error) }
    }

    private static func form(_ body: [UInt8]) -> [JSONValue.Member]? {
        let line: [UInt8] = body.filter { $0 != UInt8(ascii: "\r") && $0 != UInt8(ascii: "\n") }
        guard line.contains(UInt8(ascii: "=")), let form = try? Query(parsing: line) else { return nil }
        let members: [JSONValue.Member] = form.parameters.compactMap { parameter in
            parameter.text.map { JSONValue.Member(parameter.name, .string($0)) }
        }
        return members.count == form.parameters.count ? members : nil
    }

    private static func text(of value: JSONValue, named name: String) throws(Problem) -> [UInt8] {
        let elements: [JSONValue] = value.elements ?? [value]
        // An empty list would often mean "all".
        guard !elements.isEmpty, elements.allSatisfy({ $0.members == nil && $0.elements == nil }) else {
            throw Problem(
                .badRequest, "\(readable(name.utf8)) must be text, a number, a Boolean, or a list of them")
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
