// Routes that list, create, move and delete namespaces.

import HTTP
import JSON
import Primitives
package import Store

extension RouteEntry {
    static let namespaces: [RouteEntry] = [
        list(
            "listNamespaces", "/ns", .read(.cluster), named: { $0[0].baseName }, write: { write($0, to: &$1) }
        ) {
            (keyspace, cursor, limit) -> [[Namespace]] in
            // The catalogue's order separates "a.0" from "a.1" by "a.10", and puts "a-b" before both.
            Dictionary(grouping: keyspace.namespaces(), by: \.baseName).filter { $0.key > cursor ?? "" }
                .sorted { $0.key < $1.key }.prefix(limit).map(\.value)
        },
        read("getNamespace", "/ns/{namespace}", .read(.cluster)) { _, request throws(Problem) in
            let name = try namespaceName(request, orShard: true)
            return .lookup { keyspace, _ in
                let shards = keyspace.shards(of: name)
                guard !shards.isEmpty else { return .rejected(.namespace(.notFound(name))) }
                return .json { json in
                    write(shards, withGroups: true, to: &json)
                    guard shards[0].maxBytes > 0 else { return }
                    let usage: [GroupID: Int] = keyspace.reportedUsage()
                    json.field("used_bytes", shards.compactMap { usage[$0.group] }.reduce(0, +))
                }
            }
        }
        .errors(.namespaceNotFound),
        place("putNamespace", .put).errors(.badJSON, .invalid, .memberNotFound, .alreadyExists),
        place("changeNamespace", .patch)
            .errors(.badJSON, .invalid, .memberNotFound, .namespaceNotFound, .namespaceUnavailable),
        RouteEntry(
            "deleteNamespace", .delete, "/ns/{namespace}", .of(DeleteNamespace.self),
            [.confirm] + Parameter.routing
        ) { api, request throws(Problem) in
            let name = try namespaceName(request)
            guard request.parameters[.confirm]?.elementsEqual(name.utf8) == true else {
                throw Problem(
                    .badRequest,
                    "deleting a namespace deletes all of its data, even if it is in use: add confirm=\(name)")
            }
            let action = DeleteNamespace { $0.name = name }
            return .write(
                try plan(action, .delete, request, api, allowsHold: false) { reply in
                    .json { json in
                        json.field("deleted", name)
                        write(reply.output.remainingGrants, to: &json)
                    }
                })
        }
        .errors(.namespaceNotFound),
    ]

    private static func place(_ name: String, _ method: HTTP.Method) -> RouteEntry {
        write(name, method, "/ns/{namespace}", .of(PutNamespace.self)) { (reply: Reply<PutNamespace>) in
            .json(reply.output.isNew ? 201 : 200) { write(reply.output.shards, to: &$0) }
        } _: { api, request throws(Problem) in
            var action = PutNamespace()
            (action.name, action.isUpdate) = (
                try namespaceName(request, orShard: method == .patch), method == .patch
            )
            let body = try AuthRequestBody(
                request, api, ["replicas", "nodes", "shards", "depth", "max_bytes"])
            action.maxBytes = try maxBytes(body.json["max_bytes"], of: action.name)
            action.sharding = try sharding(body, isUpdate: action.isUpdate)
            action.replicaCount = try replicaCount(body.json["replicas"])
            action.nodes = try body.names("nodes")
            guard let count = action.nodes?.count else {
                guard action.isUpdate, action.replicaCount == nil, action.maxBytes == nil else {
                    return action
                }
                throw Problem.invalid("replicas", "is required, unless nodes or max_bytes is given")
            }
            guard Namespace.replicaCounts.contains(count), action.replicaCount ?? count == count else {
                throw Problem.invalid("nodes", "must name 1, 3 or 5 different nodes, one for each replica")
            }
            return action
        }
    }

    static func replicaCount(_ value: JSONValue?) throws(Problem) -> Int? {
        guard let value, value != .null else { return nil }
        guard case .integer(let count) = value, Namespace.replicaCounts.contains(Int(count)) else {
            throw Problem.invalid("replicas", "must be 1, 3 or 5")
        }
        return Int(count)
    }

    static func maxBytes(_ value: JSONValue?, of name: String) throws(Problem) -> Int? {
        guard let value else { return nil }
        guard Namespace.split(name).shard == nil else {
            throw Problem.invalid("max_bytes", "applies to a whole namespace, not to one shard")
        }
        guard let bytes = value == .null ? 0 : value.integer.map({ Int($0) }),
            bytes == 0 || SizeLimit.validBytes.contains(bytes)
        else {
            throw Problem.invalid(
                "max_bytes", "must be a number of bytes from 65536 to 2^50, or 0 for no limit")
        }
        return bytes
    }

    private static func write(_ grants: [RemainingGrant], to json: inout JSONWriter) {
        guard !grants.isEmpty else { return }
        json.name("remaining_grants")
        json.beginArray()
        for grant in grants {
            json.beginObject()
            if grant.isToken { json.field("token", grant.holder) } else { json.field("role", grant.holder) }
            json.field("resource", grant.resource)
            json.endObject()
        }
        json.endArray()
    }

    static func sharding(_ body: AuthRequestBody, isUpdate: Bool) throws(Problem) -> Sharding? {
        func number(_ name: String, in range: ClosedRange<Int>) throws(Problem) -> Int? {
            guard let value = body.json[name], value != .null else { return nil }
            guard !isUpdate else {
                throw Problem.invalid(
                    name, "can't be changed: create another namespace, and export and import")
            }
            guard let number = value.integer.map({ Int($0) }), range.contains(number) else {
                throw Problem.invalid(name, "must be from \(range.lowerBound) to \(range.upperBound)")
            }
            return number
        }
        let (count, depth) = (
            try number("shards", in: Sharding.counts), try number("depth", in: Sharding.depths)
        )
        guard depth == nil || count ?? 1 > 1 else {
            throw Problem.invalid("depth", "needs at least two shards")
        }
        return count.map { count in Sharding { ($0.count, $0.depth) = (count, depth ?? 0) } }
    }

    static func namespaceName(_ request: RequestContext, orShard: Bool = false) throws(Problem)
        -> String
    {
        let name = try request.name("namespace name")
        guard Namespace.isValidName(orShard ? Namespace.split(name).namespace : name) else {
            throw Problem(.badRequest, "a namespace name \(Namespace.nameRule)")
        }
        guard name != Namespace.defaultName else {
            throw Problem(
                .badRequest, "the namespace 'default' always exists, on all members: see GET /members")
        }
        return name
    }

    /// Describes a namespace, given its catalogue entries, or a single shard.
    private static func write(_ shards: [Namespace], withGroups: Bool = false, to json: inout JSONWriter) {
        let first = shards[0]
        if shards.count == 1 {
            writeGroup(first, to: &json)
        } else {
            json.field("name", first.baseName)
            writeReplicas(of: shards, to: &json)
        }
        json.field("replicas", shards.map(\.replicaCount).min() ?? 0)
        json.field("pinned", shards.allSatisfy(\.isPinned))
        json.field("shards", first.sharding.count)
        if first.sharding.depth > 0 { json.field("depth", first.sharding.depth) }
        if first.maxBytes > 0 { json.field("max_bytes", first.maxBytes) }
        json.field("created_at", first.createdAt.rfc3339)
        guard withGroups, shards.count > 1 else { return }
        json.name("groups")
        json.beginArray()
        for shard in shards {
            json.beginObject()
            writeGroup(shard, to: &json)
            json.endObject()
        }
        json.endArray()
    }

    static func writeGroup(_ entry: Namespace, to json: inout JSONWriter) {
        json.field("name", entry.name)
        writeReplicas(of: [entry], to: &json)
        if entry.isMoving { json.field("reason", "\(entry.moveReason)") }
        json.field("group", entry.group.rawValue)
    }

    private static func writeReplicas(of shards: [Namespace], to json: inout JSONWriter) {
        func nodes(_ isListed: (ReplicaAssignment) -> Bool) -> [String] {
            var seen: Set<NodeID> = []
            return shards.flatMap(\.replicas).filter { isListed($0) && seen.insert($0.node).inserted }
                .sorted { $0.node < $1.node }.map(\.nodeName)
        }
        let isMoving = shards.contains(where: \.isMoving)
        let state: String =
            shards.contains(where: \.isRestoring) ? "restoring" : isMoving ? "moving" : "ready"
        json.field("state", shards.allSatisfy(\.isReady) ? state : "creating")
        json.field("nodes", nodes { !$0.isLeaving })
        json.field("joining", nodes { !$0.isLeaving && !$0.isVoter })
        json.field("leaving", nodes(\.isLeaving))
    }
}

extension HTTPAPI {
    /// Converts a rejected change of a namespace to an HTTP error.
    package static func problem(_ rejection: NamespaceRejection) -> Problem {
        switch rejection {
        case .notFound(let name):
            Problem(.namespaceNotFound, "there is no namespace '\(readable(name.utf8))'")
        case .exists(let name):
            Problem(
                .alreadyExists,
                """
                the namespace '\(name)' exists with other settings: change them with PATCH or parley \
                ns set; its shards can't be changed
                """
            )
        case .notReady(let name):
            Problem(
                .namespaceUnavailable,
                "the namespace '\(name)' is still being created, which needs all of its nodes")
        case .tooFewNodes(let available, let full):
            Problem.invalid(
                "replicas",
                "is more than the number of nodes that can take one, which is \(available)"
                    + (full == 0 ? "" : "; \(full) already host \(Store.Limits.replicasPerNode) replicas"))
        case .unknownNode(let node):
            Problem(.memberNotFound, "there is no member '\(node)'").with("member", .text(node))
        case .nodeFull(let node):
            Problem(.quotaExceeded, "\(node) already hosts \(Store.Limits.replicasPerNode) replicas")
        case .tooMany:
            Problem(.quotaExceeded, "a cluster can have at most \(Store.Limits.groups) namespaces and shards")
        case .noCapacity(let name, let node, let resource):
            Problem(
                .quotaExceeded, "a replica of '\(name)' does not fit on \(node), which \(shortage(resource))"
            )
            .with("member", .text(node))
        case .overLimit(let maximum, let used):
            Problem(
                .quotaExceeded,
                "the write would exceed the namespace's size limit of \(maximum) bytes, or its shard's "
                    + "share; \(used) are in use: delete data, or have an administrator raise max_bytes"
            ).with("max_bytes", .number(UInt64(maximum)))
        case .needsConfirmation(let name):
            Problem(
                .confirmationNeeded,
                "this replaces the data of the namespace '\(name)', which exists: repeat its name in confirm")
        case .noRestore(let name): Problem(.restoreNotFound, "no restore of '\(name)' is known")
        case .restoreConflict(let reason): Problem(.restoreConflict, reason)
        case .nodeDraining(let node): Problem.invalid("nodes", "names \(node), which is draining")
        case .noReplacement(let name, let node):
            Problem(
                .unsafeMembership,
                """
                without \(node), no node could take a replica of '\(name)': add a node with room for it, or \
                lower its replicas
                """
            )
        case .needsNodes(let name, let nodes, let unreachable, let isMoving):
            Problem(
                .unsafeMembership,
                "the namespace '\(name)' could lose its quorum without \(nodes.joined(separator: ", ")): "
                    + advice(for: name, unreachable: unreachable, isMoving: isMoving))
        }
    }

    private static func shortage(_ resource: NodeResource?) -> String {
        let others: String = "add a node, or use fewer shards or replicas"
        switch resource {
        case .memory: return "has too little memory: raise its --memory-limit, \(others)"
        case .disk: return "has too little free disk space: enlarge its volume, \(others)"
        case .descriptors: return "has too few file descriptors: raise its limit (ulimit -Hn), \(others)"
        case nil: return "has not reported its capacity: wait until it is ready"
        }
    }

    private static func advice(for name: String, unreachable: [String], isMoving: Bool) -> String {
        let recovery: String = "parley ns recover \(Namespace.split(name).namespace)"
        if !unreachable.isEmpty {
            return
                "first start \(unreachable.joined(separator: ", ")), which can't be reached; if most of its "
                + "replicas are gone for good, first run \(recovery)"
        }
        return isMoving
            ? "wait until GET /ns/\(name) shows that its replicas have moved, or move them to nodes that work"
            : "first move its replicas with parley members drain or PATCH /ns/\(name), or delete it"
                + "; a move needs a running quorum, so if that is lost for good, first run \(recovery)"
    }
}
