package import Admission
package import Primitives
package import Store

/// Serves the etcd API from one replica. It does no I/O.
package final class EtcdServer {
    /// The etcd release whose behaviour is implemented. Kubernetes enables features by this number.
    package static let version = "3.5.24", clusterVersion = "3.5.0"

    private let executor: CallExecutor
    private let hub = WatchHub()
    private let kv: KVService
    private let watches: WatchService
    private let leases: LeaseService
    private let elections: ElectionService
    private let cluster: ClusterService
    private let maintenance: MaintenanceService
    private let auth: AuthService
    private let health: HealthService = HealthService()
    private let unauthenticated: UnauthenticatedWatches
    /// The calls that may stay open for long.
    private var longCalls: [ObjectIdentifier: EtcdCall] = [:]
    /// Those of them that have a deadline.
    private var timedCalls: [ObjectIdentifier: EtcdCall] = [:]
    private var nextExpiry: Instant = .never

    package init(
        replica: any EtcdReplica, authority: any EtcdAuthority, admission: AdmissionControl,
        limits: EtcdLimits
    ) {
        executor = CallExecutor(replica: replica, authority: authority, admission: admission, limits: limits)
        kv = KVService(executor)
        watches = WatchService(executor, hub)
        leases = LeaseService(executor)
        elections = ElectionService(executor, hub)
        cluster = ClusterService(executor)
        maintenance = MaintenanceService(executor)
        auth = AuthService(executor)
        unauthenticated = UnauthenticatedWatches(executor)
    }

    /// Serves an admitted call. Unless it streams requests, its request must have arrived.
    package func begin(_ call: EtcdCall) {
        if call.method.isLongLived { track(call) }
        if call.method == .watch { return watches.begin(call) }
        if call.method == .leaseKeepAlive { return leases.keepAlive(call) }
        do throws(EtcdError) {
            if let request = call.takeDecodedRequest() { return try kv.serve(call, request) }
            guard let request = try call.nextRequest() else {
                throw .badProtobuf("the request has no message")
            }
            switch call.method.route.service {
            case .kv: try kv.serve(call, request)
            case .lease: try leases.serve(call, request)
            case .lock, .election: try elections.serve(call, request)
            case .cluster: try cluster.serve(call, request)
            case .health: try health.serve(call, request)
            case .maintenance: try maintenance.serve(call, request)
            case .auth: try auth.serve(call, request)
            case .migration: try MigrationService(executor: executor).serve(call, request)
            case .watch: break
            }
        } catch { call.finish(error) }
    }

    /// Responds to a call that was not admitted.
    package func refuse(_ call: EtcdCall, _ refusal: Refusal) {
        guard call.isGRPCWatch, call.isOpen else { return call.refuse(refusal) }
        let error: EtcdError = EtcdError(refusal)
        guard error == .invalidToken || error == .emptyUserName else { return call.refuse(refusal) }
        unauthenticated.begin(call, error)
    }

    private func track(_ call: EtcdCall) {
        longCalls[ObjectIdentifier(call)] = call
        if call.deadline != .never {
            timedCalls[ObjectIdentifier(call)] = call
            nextExpiry = min(nextExpiry, call.deadline)
        }
        call.onFinish = { [weak self, next = call.onFinish] call, error in
            self?.longCalls[ObjectIdentifier(call)] = nil
            self?.timedCalls[ObjectIdentifier(call)] = nil
            next?(call, error)
        }
    }

    // MARK: Streams

    package var hasLongCalls: Bool { !longCalls.isEmpty }
    package var longCallers: [ResolvedPrincipal] { longCalls.values.compactMap { $0.caller } }
    package var watcherCount: Int { hub.count }

    /// Whether ``deliver()`` has something to do.
    package func hasWork(at revision: Revision) -> Bool {
        hub.hasWork(at: revision) || watches.sender.hasWork || hasLongCalls && maintenance.hasWork
    }

    /// Sends new events and snapshot chunks. The revision history must be complete.
    package func deliver() {
        if hub.needsStep(at: executor.replica.header.revision) { hub.step(executor.replica.keyspace) }
        watches.sender.sendDeferred()
        watches.answerProgressRequests()
        maintenance.continueSnapshots()
    }

    /// When ``tick(at:)`` or ``expireCalls(at:)`` is due.
    package var deadline: Instant { min(watches.progressDeadline, nextExpiry) }

    /// Call it before ``deliver()``, which could grant a lock to a client that has given up.
    package func expireCalls(at now: Instant) {
        guard nextExpiry <= now else { return }
        for call in timedCalls.values.filter({ $0.deadline <= now }) { call.expire() }
        nextExpiry = timedCalls.values.map(\.deadline).min() ?? .never
    }

    /// Sends the periodic progress notifications.
    package func tick(at now: Instant) { watches.notifyProgress(at: now) }

    /// Ends the calls and watches that are no longer allowed. Call it before ``deliver()`` whenever users or
    /// permissions have changed.
    package func reauthorize() {
        reauthorizeExpired()
        watches.reauthorize()
    }

    /// Ends the calls whose tokens have expired.
    package func reauthorizeExpired() {
        for call in Array(longCalls.values) {
            guard let error = executor.admission.reauthorize(call).map(EtcdError.init) else { continue }
            if error != .permissionDenied { call.onDenial?(call, error) }
            // With this code, clients reconnect and log in again.
            call.finish(error == .permissionDenied ? error : error.retryable)
        }
    }

    /// Ends all streams, because the node is stopping or the replica moves away.
    package func stop() {
        endLongCalls { _ in .stopped }
        unauthenticated.stop()
        health.stop()
    }

    /// Ends the calls that wait for changes, because this node no longer learns of them.
    package func endLongCalls(_ error: (EtcdCall) -> EtcdError) {
        for call in Array(longCalls.values) { call.finish(error(call)) }
    }
}
