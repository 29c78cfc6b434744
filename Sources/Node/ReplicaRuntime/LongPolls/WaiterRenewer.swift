import API
import NodeServices
import Primitives
import Store

/// Renews the leases of the requests that wait in the replicated state, for as long as their clients are
/// connected to this node. All requests of one lifetime share a lease, and thus one log entry per interval.
final class WaiterRenewer: EnvironmentAccess {
    private struct SharedLease {
        let id: RequestID
        /// May include requests whose clients have left since the last renewal.
        var requests: Set<RequestID> = []
        var renewAt: Instant
    }

    /// The key of the requests without a lease, which get one when the format level is raised.
    private static let noLifetime: Int64 = 0
    private static let maxInterval: Int64 = 10_000
    /// After a node's failure, this collects many clients' retries in one renewal.
    private static let shortDelay: Instant.TimeAmount = .milliseconds(100)
    /// Keeps a renewal within ``LeaseTraffic/maxBytes``.
    private static let maxJoining: Int = 400

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let waiters: Waiters
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let longPolls: LongPollManager
    /// By lifetime in milliseconds.
    private var leases: [Int64: SharedLease] = [:]
    private(set) var deadline: Instant = .never
    /// When the last renewal that is known to be applied was submitted. Later entries did not exist then.
    private(set) var confirmedAt: Instant = .zero

    init(core: ReplicaCore, responder: Responder, submitter: CommandSubmitter, longPolls: LongPollManager) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        waiters = longPolls.waiters
        self.responder = responder
        self.submitter = submitter
        self.longPolls = longPolls
    }

    /// Starts renewing a request. One that `isRepeat` has not been renewed since its client left.
    func add(_ request: RequestID, isRepeat: Bool) {
        let lifetime: Int64 = core.keyspace.coordination.lease(ofWaiter: request)?.lifetime ?? Self.noLifetime
        if leases[lifetime] == nil {
            leases[lifetime] = SharedLease(id: core.nextRequestID(), renewAt: .never)
        }
        leases[lifetime]?.requests.insert(request)
        schedule(lifetime, in: isRepeat ? Self.shortDelay : Self.interval(of: lifetime))
    }

    func remove(_ request: RequestID) {
        for lifetime in Array(leases.keys) { leases[lifetime]?.requests.remove(request) }
    }

    /// Keeps a lock from going to a client that has left, and may never repeat its request.
    func suspend(_ request: RequestID) {
        guard !waiters.has(.completion(request)),
            let lifetime = core.keyspace.coordination.lease(ofWaiter: request)?.lifetime
        else { return }
        var suspension: SuspendWaiter = SuspendWaiter()
        suspension.waiter = request
        suspension.lease = leases[lifetime]?.id ?? .none
        submitter.submitInternal(.act(AnyAction(suspension)))
    }

    private static func interval(of lifetime: Int64) -> Instant.TimeAmount {
        guard lifetime != noLifetime else { return .seconds(1) }
        return .milliseconds(Int(min(WaiterLease.validity(ofLifetime: lifetime) / 3, maxInterval)))
    }

    private func schedule(_ lifetime: Int64, in delay: Instant.TimeAmount) {
        guard let renewAt = leases[lifetime]?.renewAt else { return }
        leases[lifetime]?.renewAt = min(renewAt, now + delay)
        deadline = min(deadline, now + delay)
    }

    func renewDue() {
        guard deadline <= now else { return }
        for lifetime in leases.keys.sorted() {
            guard var lease = leases[lifetime], lease.renewAt <= now else { continue }
            let requests: [RequestID] =
                lease.requests.sorted { ($0.high, $0.low) < ($1.high, $1.low) }.filter(isStillWaiting)
            leases[lifetime] = nil
            // Without renewals, the lease expires with the requests whose clients have left.
            guard !requests.isEmpty else { continue }
            guard lifetime != Self.noLifetime else {
                for request in requests { add(request, isRepeat: false) }
                continue
            }
            lease.requests = Set(requests)
            lease.renewAt = now + Self.interval(of: lifetime)
            leases[lifetime] = lease
            renew(lease, requests, lifetime: lifetime)
        }
        deadline = leases.values.map(\.renewAt).min() ?? .never
    }

    /// Disconnects a request's silent clients, and rejects all of them if the request has left the state
    /// without an outcome.
    private func isStillWaiting(_ request: RequestID) -> Bool {
        for handle in waiters.handles(awaitingEndOf: request) { longPolls.dropIfSilent(handle) }
        guard !submitter.isHeld(by: request) else { return waiters.has(.completion(request)) }
        for waiter in waiters.take(endOf: request) {
            guard case .completion(_, let plan, _) = waiter.cause else { continue }
            transport.watch(waiter.handle, false)
            responder.reject(
                waiter.handle, .grantEnded, plan.traits, detail: "the request was withdrawn from its queue",
                requestID: request)
        }
        return false
    }

    private func renew(_ lease: SharedLease, _ requests: [RequestID], lifetime: Int64) {
        let attached: [RequestID] = core.keyspace.coordination.waiters(ofLease: lease.id)
        let known: Set<RequestID> = Set(attached)
        var joining: ArraySlice<RequestID> = requests.filter { !known.contains($0) }[...]
        var renewal: RenewWaiters = RenewWaiters()
        renewal.lease = lease.id
        renewal.lifetime = lifetime
        renewal.leaving = attached.filter { !lease.requests.contains($0) }
        let start: Instant = now
        repeat {
            renewal.joining = Array(joining.prefix(Self.maxJoining))
            joining = joining.dropFirst(Self.maxJoining)
            // A renewal that waited longer for a leader would vouch for clients that may have left.
            submitter.submitInternal(renewal, deadline: lease.renewAt) { [weak self] result in
                guard let self else { return }
                guard case .success = result else { return schedule(lifetime, in: Self.shortDelay * 2) }
                confirmedAt = max(confirmedAt, start)
            }
            renewal.leaving = []
        } while !joining.isEmpty
    }
}
