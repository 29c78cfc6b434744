// A node that does not learn of changes must not look as if there were none: it ends the streams and long
// polls of replicated state with an error, so that their clients fail over.
import API
import Consensus
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

extension NodeLoop {
    /// Why a waiting client is sent to another node.
    typealias Outage = (code: ProblemCode, detail: String)

    /// Why the node does not serve replicated state, however current its copy is; nil if it does.
    private var permanentOutage: Outage? {
        if let outOfService { return (.outOfService, outOfService.message(node: configuration.name)) }
        return isRemoved ? (.noLeader, "this node \(Self.removal): ask another one") : nil
    }

    /// When this node's copy was last known to be current. A leader without a quorum steps down.
    private var currentAsOf: Instant {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout Node) -> Instant? {
            node.replica.raft.isReady ? now : node.replica.currentAsOf
        }
        return read(&node) ?? startedAt
    }

    /// The time for bookmarks: changes after it may be unknown here.
    var bookmarkTime: WallTime {
        WallTime(milliseconds: wall.milliseconds - max(0, (now - currentAsOf).milliseconds))
    }

    /// When ``endStaleClients()`` is due.
    var stalenessDeadline: Instant {
        if waiters.isEmpty, watches.isEmpty, streams.count == 0, holds.isEmpty { return .never }
        return staleness.deadline(currentAsOf: permanentOutage == nil ? currentAsOf : .zero)
    }

    /// Returns why a client with this `max_lag` cannot go on waiting here, or nil if it can.
    func outage(maxLag: Instant.Span?) -> Outage? {
        if let permanentOutage { return permanentOutage }
        let lag = now - currentAsOf
        guard staleness.isExceeded(by: lag, maxLag: maxLag) else { return nil }
        return (
            lag < staleness.maximum ? .tooStale : .noQuorum,
            "no leader has confirmed this node's state for \(lag.milliseconds) ms: ask another node"
        )
    }

    /// Ends the streams and waiting requests for which this node is too far behind.
    func endStaleClients() {
        staleness.didCheck(at: now)
        for waiter in waiters.all where waiter.cause.needsCurrentState {
            guard let outage = outage(maxLag: waiter.cause.maxLag) else { continue }
            waiters.remove(waiter.connection)
            reject(waiter, outage)
        }
        for token in watches.tokens {
            let connection = ConnectionID(number: token)
            guard let outage = outage(maxLag: staleness.maxLag(on: connection)),
                let format = watches.format(of: token)
            else { continue }
            watches.remove(token)
            endStream(connection, format, outage)
        }
        // Events and messages travel without a quorum, but not to a node that is out of the cluster.
        let kinds: [StreamTopic.Kind] = permanentOutage == nil ? [.seat] : [.seat, .events, .inbox]
        for (connection, format) in streams.all(of: kinds) {
            guard let outage = outage(maxLag: staleness.maxLag(on: connection)) else { continue }
            streams.remove(connection)
            endStream(connection, format, outage)
        }
        guard let outage = outage(maxLag: nil) else { return }
        // The lease is left alone, so that the client can renew it at another node.
        for connection in holds.connections { endHold(of: connection, outage.code, outage.detail) }
    }

    /// Responds with an error to a request that was taken out of the waiters.
    func reject(_ waiter: Waiter, _ outage: Outage) {
        let connection = waiter.connection
        giveUp(waiter)
        server.watch(connection, false)
        switch waiter.cause {
        case .change(let plan): refuse(connection, outage.code, plan.traits, detail: outage.detail)
        case .turn(_, let plan): refuse(connection, outage.code, plan.traits, detail: outage.detail)
        case .end(let request, let plan, _):
            // The majority may have granted it meanwhile.
            refuse(connection, .outcomeUnknown, plan.traits, detail: outage.detail, requestID: request)
        default: preconditionFailure("the request does not wait for replicated state")
        }
    }

    private func endStream(_ connection: ConnectionID, _ format: WatchFormat, _ outage: Outage) {
        let line = api.lastLine(Problem(outage.code, outage.detail), format, context: context())
        server.endStream(connection, line, at: now, into: &inbound)
    }

    /// A long poll has timed out without a change. "Not modified" is a read like any other, and has to be as
    /// fresh as the client asked.
    func confirmUnchanged(_ plan: ReadPlan, _ waiter: Waiter) {
        var plan = plan
        plan.wait = nil
        let connection = waiter.connection
        if plan.freshness.level == .linearizable, drain == nil, permanentOutage == nil {
            let token = requests.insert(.read(connection, plan, since: now))
            return step(.read(token: token, deadline: now + staleness.minimum))
        }
        // A node that stops does not wait for a read round.
        let maxLag = plan.freshness.level == .linearizable ? .zero : waiter.cause.maxLag
        if let outage = outage(maxLag: maxLag) { return reject(waiter, outage) }
        attempt(plan, on: connection, given: .stale, since: now)
    }
}

extension Freshness {
    /// The `max_lag` of a stale read.
    var maxLag: Instant.Span? {
        if case .stale(let maxLag, _) = level { maxLag } else { nil }
    }
}

extension Waiter.Cause {
    /// Whether the request waits for a change of replicated state, with no short timeout of its own.
    fileprivate var needsCurrentState: Bool {
        switch self {
        case .change, .turn, .end: true
        case .revision, .transition, .message, .snapshot, .delivery, .backup, .transfer: false
        }
    }

    fileprivate var maxLag: Instant.Span? {
        if case .change(let plan) = self { plan.freshness.maxLag } else { nil }
    }
}
