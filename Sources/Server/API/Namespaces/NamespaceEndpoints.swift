// Routes that list, create, move and delete namespaces.

import HTTP
import JSON
import Primitives
package import Store

extension RouteEntry {
    static let namespaces: [RouteEntry] = [
        RouteEntry(
            "listNamespaces", .get, "/ns", .read(.cluster, .namespaces),
            Parameter.freshness + [.limit, .cursor, .health]
        ) {
            api, request throws(Problem) in
            try NamespaceQuery(pageOf: request, api).plan(request, api)
        },
        RouteEntry(
            "getNamespace", .get, "/ns/{namespace}", .read(.cluster, .namespaces),
            Parameter.freshness + [.health]
        ) {
            api, request throws(Problem) in
            try NamespaceQuery(name: namespaceName(request, orShard: true)).plan(request, api)
        }
        .errors(.namespaceNotFound),
        place("putNamespace", .put)
            .audited(as: .newNamespace)
            .readingBody().errors(.badJSON, .invalid, .memberNotFound, .alreadyExists),
        place("changeNamespace", .patch)
            .readingBody()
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
        .audited(as: .deletedNamespace)
        .errors(.namespaceNotFound),
    ]
    .scope(.cluster)
    .setting(
        .namespace, at: "/ns/{namespace}",
        statusFields: [
            "state", "joining", "leaving", "reason", "group", "groups", "created_at", "used_bytes",
            "availability", "leader", "size_bytes", "requests_per_second",
        ])

    private static func place(_ name: String, _ method: HTTP.Method) -> RouteEntry {
        write(name, method, "/ns/{namespace}", .of(PutNamespace.self), Parameter.routing) {
            api, request throws(Problem) in
            let name: String = try namespaceName(request, orShard: method == .patch)
            let body: AuthRequestBody = try AuthRequestBody(
                request, api, ["replicas", "nodes", "shards", "depth", "max_bytes", "leader_zone", "pinned"])
            if method == .patch, let action = try division(body, of: name) {
                return try plan(action, method, request, api, allowsHold: false) { describe($0.output) }
            }
            let action: PutNamespace = try placement(body, of: name, isUpdate: method == .patch)
            return try plan(action, method, request, api, allowsHold: false) { describe($0.output) }
        }
    }

    private static func describe(_ change: NamespaceChange) -> ResponseBody {
        .json(change.isNew ? 201 : 200) { NamespaceWriter().write(change.shards, to: &$0) }
    }

    /// Returns nil unless the body has shards or a depth.
    private static func division(_ body: AuthRequestBody, of name: String) throws(Problem) -> DivideNamespace?
    {
        guard let sharding = try sharding(body) else { return nil }
        guard Namespace.isValidName(name) else {
            throw Problem.invalid("shards", "applies to a whole namespace, not to one shard")
        }
        // A division can be refused after it has begun, and must then have changed nothing.
        if let other = body.json.members?.first(where: { $0.name != "shards" && $0.name != "depth" }) {
            throw Problem.invalid(other.name, "can't be changed together with shards: use two requests")
        }
        var action: DivideNamespace = DivideNamespace()
        action.name = name
        action.count = sharding.count
        action.depth = sharding.depth > 0 ? sharding.depth : nil
        return action
    }

    private static func placement(_ body: AuthRequestBody, of name: String, isUpdate: Bool)
        throws(Problem) -> PutNamespace
    {
        var action: PutNamespace = PutNamespace()
        action.name = name
        action.isUpdate = isUpdate
        action.maxBytes = try maxBytes(body.json["max_bytes"], of: action.name)
        action.leaderZone = try leaderZone(body, of: action.name)
        action.sharding = try sharding(body)
        action.replicaCount = try replicaCount(body.json["replicas"])
        action.nodes = try pinnedNodes(body)
        if body.json["pinned"] != nil, action.listsNodesOfAllShards { return action }
        guard let count = action.nodes?.count else {
            guard isUpdate, action.replicaCount == nil, action.maxBytes == nil, action.leaderZone == nil
            else {
                return action
            }
            throw Problem.invalid("replicas", "is required, unless nodes, max_bytes or leader_zone is given")
        }
        guard Namespace.replicaCounts.contains(count), action.replicaCount ?? count == count else {
            throw Problem.invalid("nodes", "must name 1, 3 or 5 different nodes, one for each replica")
        }
        return action
    }

    /// With `"pinned":false`, as in the result of a GET, `nodes` only reports where the replicas are.
    private static func pinnedNodes(_ body: AuthRequestBody) throws(Problem) -> [String]? {
        guard let pinned = body.json["pinned"] else { return try body.names("nodes") }
        if pinned.bool == false { return nil }
        guard pinned.bool == true, let nodes = try body.names("nodes") else {
            throw Problem.invalid("pinned", "must be false, or true together with nodes")
        }
        return nodes
    }

    static func leaderZone(_ body: AuthRequestBody, of name: String) throws(Problem) -> String? {
        guard body.json["leader_zone"] != nil else { return nil }
        guard Namespace.split(name).shard == nil else {
            throw Problem.invalid("leader_zone", "applies to a whole namespace, not to one shard")
        }
        let zone: String = try body.text("leader_zone") ?? ""
        guard zone.isEmpty || NodeReport.isValidZone(zone) else {
            throw Problem.invalid("leader_zone", NodeReport.zoneRule)
        }
        return zone
    }

    static func replicaCount(_ value: JSONValue?) throws(Problem) -> Int? {
        guard let value else { return nil }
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
        guard let bytes = value.integer.map({ Int($0) }),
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

    static func sharding(_ body: AuthRequestBody) throws(Problem) -> Sharding? {
        func number(_ name: String, in range: ClosedRange<Int>) throws(Problem) -> Int? {
            guard let value = body.json[name] else { return nil }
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
                .badRequest,
                "the namespace 'default' always exists, on all members, and can't be divided into shards: "
                    + "see GET /members, and /placement for its leader_zone")
        }
        return name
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
                ns set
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
                    + "share; \(used) are in use: delete data, or have an administrator raise max_bytes; "
                    + "if the namespace has room, retry in a second"
            ).with("max_bytes", .number(UInt64(maximum)))
        case .needsConfirmation(let name):
            Problem(
                .confirmationNeeded,
                "this replaces the data of the namespace '\(name)', which exists: repeat its name in confirm")
        case .noRestore(let name): Problem(.restoreNotFound, "no restore of '\(name)' is known")
        case .deletionPending(let name, let nodes):
            Problem(
                .alreadyExists,
                "the deletion of '\(name)' is pending, and \(nodes.joined(separator: ", ")) may still serve "
                    + "it: create it once they are back or have been removed")
        case .restoreConflict(let reason): Problem(.restoreConflict, reason)
        case .indivisible(let name, let reason):
            Problem.invalid("shards", "of '\(name)' were not changed, because \(reason)")
        case .unknownZone(let zone, let known):
            Problem.invalid(
                "leader_zone",
                "names '\(zone)', which has no node that can lead: "
                    + (known.isEmpty
                        ? "start the nodes with --zone" : "they are in \(known.joined(separator: ", "))"))
        case .nodeDraining(let node): Problem.invalid("nodes", "names \(node), which is draining")
        case .pinned(let name, let node):
            Problem(
                .unsafeMembership,
                """
                the namespace '\(name)' is pinned to \(node): first name other nodes with parley ns set \
                \(name) --nodes, or unpin it with --replicas
                """
            )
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
                + "replicas are gone for good, first run \(recovery), or restore it if all are"
        }
        return isMoving
            ? "wait until GET /ns/\(name) shows that its replicas have moved, or move them to nodes that work"
            : "first move its replicas with parley members drain or PATCH /ns/\(name), or delete it"
                + "; a move needs a running quorum, so if that is lost for good, first run \(recovery)"
    }
}

extension WritePlan {
    /// The namespace that this write deletes, if any.
    package var deletedNamespace: String? { action(DeleteNamespace.self)?.name }

    package var division: DivideNamespace? { action(DivideNamespace.self) }

    private func action<Wanted: Action>(_: Wanted.Type) -> Wanted? {
        // Comparing types is far cheaper than a cast that fails.
        guard case .act = responseKind, case .operation(let operation) = change,
            let action = operation.action, type(of: action) == Wanted.self
        else { return nil }
        return action as? Wanted
    }
}
