import API
import Admission
import HTTP
import NamespaceHosting
import NamespaceRuntime
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Connects an etcd or Consul port to the admission and the audit log of the replica that it serves.
final class PortBinding {
    /// That of the root replica while this node has none for the port's namespace.
    private(set) var admission: AdmissionControl
    private var replica: ReplicaAdapter?
    private let root: RootReplica
    private let monitor: PortMonitor
    private let namespace: String?
    private let apiName: String
    private let minLevel: FormatLevel
    private var reviewed: (version: UInt64, count: Int) = (0, 0)

    init(_ socket: APISocket, apiName: String, minLevel: FormatLevel, namespaces: NamespaceComponents) {
        root = namespaces.root
        monitor = namespaces.ports
        namespace = socket.settings.namespace
        self.apiName = apiName
        self.minLevel = minLevel
        admission = root.services.admission
        admission.limiter.add(socket.meter)
    }

    func bind(to replica: ReplicaAdapter?) {
        self.replica = replica
        admission = (replica?.handle ?? root.handle).admission
    }

    func admit<F: Frontend>(_ call: F.Call, from frontend: F) {
        call.ticket.startedAt = root.now
        if namespace != nil { replica?.wake() }
        admission.admit(call, from: frontend)
    }

    /// Continues the calls that wait for the replica. It runs after the replica's turn.
    func retryDelayed() {
        let count: Int = admission.delayedCount
        guard count > 0 else { return }
        // A namespace's clock advances only while its replica is awake.
        if admission.deadline <= root.now { replica?.wake() }
        admission.retryDelayed()
        if admission.delayedCount < count { replica?.wake() }
    }

    /// Returns why the replica can't serve a call now.
    func obstacle(for exposure: Exposure) -> Obstacle? {
        if root.environment.isDraining { return .permanent(.shuttingDown) }
        guard let replica, replica.namespace?.servesRequests != false else {
            let problem: String = monitor.reason(forMissing: namespace ?? "")
            return .permanent(.unavailable("the namespace of this port \(problem)"))
        }
        if replica.core.isRemoved { return .permanent(.unavailable(replica.policy.removalDetail)) }
        guard exposure != .nothing else { return nil }
        guard replica.namespace?.status.isReady(accessVersion: root.accessVersion) ?? true else {
            return .temporary(.notCaughtUp(nil))
        }
        guard replica.core.keyspace.agreedLevel < minLevel else { return nil }
        guard admission.knowsAuthState else { return .temporary(.notCaughtUp(nil)) }
        return .temporary(
            .unavailable("the \(apiName) API needs format level \(minLevel): upgrade all nodes"))
    }

    /// Returns whether permissions have changed, or a token has expired, since the last call.
    func takeReview() -> Bool {
        let current: (version: UInt64, count: Int) = (
            admission.access.version, admission.authenticator.reviewCount
        )
        defer { reviewed = current }
        return reviewed != current
    }

    /// Writes a call's audit record. `status` is nil if its client is gone.
    func audit(_ ticket: Ticket, _ method: HTTP.Method, path: [UInt8], status: Int?, denial: ProblemCode?) {
        if let denial, denial != .rateLimited { root.services.doctor.recordRejection(denial, at: root.now) }
        (replica?.handle.auditor ?? root.services.auditor).record(
            AuditedRequest(method, path: path, of: ticket), of: ticket, status: status, problem: denial)
    }
}
