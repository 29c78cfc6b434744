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
        guard isLimited(handle) else { return true }
        return admit(request, on: route, as: principal.map { .user($0.user) } ?? consumer(on: handle), handle)
    }

    /// Like ``admit(_:on:by:_:)``, for a request that this node relays or merges. It counts only here, and
    /// once.
    func admitRelayed(_ request: Request, by user: String?, _ handle: RequestHandle) -> Bool {
        guard isLimited(handle) else { return true }
        let (api, route) = (responder.nativeAPI, responder.nativeAPI.route(of: request))
        let consumer: RateLimitKey =
            user.map { .user($0) } ?? .address(transport.connectionInfo(of: handle).address)
        guard admit(request, on: route, as: consumer, handle, isRelayed: true) else { return false }
        guard api.isWatch(request) || api.longestWait(of: request) > .zero else { return true }
        return mayBegin(
            api.isWatch(request) ? .watch : .waiter, as: consumer, on: handle, api.traits(of: request))
    }

    /// Returns whether a request of another API is within its client's limits on requests and bytes.
    func admit(bytes: Int, as consumer: RateLimitKey) -> Bool {
        guard let limits = limits(of: consumer) else { return true }
        let number = usage.meters.account(of: consumer, accounting.accounts, at: now)
        return usage.meters.begin(number, size: bytes, limits, at: now) == nil
    }

    /// Counts the response to such a request.
    func charge(bytes: Int, as consumer: RateLimitKey) {
        guard let limits = limits(of: consumer) else { return }
        let number = usage.meters.account(of: consumer, accounting.accounts, at: now)
        usage.meters.charge(number, size: bytes, limits, at: now)
    }

    private func isLimited(_ handle: RequestHandle) -> Bool {
        !core.node.replica.keyspace.access.limits.isEmpty && transport.origin(of: handle) == nil
    }

    private func admit(
        _ request: Request, on route: RouteIndex?, as consumer: RateLimitKey, _ handle: RequestHandle,
        isRelayed: Bool = false
    ) -> Bool {
        guard let connection = accounting.connection(of: handle) else { return true }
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
        // A denied request has no route, and is never exempt.
        if route != nil,
            responder.nativeAPI.isLeaseTraffic(request, in: isRelayed ? nil : core.node.replica.keyspace)
        {
            return true
        }
        reject(handle, exceeded, consumer, responder.api.traits(of: request))
        return false
    }

    /// Returns whether the client may start another long-lived request, and rejects the request if not.
    func mayBegin(_ task: RateLimiter.LongRequestKind, on handle: RequestHandle, _ traits: RequestTraits)
        -> Bool
    {
        !isLimited(handle) || mayBegin(task, as: consumer(on: handle), on: handle, traits)
    }

    private func mayBegin(
        _ task: RateLimiter.LongRequestKind, as consumer: RateLimitKey, on handle: RequestHandle,
        _ traits: RequestTraits
    ) -> Bool {
        guard let connection = accounting.connection(of: handle), let limits = limits(of: consumer) else {
            return true
        }
        let number = accounting.account(of: connection)
        let exceeded = usage.meters.begin(task, on: connection, number, limits) { accounting.isBusy($0) }
        if let exceeded { reject(handle, exceeded, consumer, traits) }
        return exceeded == nil
    }

    private func consumer(on handle: RequestHandle) -> RateLimitKey {
        callers[handle].map { .user($0.principal.user) }
            ?? .address(transport.connectionInfo(of: handle).address)
    }

    func limits(of consumer: RateLimitKey) -> RateLimits? {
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
