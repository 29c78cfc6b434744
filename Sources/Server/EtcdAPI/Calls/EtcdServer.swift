package import Primitives
import Store

/// Serves the etcd API from one replica. It does no I/O.
package final class EtcdServer {
    /// The etcd release whose behaviour is implemented. Kubernetes enables features by this number.
    package static let version = "3.5.21", clusterVersion = "3.5.0"

    private let executor: CallExecutor
    private let hub = WatchHub()
    private let kv: KVService
    private let watches: WatchService
    private let leases: LeaseService
    private let elections: ElectionService
    private let cluster: ClusterService
    private let maintenance: MaintenanceService
    private let auth: AuthService
    /// The calls that may stay open for long.
    private var longCalls: [ObjectIdentifier: EtcdCall] = [:]

    package init(replica: any EtcdReplica, authority: any EtcdAuthority) {
        executor = CallExecutor(replica: replica, authority: authority)
        kv = KVService(executor)
        watches = WatchService(executor, hub)
        leases = LeaseService(executor)
        elections = ElectionService(executor, hub)
        cluster = ClusterService(executor)
        maintenance = MaintenanceService(executor)
        auth = AuthService(executor)
    }

    /// Serves a call. Unless it streams requests, its request must have arrived.
    package func begin(_ call: EtcdCall) {
        guard !call.method.isPublic else { return dispatch(call) }
        guard executor.authority.isAuthEnabled else {
            // The identity is optional, but owners of leases and the audit log use it.
            if call.token != nil { _ = executor.authority.identify(call) }
            return dispatch(call)
        }
        executor.authorize(call, []) { [self] in dispatch(call) }
    }

    private func dispatch(_ call: EtcdCall) {
        let isAdmitted: Bool = executor.authority.admitRequest(of: call)
        guard isAdmitted || Self.leaseMethods.contains(call.method) else {
            return call.finish(.tooManyRequests)
        }
        if call.method.streamsResponses || call.method == .lock || call.method == .campaign { track(call) }
        if call.method == .watch { return watches.begin(call) }
        if call.method == .leaseKeepAlive { return leases.keepAlive(call) }
        do throws(EtcdError) {
            guard let request = try call.nextRequest() else {
                throw .badProtobuf("the request has no message")
            }
            if !isAdmitted, try !isLeaseTraffic(call, request) { throw .tooManyRequests }
            switch call.method.route.service {
            case .kv: try kv.serve(call, request)
            case .lease: try leases.serve(call, request)
            case .lock, .election: try elections.serve(call, request)
            case .cluster: try cluster.serve(call, request)
            case .maintenance, .health: try maintenance.serve(call, request)
            case .auth: try auth.serve(call, request)
            case .migration: try MigrationService(executor: executor).serve(call, request)
            case .watch: break
            }
        } catch { call.finish(error) }
    }

    /// The methods whose requests may renew or release something, which no rate limit rejects.
    private static let leaseMethods: Set<EtcdMethod> = [
        .leaseKeepAlive, .leaseRevoke, .unlock, .resign, .deleteRange, .txn,
    ]

    private func isLeaseTraffic(_ call: EtcdCall, _ request: MessageReader) throws(EtcdError) -> Bool {
        guard call.receivedBytes <= LeaseTraffic.maxBytes else { return false }
        let transaction: RangeTransaction
        switch call.method {
        case .txn: transaction = try TxnRequest(request).transaction
        case .deleteRange:
            transaction = RangeTransaction(then: [
                .delete(try DeleteRangeRequest(request).range, returnsPrevious: false)
            ])
        default: return true
        }
        return LeaseTraffic.includes(.act(ApplyRangeTransaction(transaction)), in: executor.replica.keyspace)
    }

    private func track(_ call: EtcdCall) {
        longCalls[ObjectIdentifier(call)] = call
        call.onFinish = { [weak self, next = call.onFinish] call, error in
            self?.longCalls[ObjectIdentifier(call)] = nil
            next?(call, error)
        }
    }

    // MARK: Streams

    package var hasLongCalls: Bool { !longCalls.isEmpty }
    package var watcherCount: Int { hub.count }

    /// Whether ``deliver()`` has something to do.
    package func hasWork(at revision: Revision) -> Bool {
        hub.hasWork(at: revision) || maintenance.hasWork
    }

    /// Sends new events and snapshot chunks. The revision history must be complete.
    package func deliver() {
        hub.step(executor.replica.keyspace)
        watches.answerProgressRequests()
        maintenance.continueSnapshots()
    }

    /// Sends the periodic progress notifications.
    package func tick(at now: Instant) { watches.notifyProgress(at: now) }

    /// Ends the calls and watches that are no longer allowed. Call it before ``deliver()`` whenever users or
    /// permissions have changed.
    package func reauthorize() {
        guard executor.authority.isAuthEnabled else { return }
        reauthorizeExpired()
        watches.reauthorize()
    }

    /// Ends the calls whose tokens have expired.
    package func reauthorizeExpired() {
        guard executor.authority.isAuthEnabled else { return }
        for call in Array(longCalls.values) {
            guard let error = executor.denial(of: call, { _ in call.heldPermissions }) else { continue }
            // With this code, clients reconnect and log in again.
            call.finish(error == .permissionDenied ? error : EtcdError(.unavailable, error.message))
        }
    }

    /// Ends the calls that wait for changes, because this node no longer learns of them.
    package func endLongCalls(_ error: (EtcdCall) -> EtcdError) {
        for call in Array(longCalls.values) { call.finish(error(call)) }
    }
}
