import API
import NodeServices
import Primitives
import Watches

/// Ends streams and long polls with an error when the node no longer learns of changes, so that their clients
/// fail over.
final class StaleClientReaper: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let streams: Streams
    private let waiters: Waiters
    private let responder: Responder
    private let staleness: StalenessPolicy
    private let longPolls: LongPollManager
    private let watches: WatchManager
    private let holds: HoldManager

    init(
        core: ReplicaCore, streams: Streams, responder: Responder, staleness: StalenessPolicy,
        longPolls: LongPollManager, watches: WatchManager, holds: HoldManager
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.streams = streams
        waiters = longPolls.waiters
        self.responder = responder
        self.staleness = staleness
        self.longPolls = longPolls
        self.watches = watches
        self.holds = holds
    }

    func endStaleClientsIfDue() { if deadline <= now { endStaleClients() } }

    var deadline: Instant {
        if waiters.isEmpty, watches.isEmpty, streams.count == 0, holds.isEmpty { return .never }
        return staleness.nextCheck
    }

    /// Ends the streams and waiting requests for which this node is too far behind.
    func endStaleClients() {
        staleness.recordCheck()
        for waiter in waiters.all where waiter.cause.needsCurrentState {
            guard let outage = staleness.outage(maxLag: waiter.cause.maxLag) else { continue }
            waiters.remove(waiter.handle)
            longPolls.fail(waiter, outage)
        }
        for handle in watches.handles {
            guard let outage = staleness.outage(maxLag: staleness.maxLag(on: handle)),
                let format = watches.format(of: handle)
            else { continue }
            watches.remove(handle)
            endStream(handle, format, outage)
        }
        // Events and messages from links need no quorum, so their streams are ended only if this node is
        // removed or out of service.
        let kinds: [StreamTopic.Kind] =
            [.lock, .service, .topic] + (staleness.permanentOutage == nil ? [] : [.events, .inbox])
        for (handle, format) in streams.all(of: kinds) {
            guard let outage = staleness.outage(maxLag: staleness.maxLag(on: handle)) else { continue }
            streams.remove(handle)
            endStream(handle, format, outage)
        }
        guard let outage = staleness.outage(maxLag: nil) else { return }
        // End the requests that keep a lease alive, but do not revoke the leases, so that their clients can
        // renew them at another node.
        for handle in holds.handles where staleness.permanentOutage != nil || !holds.canAwaitLeader(handle) {
            holds.end(handle, outage.code, outage.detail)
        }
    }

    private func endStream(_ handle: RequestHandle, _ format: WatchFormat, _ outage: StalenessPolicy.Outage) {
        let line = responder.api.lastLine(
            Problem(outage.code, outage.detail), format, context: core.responseContext())
        transport.endStream(handle, line)
    }
}

extension Waiter.Cause {
    /// Whether the request waits for a change of replicated state, with no short timeout of its own.
    fileprivate var needsCurrentState: Bool {
        switch self {
        case .change, .retry, .completion, .reply: true
        case .message(_, let needsQuorum): needsQuorum
        case .revision, .transition, .delivery, .backup, .transfer: false
        }
    }

    var maxLag: Instant.TimeAmount? {
        if case .change(let plan) = self { plan.freshness.maxLag } else { nil }
    }
}
