// Routes that list, create, move and delete namespaces.

import HTTP
import JSON
import Primitives
package import Store

extension RouteEntry {
    static let namespaces: [RouteEntry] = [
        list("listNamespaces", "/ns", .read(.cluster), named: \.name, write: { write($0, to: &$1) }) {
            (keyspace, cursor, limit) -> [Namespace] in keyspace.namespaces(after: cursor, limit: limit)
        },
        read("getNamespace", "/ns/{namespace}", .read(.cluster)) { _, request throws(Problem) in
            let name = try namespaceName(request)
            return .lookup { keyspace, _ in
                guard let namespace = keyspace.namespace(name) else {
                    return .rejected(.namespace(.notFound(name)))
                }
                return .json { write(namespace, to: &$0) }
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
                try plan(action, .delete, request, api, allowsHold: false) { _ in
                    .json { $0.field("deleted", name) }
                })
        }
        .errors(.namespaceNotFound),
    ]

    private static func place(_ name: String, _ method: HTTP.Method) -> RouteEntry {
        write(name, method, "/ns/{namespace}", .of(PutNamespace.self)) { (reply: Reply<PutNamespace>) in
            .json(reply.output.isNew ? 201 : 200) { write(reply.output.namespace, to: &$0) }
        } _: { api, request throws(Problem) in
            var action = PutNamespace()
            (action.name, action.isUpdate) = (try namespaceName(request), method == .patch)
            let body = try AuthRequestBody(request, api, ["replicas", "nodes"])
            action.replicaCount = try replicaCount(body.json["replicas"])
            action.nodes = try body.names("nodes")
            guard let count = action.nodes?.count else {
                guard action.isUpdate, action.replicaCount == nil else { return action }
                throw Problem.invalid("replicas", "is required, unless nodes is given")
            }
            guard Namespace.replicaCounts.contains(count), action.replicaCount ?? count == count else {
                throw Problem.invalid("nodes", "must name 1, 3 or 5 different nodes, one for each replica")
            }
            return action
        }
    }

    private static func replicaCount(_ value: JSONValue?) throws(Problem) -> Int? {
        guard let value, value != .null else { return nil }
        guard case .integer(let count) = value, Namespace.replicaCounts.contains(Int(count)) else {
            throw Problem.invalid("replicas", "must be 1, 3 or 5")
        }
        return Int(count)
    }

    private static func namespaceName(_ request: RequestContext) throws(Problem) -> String {
        let name = try request.name("namespace name")
        guard Namespace.isValidName(name) else {
            throw Problem(.badRequest, "a namespace name \(Namespace.nameRule)")
        }
        guard name != Namespace.defaultName else {
            throw Problem(
                .badRequest, "the namespace 'default' always exists, on all members: see GET /members")
        }
        return name
    }

    private static func write(_ namespace: Namespace, to json: inout JSONWriter) {
        json.field("name", namespace.name)
        json.field("state", !namespace.isReady ? "creating" : namespace.isMoving ? "moving" : "ready")
        json.field("replicas", namespace.replicaCount)
        json.field("nodes", namespace.desiredReplicas.map(\.nodeName))
        json.field("joining", namespace.desiredReplicas.filter { !$0.isVoter }.map(\.nodeName))
        json.field("leaving", namespace.replicas.filter(\.isLeaving).map(\.nodeName))
        json.field("group", namespace.group.rawValue)
        json.field("created_at", namespace.createdAt.rfc3339)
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
                "the namespace '\(name)' exists with other replicas: change them with PATCH or parley ns set"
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
            Problem(.quotaExceeded, "a cluster can have at most \(Store.Limits.namespaces) namespaces")
        case .needsNodes(let name, let nodes, let unreachable, let isMoving):
            Problem(
                .unsafeMembership,
                "the namespace '\(name)' could lose its quorum without \(nodes.joined(separator: ", ")): "
                    + advice(for: name, unreachable: unreachable, isMoving: isMoving))
        }
    }

    private static func advice(for name: String, unreachable: [String], isMoving: Bool) -> String {
        if !unreachable.isEmpty {
            return "first start or remove \(unreachable.joined(separator: ", ")), which can't be reached"
        }
        return isMoving
            ? "wait until GET /ns/\(name) shows that its replicas have moved, or move them to nodes that work"
            : "first move its replicas with PATCH /ns/\(name) or parley ns set, or delete it"
    }
}
