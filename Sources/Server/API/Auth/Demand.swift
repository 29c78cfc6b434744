// What a request needs of whoever sends it: said once, at its line of the route table.

package import HTTP
import Primitives
public import Store

/// The rights that a route asks for before anything is done. What a write does is looked at again where it is
/// applied, operation by operation.
public enum Demand: Sendable, Equatable {
    /// Where a request names what it is about.
    public enum Place: Sendable, Equatable {
        /// In the path; without a name there, or where things of the kind have none, it is about all of them.
        case path
        /// About none in particular: what may not be seen is left out, and what may not be done refused.
        case some
        /// In a parameter; without it, it is about all.
        case parameter(Parameter)
        /// By how the names begin that a parameter says; without it, it is about all.
        case prefix
        /// In the path stands a task, which is of a kind.
        case task
        /// Those whom the messages in its body are for.
        case recipients
    }

    /// Nothing: it is for everybody.
    case nothing
    /// To be known.
    case identity
    /// This right.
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
    /// What it needs, as the interface's description says it: `write kv`, `identity` or `none`.
    public var right: String {
        switch demand {
        case .nothing: "none"
        case .identity: "identity"
        case .right(let right, let kind, _): "\(right) \(kind)"
        }
    }

    /// Whether it is about users, roles and tokens, which are kept from strangers as soon as there are any.
    public var isAboutAccess: Bool { pattern == "/auth" || pattern.hasPrefix("/auth/") }
}

extension NativeAPI {
    /// The rights that a request needs, as its route says; nil: it is for everybody. Without any right its
    /// sender has to be known. The right to a task depends on its kind.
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
            // A step sends messages too, and `*` in the path stands for all nodes.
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

    /// The name of an inbox: that of a node may be said as `node:n1`.
    static func inbox(_ name: String) -> String { name.hasPrefix("node:") ? String(name.dropFirst(5)) : name }
}

extension Plan {
    /// Everybody whom its messages are for.
    fileprivate var recipients: [Reach] {
        let plans: [MessagePlan] =
            switch self {
            case .message(let plan): [plan]
            case .messages(let plans, _): plans
            case .write(let plan): plan.message.map { [$0] } ?? []
            case .local(let plan): if case .step(let step) = plan.view { step.messages } else { [] }
            default: []
            }
        // What can't be read is refused for that.
        return plans.flatMap { plan in
            plan.to == .all ? [Reach.whole] : plan.names.map { Reach.name(NativeAPI.inbox($0)) }
        }
    }
}
