// The authorization requirement of each route, declared once in the route table.

package import HTTP
import Primitives
public import Store

/// The permission that a route requires before it is handled. Each operation of a write is authorized again
/// when it is applied.
public enum Demand: Sendable, Equatable {
    /// The part of the request that names the resource.
    public enum Place: Sendable, Equatable {
        /// The path. If it has no name, or resources of this kind are unnamed, the request covers the whole
        /// kind.
        case path
        /// No specific resource. Unreadable results are filtered out, and forbidden operations are rejected
        /// individually.
        case some
        /// A query parameter. Without it the request covers the whole kind.
        case parameter(Parameter)
        /// The `prefix` parameter. Without it the request covers the whole kind.
        case prefix
        /// The kind of the task whose ID is in the path.
        case task
        /// The recipients of the messages in the body.
        case recipients
    }

    /// The route is public.
    case nothing
    /// Any authenticated client is allowed.
    case identity
    /// The client needs this permission.
    case right(Right, ThingKind, Place)

    static func read(_ kind: ThingKind, _ place: Place = .path) -> Demand { .right(.read, kind, place) }
    static func write(_ kind: ThingKind, _ place: Place = .path) -> Demand { .right(.write, kind, place) }
    static func watch(_ kind: ThingKind, _ place: Place = .path) -> Demand { .right(.watch, kind, place) }
    static func acquire(_ kind: ThingKind, _ place: Place = .path) -> Demand { .right(.acquire, kind, place) }
    static func admin(_ kind: ThingKind) -> Demand { .right(.admin, kind, .path) }

    /// The permission that an action declares.
    static func of<A: AuthorizedAction>(_: A.Type, _ place: Place = .path) -> Demand {
        let permission = A().permission
        return .right(permission.right, permission.kind, place)
    }

    /// The permission that a lock action declares, for one kind of lock.
    static func of<A: LockAction>(_: A.Type, _ kind: SeatKind) -> Demand {
        .right(A().permission.right, kind.things, .path)
    }
}

extension RouteEntry {
    /// The requirement as the OpenAPI document shows it, such as `write kv`, `identity` or `none`.
    public var right: String {
        switch demand {
        case .nothing: "none"
        case .identity: "identity"
        case .right(let right, let kind, _): "\(right) \(kind)"
        }
    }

    /// Whether the route concerns users, roles or tokens. These routes require authentication as soon as a
    /// user exists.
    public var isAboutAccess: Bool { pattern == "/auth" || pattern.hasPrefix("/auth/") }
}

extension NativeAPI {
    /// Returns the permissions that a request needs: nil for a public route, or an empty list if
    /// authentication is enough. The permission for a task depends on the task's kind.
    package func needs(
        of request: HTTP.Request, _ plan: Plan, on route: RoutePlace, kindOf: (TaskID) -> String?
    ) -> [Need]? {
        switch route.entry.demand {
        case .nothing: return nil
        case .identity:
            guard case .secret(let secret) = plan, secret.importsCostlyHash else { return [] }
            return [Need(.admin, .auth)]
        case .right(let right, let kind, .recipients):
            return plan.recipients.map { Need(right, kind, $0) }
        case .right(let right, let kind, .some): return [Need(right, kind, .some)]
        case .right(let right, let kind, .path):
            guard kind.hasNames, let name = capture(of: request, on: route.entry) else {
                return [Need(right, kind)]
            }
            guard kind == .participants else { return [Need(right, kind, .name(name))] }
            // A step also sends messages, and `*` in the path means all nodes.
            let own = Need(right, kind, inbox(name))
            return [own] + plan.recipients.map { Need(.write, kind, $0) }.filter { $0 != own }
        case .right(let right, let kind, .task):
            let name = capture(of: request, on: route.entry).map { String(decoding: $0, as: UTF8.self) } ?? ""
            let need = TaskID(name).flatMap(kindOf).map { Need(right, kind, $0).concealed }
            return [need ?? Need(right, kind, .some)]
        case .right(let right, let kind, .parameter(let parameter)):
            let name = (try? Parameters(request.query, of: route.entry))?[parameter]
            return [Need(right, kind, name.map { .name($0) } ?? .whole)]
        case .right(let right, let kind, .prefix):
            let prefix = (try? Parameters(request.query, of: route.entry))?[.prefix]
            return [Need(right, kind, .all(prefix.map { .prefix($0) } ?? .all))]
        }
    }

    private func inbox(_ name: [UInt8]) -> String { Self.inbox(String(decoding: name, as: UTF8.self)) }

    /// Returns the canonical inbox name. A node's inbox may also be written as `node:n1`.
    static func inbox(_ name: String) -> String { name.hasPrefix("node:") ? String(name.dropFirst(5)) : name }
}

extension Plan {
    /// The recipients of the plan's messages.
    fileprivate var recipients: [Reach] {
        let plans: [MessagePlan] =
            switch self {
            case .message(let plan): [plan]
            case .messages(let plans, _): plans
            case .write(let plan): plan.message.map { [$0] } ?? []
            case .local(let plan): if case .step(let step) = plan.view { step.messages } else { [] }
            default: []
            }
        // Malformed messages are rejected elsewhere.
        return plans.flatMap { plan in
            plan.to == .all ? [Reach.whole] : plan.names.map { Reach.name(NativeAPI.inbox($0)) }
        }
    }
}
