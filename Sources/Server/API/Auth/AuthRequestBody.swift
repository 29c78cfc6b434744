import HTTP
import JSON
import Primitives
import Store

/// The JSON object in a request body, with validating accessors.
struct AuthRequestBody {
    static let nameRule = "must consist of 1 to 64 letters, digits, apostrophes, '+', '-', '_', '.' and '@'"
    static let resourceExamples = "kv:app/*, locks:deploy, queues or *"

    let json: JSONValue

    /// An empty body counts as an empty object. Members that are not in `names` are rejected.
    init(_ request: RequestContext, _ api: HTTPAPI, _ names: [String]) throws(Problem) {
        try api.expectJSON(request.http)
        guard !request.http.body.isEmpty else {
            json = .object([])
            return
        }
        json = try JSONValue(body: request.http.body)
        guard case .object(let members) = json else { throw Problem.invalid("", "must be an object") }
        for member in members where !names.contains(member.name) {
            throw Problem.unknownMember(member.name, among: names)
        }
    }

    func text(_ name: String) throws(Problem) -> String? {
        guard let value = json[name] else { return nil }
        guard let text = value.string else { throw Problem.invalid(name, "must be a string") }
        return text
    }

    func name(_ name: String, or defaultValue: String) throws(Problem) -> String {
        let value = try text(name) ?? defaultValue
        guard Access.isValidName(value) else { throw Problem.invalid(name, Self.nameRule) }
        return value
    }

    func userName() throws(Problem) -> String? {
        guard let value = try text("user") else { return nil }
        guard Access.isValidUserName(value) else { throw Problem.invalid("user", Access.userNameRule) }
        return value
    }

    func names(_ name: String) throws(Problem) -> [String]? {
        guard let value = json[name] else { return nil }
        guard case .array(let elements) = value, elements.count <= 100 else {
            throw Problem.invalid(name, "must be a list of at most 100 names")
        }
        var names: [String] = []
        for element in elements {
            guard let text = element.string, Access.isValidName(text) else {
                throw Problem.invalid(name, "must be a list of names, each of which \(Self.nameRule)")
            }
            if !names.contains(text) { names.append(text) }
        }
        return names
    }

    func password() throws(Problem) -> Redacted? {
        guard let text = try text("password") else { return nil }
        guard PasswordHash.passwordBytes ~= text.utf8.count else {
            throw Problem.invalid("password", "must be 8 to 1024 bytes long")
        }
        return Redacted(Array(text.utf8))
    }

    /// Parses `password_hash`, which must be in Parley's own hash format.
    func hash(maxMemory: Int) throws(Problem) -> PasswordHash? {
        guard let text = try text("password_hash") else { return nil }
        guard let hash = PasswordHash(text) else {
            throw Problem.invalid("password_hash", "must have the form \(PasswordHash.pattern)")
        }
        guard hash.memoryBytes <= maxMemory else {
            throw Problem.invalid(
                "password_hash",
                "needs \(hash.memoryBytes >> 20) MiB to verify; this node's --memory-limit allows "
                    + "\(maxMemory >> 20) MiB")
        }
        return hash
    }

    /// Returns the TTL in milliseconds. A number without a unit means seconds.
    func ttl(_ name: String = "ttl", maxHours hours: Int64) throws(Problem) -> Int64? {
        let text: String
        switch json[name] {
        case nil: return nil
        case .string(let string): text = string
        case .integer(let seconds): text = "\(seconds)"
        default: text = ""
        }
        guard let duration = parseDuration(Array(text.utf8)),
            1_000...(hours * 3_600_000) ~= duration.milliseconds
        else {
            throw Problem.invalid(name, "must be from 1s to \(hours)h, for example 30s, 5m or 12h")
        }
        return duration.milliseconds
    }

    /// Parses the resource prefix that a token is restricted to, such as `kv:app/`.
    func scope() throws(Problem) -> Grant? {
        guard let text = try text("prefix") else { return nil }
        let all = PermissionSet(Permission.allCases)
        guard let scope = Grant(all, to: text.hasSuffix("*") || !text.contains(":") ? text : text + "*")
        else {
            throw Problem.invalid("prefix", "must look like kv:app/")
        }
        return scope
    }

    func grants() throws(Problem) -> [Grant] {
        guard case .array(let elements)? = json["grants"] else {
            throw Problem.invalid(
                "grants", "must be a list such as [{\"resource\":\"kv:app/*\",\"actions\":[\"read\"]}]")
        }
        var grants: [Grant] = []
        for (index, element) in elements.enumerated() {
            grants.append(try grant(element, "grants[\(index)]"))
        }
        return grants
    }

    private func grant(_ json: JSONValue, _ path: String) throws(Problem) -> Grant {
        guard case .object(let members) = json else { throw Problem.invalid(path, "must be an object") }
        let names = ["resource", "actions", "deny"]
        for member in members where !names.contains(member.name) {
            throw Problem.unknownMember(member.name, under: path + ".", among: names)
        }
        var isDenial = false
        if let deny = json["deny"] {
            guard case .bool(let flag) = deny else {
                throw Problem.invalid(path + ".deny", "must be true or false")
            }
            isDenial = flag
        }
        var permissions: [Permission] = []
        guard case .array(let actions)? = json["actions"], !actions.isEmpty else {
            throw Problem.invalid(
                path + ".actions", "must be a list of \(Permission.allowedValues.joined(separator: ", "))")
        }
        for word in actions {
            guard let permission = word.string.flatMap({ Permission(.text($0)) }) else {
                throw Problem.invalid(
                    path + ".actions", "may only contain \(Permission.allowedValues.joined(separator: ", "))")
            }
            permissions.append(permission)
        }
        guard let resource = json["resource"]?.string,
            let grant = Grant(PermissionSet(permissions), to: resource, isDenial: isDenial)
        else {
            throw Problem.invalid(
                path + ".resource", "must look like \(Self.resourceExamples), optionally after NAMESPACE/")
        }
        guard let resolved = grant.resolvingRange() else {
            throw Problem.invalid(
                path + ".resource",
                "is a range, which cannot be denied, and needs two ascending UTF-8 bounds without ', '")
        }
        return resolved
    }
}
