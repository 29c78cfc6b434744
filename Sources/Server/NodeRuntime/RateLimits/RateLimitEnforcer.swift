import API
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

/// Rejects requests that exceed the limits of their user, or of their address if they have no user.
final class RateLimitEnforcer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let callers: Callers
    private let accounting: any ConnectionAccounting
    private let responder: Responder
    /// Each client's usage, while rate limits are set.
    private let usage: SharedUsage

    /// The limits apply per node, so all of its replicas count together.
    private final class SharedUsage { var meters = RateLimiter() }

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport, callers: Callers,
        accounting: any ConnectionAccounting, responder: Responder, sharing other: RateLimitEnforcer? = nil
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.callers = callers
        self.accounting = accounting
        self.responder = responder
        usage = other?.usage ?? SharedUsage()
    }

    /// Returns whether a request is within its client's rate limits, and rejects it if not. Unauthorized
    /// requests count too.
    func admit(
        _ request: Request, on route: RouteIndex?, by principal: Principal? = nil, _ handle: RequestHandle
    ) -> Bool {
        guard !core.node.replica.keyspace.access.limits.isEmpty,
            let connection = accounting.connection(of: handle)
        else { return true }
        let consumer = principal.map { .user($0.user) } ?? consumer(on: handle)
        guard let limits = limits(of: consumer) else {
            accounting.assign(connection, to: 0)
            return true
        }
        let number = usage.meters.account(of: consumer, accounting.accounts, at: now)
        let isOwn = accounting.account(of: connection) == number
        accounting.assign(connection, to: number)
        let exceeded = usage.meters.begin(
            on: connection, number, accounting.account(number), size: request.body.count, isCounted: isOwn,
            limits, at: now)
        guard let exceeded, route?.entry.isRateLimitExempt != true else { return true }
        reject(handle, exceeded, consumer, responder.api.traits(of: request))
        return false
    }

    /// Returns whether the client may start another long-lived request, and rejects the request if not.
    func mayBegin(_ task: RateLimiter.LongRequestKind, on handle: RequestHandle, _ traits: RequestTraits)
        -> Bool
    {
        guard !core.node.replica.keyspace.access.limits.isEmpty,
            let connection = accounting.connection(of: handle)
        else { return true }
        let (consumer, number) = (consumer(on: handle), accounting.account(of: connection))
        guard let limits = limits(of: consumer) else { return true }
        let exceeded = usage.meters.begin(task, on: connection, number, limits) { accounting.isBusy($0) }
        if let exceeded { reject(handle, exceeded, consumer, traits) }
        return exceeded == nil
    }

    private func consumer(on handle: RequestHandle) -> RateLimitKey {
        callers[handle].map { .user($0.principal.user) }
            ?? .address(transport.connectionInfo(of: handle).address)
    }

    private func limits(of consumer: RateLimitKey) -> RateLimits? {
        let limits = core.node.replica.keyspace.access.limits
        if case .user(let name) = consumer, let own = limits[name] { return own }
        return limits[RateLimits.defaultUser]
    }

    private func reject(
        _ handle: RequestHandle, _ exceeded: LimitExceeded, _ consumer: RateLimitKey, _ traits: RequestTraits
    ) {
        var problem = Problem(
            .rateLimited,
            "rate limit exceeded for \(consumer.name) on this node (\(exceeded.limit): \(exceeded.maximum))"
        )
        .with("limit", .text(exceeded.limit)).with("most", .number(UInt64(exceeded.maximum)))
        problem.retryAfter = exceeded.retryAfter
        problem.closesConnection = exceeded.limit == "connections"
        responder.send(
            handle, responder.api.problem(problem, traits: traits, context: core.responseContext()))
    }
}
