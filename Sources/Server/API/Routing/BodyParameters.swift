package import HTTP
import JSON
import Store

/// Lets a JSON object or a form carry the parameters of a route that has no other use for its body.
enum BodyParameters {
    /// They are parsed before the client is authenticated.
    private static let maxBytes: Int = 8 << 10
    private static let maxMembers: Int = 32
    private static let millisecondsSuffix: String = "_ms"

    /// Moves the parameters to the query, and rejects a body with any other content.
    static func move(in request: inout HTTP.Request, on route: RouteEntry) throws(Problem) {
        let query: Query = try Parameters.query(request.query)
        guard let members = members(of: request.body, on: route), members.count <= maxMembers else {
            throw Problem(
                .badRequest,
                "\(route.method.name) \(route.pattern) has no use for this body; it may only have "
                    + "parameters, as a JSON object or a form of up to \(maxBytes) bytes")
        }
        for member in members where member.value != .null {
            let hasUnit: Bool = member.name.hasSuffix(millisecondsSuffix)
            let name: String = member.name.dropLast(hasUnit ? millisecondsSuffix.count : 0).lowercased()
            guard let parameter = Parameter.byName[name], route.parameters.contains(parameter) else {
                throw Parameters.unknown(member.name, on: route)
            }
            guard var value = text(of: member.value, isList: parameter.isList) else {
                throw Problem(.badRequest, "\(name) must be one value").with("parameter", .text(name))
            }
            if hasUnit { value += "ms".utf8 }
            if let given = query[name] {
                if given.value == value { continue }
                throw Problem(.badRequest, "\(name) differs between the query and the body")
                    .with("parameter", .text(name))
            }
            if !request.query.isEmpty { request.query += "&".utf8 }
            request.query += "\(name)=".utf8
            PercentEncoding.encode(value, into: &request.query)
        }
        request.body = []
    }

    /// Returns nil if the body is neither an object, nor a form, nor blank.
    private static func members(of body: [UInt8], on route: RouteEntry) -> [JSONValue.Member]? {
        guard body.count <= maxBytes else { return nil }
        if let json = try? JSONValue(parsing: body) { return json.isNull ? [] : json.members }
        let line: [UInt8] = body.filter { !"\r\n".utf8.contains($0) }
        guard line.isEmpty || line.contains(UInt8(ascii: "=")), let form = try? Query(parsing: line),
            form.parameters.allSatisfy({ $0.text != nil && $0.name.first?.isLetter == true })
        else { return nil }
        return form.parameters.map { item in
            let isBareFlag: Bool = !item.hasValue && Parameter.byName[item.name].map(route.isFlag) == true
            return JSONValue.Member(item.name, isBareFlag ? .bool(true) : .string(item.text ?? ""))
        }
    }

    private static func text(of value: JSONValue, isList: Bool) -> [UInt8]? {
        let elements: [JSONValue] = (isList ? value.elements : nil) ?? [value]
        guard elements.allSatisfy({ $0.members == nil && $0.elements == nil && !$0.isNull }) else {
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
            let entry = route(of: request)?.entry, !entry.properties.readsBody
        else { return nil }
        var moved: HTTP.Request = request
        if let setting = entry.properties.setting, request.method == .put || request.method == .patch {
            let name: [UInt8] = capture(of: request, on: entry) ?? []
            moved.body = setting.settings(in: request.body, of: name) ?? request.body
        }
        do { try BodyParameters.move(in: &moved, on: entry) } catch { return nil }
        return moved
    }
}
