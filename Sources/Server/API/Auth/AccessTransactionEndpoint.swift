// The route that changes several settings of access control at once.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let accessTransaction: RouteEntry = write(
        "transactAccess", .post, "/auth/txn", .of(AccessTransaction.self),
        render: { (reply: Reply<AccessTransaction>) in
            .json { $0.field("writes", reply.action.writes.count) }
        }
    ) { api, request throws(Problem) in
        let body: AuthRequestBody = try AuthRequestBody(request, api, ["writes"])
        guard let elements = body.json["writes"]?.elements, 1...AccessTransaction.maxWrites ~= elements.count
        else {
            throw Problem.invalid("writes", "must be a list of 1 to \(AccessTransaction.maxWrites) objects")
        }
        var action: AccessTransaction = AccessTransaction()
        for (index, element) in elements.enumerated() {
            let parser: AccessWriteParser = AccessWriteParser(json: element, path: "writes[\(index)]")
            let write: AccessTransaction.Write = try parser.parse(with: api, traits: request.traits)
            guard !action.writes.contains(where: { $0.condition.setting == write.condition.setting }) else {
                throw Problem.invalid(parser.path, "changes the same setting as an earlier write")
            }
            action.writes.append(write)
        }
        return action
    }
    .readingBody()
    .errors(
        .badJSON, .invalid, .preconditionFailed, .issuerNotFound, .bindingNotFound, .userNotFound,
        .roleNotFound, .roleInUse, .noAdministrator, .lastAdministrator)
}

/// Parses one write with the route of its setting.
private struct AccessWriteParser {
    private static let headers: [(member: String, name: String)] = [
        ("if_match", "If-Match"), ("if_none_match", "If-None-Match"), ("owner", "Parley-Owner"),
        ("previous_owner", "Parley-Previous-Owner"),
    ]

    let json: JSONValue
    let path: String

    func parse(with api: HTTPAPI, traits: RequestTraits) throws(Problem) -> AccessTransaction.Write {
        guard let members = json.members else { throw Problem.invalid(path, "must be an object") }
        let names: [String] = ["kind", "name", "put", "delete"] + Self.headers.map(\.member)
        for member in members where !names.contains(member.name) {
            throw Problem.unknownMember(member.name, under: "\(path).", among: names)
        }
        let word: String? = try text("kind")
        guard let kind = AccessTransaction.kinds.first(where: { $0.word == word }) else {
            let kinds: String = AccessTransaction.kinds.map(\.word).joined(separator: ", ")
            throw Problem.invalid("\(path).kind", "must be one of \(kinds)")
        }
        guard let name = try text("name") else { throw Problem.invalid("\(path).name", "is missing") }
        let http: HTTP.Request = try request()
        let context: RequestContext = RequestContext(
            http: http, capture: Array(name.utf8), second: nil, parameters: Parameters(), traits: traits,
            settingKind: kind)
        guard let operation = try operation(context, kind, api),
            let write = AccessTransaction.Write(operation.naming(Setting(kind, name)))
        else { throw Problem.invalid("\(path).put", "cannot set a password") }
        return write
    }

    private func value(_ name: String) -> JSONValue? { json[name].flatMap { $0.isNull ? nil : $0 } }

    private func text(_ name: String) throws(Problem) -> String? {
        guard let value = value(name) else { return nil }
        guard let text = value.string, text.utf8.count <= Store.Limits.nameBytes else {
            throw Problem.invalid(
                "\(path).\(name)", "must be a string of at most \(Store.Limits.nameBytes) bytes")
        }
        return text
    }

    private func request() throws(Problem) -> HTTP.Request {
        let settings: JSONValue? = value("put")
        guard settings?.members != nil || settings == nil else {
            throw Problem.invalid("\(path).put", "must be an object")
        }
        guard value("delete") == (settings == nil ? JSONValue.bool(true) : nil) else {
            throw Problem.invalid("\(path).delete", "must be true without put, and absent with it")
        }
        var fields: [(name: String, value: String)] = [("Content-Type", "application/json")]
        for header in Self.headers {
            if let text = try text(header.member) { fields.append((header.name, text)) }
        }
        return HTTP.Request(
            method: settings == nil ? .delete : .put, target: "/", fields: fields,
            body: settings?.serialized() ?? [])
    }

    /// Returns nil if the write has a password, which only its own route hashes and checks.
    private func operation(_ context: RequestContext, _ kind: Setting.Kind, _ api: HTTPAPI) throws(Problem)
        -> Store.Operation?
    {
        let entry: RouteEntry? = RouteEntry.all.first {
            $0.settingKind == kind && $0.method == context.http.method
        }
        guard let planner = entry?.planner else { preconditionFailure("a \(kind.word) has no route") }
        do throws(Problem) {
            switch try planner(api, context) {
            case .write(let plan): return plan.operation(at: .zero)
            case .secret(let plan) where plan.password == nil:
                let operation: Store.Operation = try plan.write(SecretPlan.Secrets()).operation(at: .zero)
                return (operation.action as? PutUser)?.password == nil ? operation : nil
            default: return nil
            }
        } catch {
            var problem: Problem = error
            problem.detail = "\(path): \(problem.detail)"
            throw problem
        }
    }
}
