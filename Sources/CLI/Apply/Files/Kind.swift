import CLISupport
import ParleyClient
import Store

/// The kinds of resources. Each may refer to earlier ones, so they are written in this order and pruned in
/// the opposite one.
enum Kind: String, CaseIterable {
    case namespace, issuer, role, user, binding, limit, quota, queue, topic, schedule, key

    /// The kinds that belong to the cluster's access control.
    static let access: [Kind] = [.issuer, .role, .user, .binding, .limit]
    /// The settings that each namespace has for itself.
    static let local: [Kind] = [.quota, .queue, .topic, .schedule]

    /// The field of a document.
    var section: String { self == .namespace ? rawValue : rawValue + "s" }

    /// The name in owner labels and transactions.
    var word: String { self == .limit ? section : rawValue }

    /// Deleting a namespace, a queue or a topic would delete its data.
    var isPrunable: Bool { self != .namespace && !holdsMessages }

    /// Such a resource is on the shard that its name selects.
    var holdsMessages: Bool { self == .queue || self == .topic }

    var path: String {
        switch self {
        case .namespace: "/ns"
        case .key: "/kv"
        case .queue, .topic, .schedule: "/\(section)"
        case .issuer, .role, .user, .binding, .limit, .quota: "/auth/\(section)"
        }
    }

    /// The field of a listed item that has its name.
    var nameField: String {
        switch self {
        case .limit: "user"
        case .quota: "prefix"
        case .schedule, .key: rawValue
        case .namespace, .issuer, .role, .user, .binding, .queue, .topic: "name"
        }
    }

    var schema: Schema {
        switch self {
        case .namespace:
            .object([
                "replicas": .integer, "nodes": .list(.text), "shards": .integer, "depth": .integer,
                "max_bytes": .size, "leader_zone": .text,
            ])
        case .issuer:
            .object([
                "url": .text, "audience": .text, "aliases": .list(.text), "keys": .text, "ca": .text,
                "client_id": .text, "scopes": .list(.text),
            ])
        case .role:
            .object(["grants": .list(.object(["resource": .text, "actions": .list(.text), "deny": .flag]))])
        case .user: .object(["roles": .list(.text), "max_token_ttl": .text, "suspended": .flag])
        case .binding:
            .object([
                "issuer": .text, "claims": .dictionary(.text), "ttl": .text, "user": .text,
                "user_claim": .text, "groups_claim": .text, "groups": .dictionary(.list(.text)),
            ])
        case .limit:
            .object([
                "requests_per_s": .integer, "bytes_per_s": .size, "connections": .integer,
                "watches": .integer, "waiters": .integer,
            ])
        case .quota: .object(["max_bytes": .size])
        case .queue:
            .object([
                "visibility_ms": .integer, "max_attempts": .integer, "dead_letter": .text,
                "max_length": .integer, "retention_ms": .integer, "order": .text,
            ])
        case .topic: .object(["retention_ms": .integer, "max_bytes": .size])
        case .schedule:
            .object([
                "cron": .text, "time_zone": .text, "overlap": .text, "task": Self.task, "paused": .flag,
            ])
        case .key: .text
        }
    }

    private static var task: Schema {
        .object([
            "kind": .text, "payload": .any, "labels": .list(.text), "priority": .integer,
            "delay_ms": .integer, "max_attempts": .integer, "timeout_ms": .integer,
            "time_limit_ms": .integer, "backoff_ms": .integer, "max_backoff_ms": .integer,
        ])
    }

    /// A state that has routes of its own, and that stays if a file omits it.
    var toggle: (field: String, verb: String)? {
        switch self {
        case .schedule: ("paused", "pause")
        case .user: ("suspended", "suspend")
        default: nil
        }
    }

    /// The values that reset omitted fields, where the API would keep the old ones.
    var resets: KeyValuePairs<String, Tree> {
        switch self {
        case .namespace:
            ["shards": Tree(.plain("1")), "max_bytes": Tree(.plain("0")), "leader_zone": Tree(.string(""))]
        case .user: ["roles": Tree(.list([])), "max_token_ttl": Tree(.string("0s"))]
        case .topic:
            [
                "retention_ms": Tree(.plain("\(Retention().milliseconds)")),
                "max_bytes": Tree(.plain("\(Retention().maxBytes)")),
            ]
        default: [:]
        }
    }

    /// Returns the fields of a response that a file can have.
    func settings(in response: Tree) -> Tree {
        var names: [String] = schema.fieldNames
        let isPinned: Bool =
            response["pinned"]?.text == "true"
            && response["nodes"]?.elements.count == response["replicas"]?.integer
        if !isPinned { names.removeAll { $0 == "nodes" } }
        let settings: Tree = Tree(
            .mapping(response.members.filter { names.contains($0.name) && !$0.value.isNull }))
        return response.isSuspended ? settings.setting("suspended", to: Tree(.plain("true"))) : settings
    }
}

struct ResourceID: Hashable, Comparable, CustomStringConvertible {
    let kind: Kind
    /// The default namespace for what belongs to the cluster.
    let namespace: String
    /// The name as bytes, because `String` would treat Unicode-equivalent keys as one.
    let bytes: [UInt8]

    init(_ kind: Kind, _ name: String, in namespace: String = Namespace.defaultName) {
        self.kind = kind
        self.namespace = kind == .key || Kind.local.contains(kind) ? namespace : Namespace.defaultName
        bytes = Array(name.utf8)
    }

    var name: String { String(decoding: bytes, as: UTF8.self) }
    var path: String { ParleyRequest.path(kind.path, name) }

    var description: String {
        "\(kind) \(Terminal.printable(bytes))\(namespace == Namespace.defaultName ? "" : " in \(namespace)")"
    }

    /// Orders by kind, namespace and name.
    static func < (a: ResourceID, b: ResourceID) -> Bool {
        if a.kind != b.kind { return Kind.allCases.first { $0 == a.kind || $0 == b.kind } == a.kind }
        return a.namespace == b.namespace
            ? a.bytes.lexicographicallyPrecedes(b.bytes) : a.namespace < b.namespace
    }

    /// Returns the request that creates the resource with these settings.
    func put(_ settings: Tree) -> ParleyRequest {
        if kind == .key { return ParleyRequest("PUT", path, body: Array((settings.text ?? "").utf8)) }
        if kind == .quota {
            return ParleyRequest("PUT", path, query: settings.members.map { ($0.name, $0.value.text) })
        }
        var body: Tree = kind.toggle.map { settings.setting($0.field, to: nil) } ?? settings
        for (name, value) in kind.resets where body[name] == nil { body = body.setting(name, to: value) }
        return ParleyRequest("PUT", path, json: body.json)
    }
}

extension ParleyRequest {
    init(_ method: String, _ path: String, json: [UInt8]) {
        self.init(method, path, headers: [("Content-Type", "application/json")], body: json)
    }
}
