// The authorization requirement of each route, declared once in the route table.

package import HTTP
import Primitives
public import Store

/// The permission that a route requires before it is handled. Each operation of a write is authorized again
/// when it is applied.
public enum RouteAuthorization: Sendable, Equatable {
    /// The part of the request that names the resource.
    public enum ResourceSource: Sendable, Equatable {
        /// The URL path names the resource. If the path has no name, or resources of this kind are unnamed,
        /// the request covers all resources of the kind.
        case path
        /// The request names no specific resource, as in a listing. Results that the client may not read are
        /// filtered out, and forbidden operations are rejected individually.
        case some
        /// A query parameter names the resource. Without that parameter, the request covers all resources of
        /// the kind.
        case parameter(Parameter)
        /// The `prefix` parameter selects the resources. Without that parameter, the request covers all
        /// resources of the kind.
        case prefix
        /// The path has a task ID, and the permission is checked against that task's kind.
        case task
        /// The permission is checked against the recipients of the messages in the request body.
        case recipients
        /// A namespace's owner needs no permission to see it, so ``NamespaceQuery`` makes the check.
        case namespaces
    }

    /// The route is public.
    case anonymous
    /// Any authenticated client is allowed.
    case authenticated
    /// The client needs this permission.
    case permission(Permission, ResourceKind, ResourceSource)

    static func read(_ kind: ResourceKind, _ source: ResourceSource = .path) -> RouteAuthorization {
        .permission(.read, kind, source)
    }
    static func write(_ kind: ResourceKind, _ source: ResourceSource = .path) -> RouteAuthorization {
        .permission(.write, kind, source)
    }
    static func watch(_ kind: ResourceKind, _ source: ResourceSource = .path) -> RouteAuthorization {
        .permission(.watch, kind, source)
    }
    static func acquire(_ kind: ResourceKind, _ source: ResourceSource = .path) -> RouteAuthorization {
        .permission(.acquire, kind, source)
    }
    static func admin(_ kind: ResourceKind) -> RouteAuthorization { .permission(.admin, kind, .path) }

    /// Returns the route authorization for the permission that the action type declares.
    static func of<A: AuthorizedAction>(_: A.Type, _ source: ResourceSource = .path) -> RouteAuthorization {
        let permission = A().permission
        return .permission(permission.permission, permission.kind, source)
    }

    /// Returns the route authorization for a lock action, applied to locks, elections or semaphores according
    /// to `kind`.
    static func of<A: LockAction>(_: A.Type, _ kind: LockKind) -> RouteAuthorization {
        .permission(A().permission.permission, kind.resourceKind, .path)
    }
}

extension RouteEntry {
    /// The requirement as the OpenAPI document shows it, such as `write kv`, `identity` or `none`.
    public var permission: String {
        switch authorization {
        case .anonymous: "none"
        case .authenticated: "identity"
        case .permission(let permission, let kind, _): "\(permission) \(kind)"
        }
    }
}

extension Plan {
    /// Whether the request may need more permissions than its route and query show.
    package var addsPermissions: Bool {
        if case .secret(let secret) = self { secret.importsCostlyHash } else { !senders.isEmpty }
    }
}

extension HTTPAPI {
    /// Returns the permissions that a request needs: nil for a public route, or an empty list if
    /// authentication is enough. The permission for a task depends on the task's kind.
    package func requiredPermissions(
        of request: HTTP.Request, _ plan: Plan, on route: RouteIndex, kindOf: (TaskID) -> String?
    ) -> [RequiredPermission]? {
        switch route.entry.authorization {
        case .anonymous: return nil
        case .authenticated:
            guard case .secret(let secret) = plan, secret.importsCostlyHash else { return [] }
            return [RequiredPermission(.admin, .auth)]
        case .permission(_, _, .namespaces): return []
        case .permission(let action, let kind, .recipients):
            return plan.recipients.map { RequiredPermission(action, kind, $0) } + senderPermissions(of: plan)
        case .permission(let action, let kind, .some): return [RequiredPermission(action, kind, .some)]
        case .permission(let action, let kind, .path):
            guard kind.hasNames, let name = capture(of: request, on: route.entry) else {
                return [RequiredPermission(action, kind)] + senderPermissions(of: plan)
            }
            if kind == .services { return [.service(action, String(decoding: name, as: UTF8.self))] }
            guard kind == .participants else { return [RequiredPermission(action, kind, .name(name))] }
            // Also require write permission on each recipient of any messages that the request sends, as a
            // participant step does. The recipient `*` means all nodes.
            let inboxPermission = RequiredPermission(action, kind, inbox(name))
            return [inboxPermission]
                + (plan.recipients.map { RequiredPermission(.write, kind, $0) } + senderPermissions(of: plan))
                .filter { $0 != inboxPermission }
        case .permission(let action, let kind, .task):
            let name = capture(of: request, on: route.entry).map { String(decoding: $0, as: UTF8.self) } ?? ""
            let permission = TaskID(name).flatMap(kindOf).map {
                RequiredPermission(action, kind, $0).concealed
            }
            return [permission ?? RequiredPermission(action, kind, .some)]
        case .permission(let action, let kind, .parameter(let parameter)):
            let name = (try? Parameters(request.query, of: route.entry))?[parameter]
            return [RequiredPermission(action, kind, name.map { .name($0) } ?? .whole)]
        case .permission(let action, let kind, .prefix):
            let prefix = (try? Parameters(request.query, of: route.entry))?[.prefix]
            return [RequiredPermission(action, kind, .all(prefix.map { .prefix($0) } ?? .all))]
        }
    }

    /// Only a client that may receive as a participant may send as one. This node's name is the default, and
    /// says only where the message was sent.
    private func senderPermissions(of plan: Plan) -> [RequiredPermission] {
        Set(plan.senders).sorted().filter { $0 != settings.nodeName }.map {
            RequiredPermission(.acquire, .participants, Self.inbox($0))
        }
    }

    private func inbox(_ name: [UInt8]) -> String { Self.inbox(String(decoding: name, as: UTF8.self)) }

    /// Returns the canonical inbox name. A node's inbox may also be written as `node:n1`.
    package static func inbox(_ name: String) -> String {
        // Converting a name again must not lead to another inbox than the one that was authorized.
        var rest: Substring = name[...]
        while rest.hasPrefix("node:") { rest = rest.dropFirst(5) }
        return String(rest)
    }
}

extension Plan {
    private var sentMessages: [MessagePlan] {
        switch self {
        case .message(let plan): [plan]
        case .messages(let plans, _): plans
        case .write(let plan): plan.sending?.messages ?? []
        default: []
        }
    }

    /// The `from` of each message or broadcast that the request sends.
    fileprivate var senders: [String] {
        if case .broadcast(let plan) = self { return [plan.sender] }
        if case .write(let plan) = self, case .operation(.coordinate(.announce(let sent))) = plan.change {
            return [sent.sender]
        }
        return sentMessages.map(\.from)
    }

    /// The recipients of the messages that the request sends.
    fileprivate var recipients: [ResourceScope] {
        // Only collect the recipients' names here. Validating the messages is not part of authorization.
        return sentMessages.flatMap { plan in
            plan.to == .all ? [ResourceScope.whole] : plan.names.map { ResourceScope.name(HTTPAPI.inbox($0)) }
        }
    }
}
