// What the routes of all settings share: an ETag, conditional changes, and accepting what a GET returned.

import HTTP
import JSON
import Primitives
import Store

/// The setting that a route reads, changes or deletes.
struct SettingRoute: Sendable {
    let kind: Setting.Kind
    /// The field of a GET that repeats the name in the path.
    let nameField: String?
    /// The fields of a GET that are not settings.
    let statusFields: [String]

    /// Reduces the result of a GET to its settings. Returns nil if the body stays as it is.
    ///
    /// Only a body that has the resource's name counts as such a result. In any other, a status field such as
    /// `paused` is more likely a mistake, which the route then reports.
    func settings(in body: [UInt8], of name: [UInt8]) -> [UInt8]? {
        guard let all = try? Self.members(of: body) else { return nil }
        if let nameField {
            let given: JSONValue? = all.first { $0.name == nameField }.flatMap {
                try? JSONValue(parsing: $0.json)
            }
            guard given?.string?.utf8.elementsEqual(name) == true else { return nil }
        }
        let kept: [Member] = all.filter { $0.name != nameField && !statusFields.contains($0.name) }
        if kind == .compaction, kept.map(\.name) == ["history"] { return kept[0].json }
        guard kept.count < all.count else { return nil }
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        for member in kept {
            json.name(member.name)
            json.raw(member.json)
        }
        json.endObject()
        return json.take()
    }

    private typealias Member = (name: String, json: [UInt8])

    /// The values stay as they were sent, because parsing would round the numbers in a task's payload.
    private static func members(of body: [UInt8]) throws -> [Member] {
        var reader: JSONReader = try JSONReader(body)
        var members: [Member] = []
        try reader.beginObject()
        while let name = try reader.nextField() { members.append((name, try reader.raw())) }
        try reader.finish()
        return members
    }
}

extension RequestContext {
    var setting: Setting? { settingKind.map { Setting($0, String(decoding: capture, as: UTF8.self)) } }

    /// Adds the request's `If-Match` or `If-None-Match` to its change of a setting.
    func addingCondition(to change: WritePlan.Change) throws(Problem) -> WritePlan.Change {
        let match: EntityTags? = try EntityTags.read("if-match", of: http)
        let noneMatch: EntityTags? = try EntityTags.read("if-none-match", of: http)
        let owner: String? = try owner(isAllowed: match != nil || http.fieldText("if-none-match") == "*")
        let previousOwner: String? = try previousOwner(isAllowed: match != nil)
        guard let setting, let tags = match ?? noneMatch, case .operation(let operation) = change else {
            return change
        }
        guard match == nil || noneMatch == nil else {
            throw Problem(.badRequest, "only one of If-Match and If-None-Match may be given")
        }
        var condition: SettingCondition = SettingCondition()
        condition.setting = setting
        condition.mustMatch = match != nil
        if case .revisions(let numbers) = tags { condition.tags = numbers.map(\.rawValue) }
        condition.owner = owner
        condition.previousOwner = previousOwner
        return .operation(operation.requiring(condition))
    }

    private func owner(isAllowed: Bool) throws(Problem) -> String? {
        guard let name = http.fieldText("parley-owner") else { return nil }
        guard isAllowed, let settingKind, OwnerLabel.kinds.contains(settingKind) else {
            let kinds: String = OwnerLabel.kinds.map(\.word).joined(separator: ", ")
            throw Problem(.badRequest, "Parley-Owner needs If-Match or If-None-Match: *, and one of \(kinds)")
        }
        guard Access.isValidName(name) else {
            throw Problem(.badRequest, "Parley-Owner \(AuthRequestBody.nameRule)")
        }
        return name
    }

    /// Returns an empty name for `(none)`.
    private func previousOwner(isAllowed: Bool) throws(Problem) -> String? {
        guard let name = http.fieldText("parley-previous-owner") else { return nil }
        guard isAllowed, let settingKind, OwnerLabel.kinds.contains(settingKind) else {
            throw Problem(.badRequest, "Parley-Previous-Owner needs If-Match, and a setting with owners")
        }
        if name == OwnerLabel.noOwner { return "" }
        guard Access.isValidName(name) else {
            throw Problem(.badRequest, "Parley-Previous-Owner must be a name, or \(OwnerLabel.noOwner)")
        }
        return name
    }
}

extension RouteEntry {
    static let owners: RouteEntry = list(
        "listOwners", "/auth/owners", .authenticated, named: \OwnerLabel.cursor, write: { $1.fields($0) }
    ) { $0.ownerLabels(after: $1, limit: $2) }
    .scope(.namespace)
}

extension HTTP.Response {
    /// Adds a setting's ETag.
    func tagged(as setting: Setting, in keyspace: Keyspace) -> HTTP.Response {
        guard status == 200, let tag = keyspace.tag(of: setting) else { return self }
        var response: HTTP.Response = self
        response.addField("ETag", tag, isQuoted: true)
        return response
    }
}

extension ReadQuery {
    func tagged(as setting: Setting?) -> ReadQuery {
        guard let setting else { return self }
        var query: ReadQuery = self
        query.render = { api, keyspace, traits, context, canWait in
            let result: ReadResult = render(api, keyspace, traits, context, canWait)
            guard case .response(let response) = result else { return result }
            return .response(response.tagged(as: setting, in: keyspace))
        }
        return query
    }
}

extension Problem {
    init(failed condition: SettingCondition) {
        let name: String = condition.setting.name
        let subject: String = condition.setting.kind.word + (name.isEmpty ? "" : " '\(readable(name.utf8))'")
        let reason: String =
            condition.mustMatch
            ? "has changed or does not exist (If-Match): read it again" : "already exists (If-None-Match)"
        self.init(.preconditionFailed, "\(subject) \(reason)")
    }
}
