import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Connects an etcd or Consul port to the admission and the audit log of the replica that it serves.
final class PortBinding {
    /// Both are nil while this node has no replica of the port's namespace.
    private(set) var admission: AdmissionControl?
    private var replica: ReplicaAdapter?
    private let context: PortContext
    private var reviewed: (version: UInt64, count: Int) = (0, 0)

    init(_ socket: APISocket, in context: PortContext) {
        self.context = context
        context.limiter.add(socket.meter)
    }

    var deadline: Instant { admission?.deadline ?? .never }

    func bind(to replica: ReplicaAdapter?) {
        self.replica = replica
        admission = replica?.hosted.admission
    }

    func violation(by client: ClientInfo) -> TransportPolicy.Violation? {
        context.gate.policy.violation(
            isEncrypted: client.isEncrypted, hasCertificate: client.certificateName != nil,
            isRemote: client.isRemote, isAuthEnabled: admission?.isAuthEnabled ?? context.status.isAuthEnabled
        )
    }

    func admit<F: Frontend>(_ call: F.Call, from frontend: F) {
        call.ticket.startedAt = context.now
        guard let admission else {
            return frontend.refuse(call, violation(by: call.ticket.client).map { .transport($0) } ?? absence)
        }
        if let namespace = replica?.namespace {
            // Waiting for later changes too would never end while other users keep logging out.
            call.ticket.accessVersion = namespace.nodeAccessVersion
            replica?.wake()
        }
        admission.admit(call, from: frontend)
    }

    /// Continues the calls that wait for the replica. It runs after the replica's turn.
    func retryDelayed() {
        guard let admission, admission.delayedCount > 0 else { return }
        let count: Int = admission.delayedCount
        // A namespace's clock advances only while its replica is awake.
        if admission.deadline <= context.now { replica?.wake() }
        admission.retryDelayed()
        if admission.delayedCount < count { replica?.wake() }
    }

    private var absence: Refusal {
        context.status.isDraining
            ? .shuttingDown : .unavailable("the namespace of this port \(context.status.missingReason)")
    }

    /// Returns why the replica can't serve a call now.
    func obstacle(to call: some CallDescription) -> Obstacle? {
        guard !context.status.isDraining, let replica, replica.namespace?.servesRequests != false else {
            return .permanent(absence)
        }
        if replica.core.isRemoved { return .permanent(.unavailable(replica.policy.removalDetail)) }
        guard let namespace = replica.namespace, call.exposure != .nothing else { return nil }
        let isReady: Bool = namespace.status.isReady(accessVersion: call.ticket.accessVersion)
        return isReady ? nil : .temporary(.notCaughtUp(nil))
    }

    /// Returns whether permissions have changed, or a token has expired, since the last call.
    func takeReview() -> Bool {
        guard let admission else { return false }
        let current: (version: UInt64, count: Int) = (
            admission.access.version, admission.authenticator.reviewCount
        )
        defer { reviewed = current }
        return reviewed != current
    }

    /// Writes a call's audit record. `status` is nil if its client is gone.
    func audit(_ ticket: Ticket, _ method: HTTP.Method, path: [UInt8], status: Int?, denial: ProblemCode?) {
        if let denial, denial != .rateLimited {
            context.notifyRoot { $0.replica.doctor.recordRejection(denial, at: $0.now) }
        }
        let request: AuditedRequest = AuditedRequest(method, path: path, of: ticket)
        if let auditor = replica?.hosted.auditor {
            return auditor.record(
                request, from: ticket.client, by: ticket.principal, status: status, problem: denial)
        }
        context.notifyRoot { [client = ticket.client, user = ticket.principal] in
            $0.replica.auditor.record(request, from: client, by: user, status: status, problem: denial)
        }
    }
}
