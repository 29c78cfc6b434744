// How much somebody may use of this node is looked at before his request is carried out.
import API
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// Whether a request is within the limits of whoever sends it, who may have no right to it; else it was
    /// refused.
    func isWithinLimits(
        _ request: Request, on route: RoutePlace?, by who: Principal? = nil, _ connection: ConnectionID
    ) -> Bool {
        guard !node.replica.keyspace.access.limits.isEmpty else { return true }
        let consumer = who.map { .user($0.user) } ?? consumer(on: connection)
        guard let limits = limits(of: consumer) else {
            server.assign(connection, to: 0)
            return true
        }
        let number = meters.account(of: consumer, server.accounts, at: now)
        let isOwn = server.account(of: connection) == number
        server.assign(connection, to: number)
        let excess = meters.begin(
            on: connection, number, server.account(number), size: request.body.count, isCounted: isOwn,
            limits, at: now)
        guard let excess, route?.entry.isUrgent != true else { return true }
        refuse(connection, excess, consumer, api.traits(of: request))
        return false
    }

    /// Whether a request may go on for long; else it was refused.
    func mayBegin(_ task: Meters.Task, on connection: ConnectionID, _ traits: RequestTraits) -> Bool {
        guard !node.replica.keyspace.access.limits.isEmpty else { return true }
        let (consumer, number) = (consumer(on: connection), server.account(of: connection))
        guard let limits = limits(of: consumer) else { return true }
        let excess = meters.begin(task, on: connection, number, limits) { server.isWaiting($0) }
        if let excess { refuse(connection, excess, consumer, traits) }
        return excess == nil
    }

    private func consumer(on connection: ConnectionID) -> Consumer {
        callers[connection].map { .user($0.who.user) } ?? .address(server.visitor(of: connection).address)
    }

    private func limits(of consumer: Consumer) -> UseLimits? {
        let limits = node.replica.keyspace.access.limits
        if case .user(let name) = consumer, let own = limits[name] { return own }
        return limits[UseLimits.everybody]
    }

    private func refuse(
        _ connection: ConnectionID, _ excess: Excess, _ consumer: Consumer, _ traits: RequestTraits
    ) {
        var problem = Problem(
            .rateLimited, "\(consumer.name) may use each node up to \(excess.limit): \(excess.most)"
        )
        .with("limit", .text(excess.limit)).with("most", .number(UInt64(excess.most)))
        problem.retryAfter = excess.pause
        problem.closes = excess.limit == "connections"
        answer(connection, api.problem(problem, traits: traits, context: context()))
    }
}
