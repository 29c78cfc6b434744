import JSON
import ParleyClient
import Store

/// The difference between a resource and its declaration.
struct Change: Hashable {
    enum Action: String, CaseIterable {
        case create = "+"
        case update = "~"
        case delete = "-"
    }

    let id: ResourceID
    let action: Action
    private(set) var fields: [String] = []
    /// The lines that are removed and added, each with its sign.
    private(set) var details: [String] = []

    init(deleting id: ResourceID) {
        self.id = id
        action = .delete
    }

    /// An update that has no difference yet.
    init(updating id: ResourceID) {
        self.id = id
        action = .update
    }

    /// Rewrites equal settings, to clear a condition that files cannot declare.
    init(_ id: ResourceID, clearing condition: String) {
        self.id = id
        action = .update
        details = ["- \(condition)"]
    }

    /// Returns nil if the settings mean the same. `old` is nil if the resource does not exist.
    init?(_ id: ResourceID, from old: Tree?, to new: Tree) {
        self.id = id
        action = old == nil ? .create : .update
        let current: Store.Operation? = old.flatMap { ServerRules.operation(id, $0) }
        guard current == nil || current != ServerRules.operation(id, new) else { return nil }
        compare(old, new, path: "") { current != nil && ServerRules.operation(id, $0 ?? .null) == current }
    }

    /// The caller has compared the values, which may be binary.
    init(key id: ResourceID, from old: [UInt8]?, to new: Tree) {
        self.id = id
        action = old == nil ? .create : .update
        add("value", old.map { Tree(.string(String(decoding: $0, as: UTF8.self))) }, new)
    }

    /// `isSame` says whether a value in place of `old` would leave the resource as it is. That hides
    /// defaults, and spellings such as `60m` for `1h`.
    private mutating func compare(_ old: Tree?, _ new: Tree?, path: String, isSame: @escaping (Tree?) -> Bool)
    {
        guard old?.json != new?.json, !isSame(new) else { return }
        guard path.isEmpty || path == "task" else { return add(path, old, new) }
        let old: Tree = old ?? .null
        let new: Tree = new ?? .null
        for name in (new.members + old.members.filter { new[$0.name] == nil }).map(\.name) {
            compare(old[name], new[name], path: path.isEmpty ? name : "\(path).\(name)") {
                isSame(old.setting(name, to: $0))
            }
        }
    }

    mutating func add(_ field: String, _ old: Tree?, _ new: Tree?) {
        let removed: [String] = old.map(Self.lines) ?? []
        let added: [String] = new.map(Self.lines) ?? []
        // If only the order differs, all lines are shown.
        let common: Set<String> = Set(removed) == Set(added) ? [] : Set(removed).intersection(added)
        fields.append(field)
        details += removed.filter { !common.contains($0) }.map { "- \(field): \($0)" }
        details += added.filter { !common.contains($0) }.map { "+ \(field): \($0)" }
    }

    private static func lines(of tree: Tree) -> [String] {
        switch tree.content {
        case .list(let elements): elements.map(\.flow)
        case .string(let text):
            text.split(separator: "\n", omittingEmptySubsequences: false).map {
                Tree(.string(String($0))).flow
            }
        case .plain, .mapping: [tree.flow]
        }
    }
}

/// One conditional write.
struct Step {
    let store: String
    let request: ParleyRequest
    let changes: [Change]
}

extension Step {
    /// Combines writes of access control into one transaction.
    init(transaction steps: [Step]) {
        let members: [String: String] = [
            "If-Match": "if_match", "If-None-Match": "if_none_match", "Parley-Owner": "owner",
            "Parley-Previous-Owner": "previous_owner",
        ]
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.name("writes")
        json.beginArray()
        for step in steps {
            json.beginObject()
            json.field("kind", step.changes[0].id.kind.word)
            json.field("name", step.changes[0].id.name)
            if let body = step.request.body {
                json.name("put")
                json.raw(body)
            } else {
                json.field("delete", true)
            }
            for header in step.request.headers {
                if let member = members[header.name] { json.field(member, header.value) }
            }
            json.endObject()
        }
        json.endArray()
        json.endObject()
        self.init(
            store: Namespace.defaultName, request: ParleyRequest("POST", "/auth/txn", json: json.take()),
            changes: steps.flatMap(\.changes))
    }
}
