package import API
import NodeCore
package import NodeServices
package import Primitives
import Replication
package import Store

/// Proposes commands to the replica, with the principal and the trace of the request that caused them.
package final class CommandSubmitter: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let tracer: RequestTracer
    private let permissions: PermissionChecker

    init(
        environment: NodeEnvironment, core: ReplicaCore, tracer: RequestTracer, permissions: PermissionChecker
    ) {
        self.environment = environment
        self.core = core
        self.tracer = tracer
        self.permissions = permissions
    }

    package func submit(
        _ operation: Store.Operation, token: UInt64, id: RequestID, deadline: Instant,
        idempotencyKey: IdempotencyKey? = nil, on handle: RequestHandle?
    ) {
        let trace = handle.flatMap { tracer.trace(of: $0) }
        var write = Write(
            token: token, requestID: id, operation: operation, deadline: deadline, trace: trace,
            idempotencyKey: idempotencyKey)
        permissions.sign(&write, on: handle)
        core.step(.write(write))
    }

    /// Proposes a client's command that did not come through the native API.
    package func submit(
        _ operation: Store.Operation, by caller: ResolvedPrincipal?, deadline: Instant,
        then completion: @escaping (Result<Outcome, Problem>) -> Void
    ) {
        var write = Write(
            token: core.pending.insert(.proposal(completion)),
            requestID: core.nextRequestID().sent(by: caller),
            operation: operation, deadline: deadline, trace: nil, idempotencyKey: nil)
        if let caller { write.principal = caller.text }
        core.step(.write(write))
    }

    /// Proposes a command on the node's own behalf. No client waits for its outcome.
    package func submitInternal(_ command: CoordinationCommand) {
        submit(
            .coordinate(command), token: core.pending.insert(.background), id: core.nextRequestID(),
            deadline: now + .seconds(60), on: nil)
    }

    /// Whether a request holds, or is queued for, a resource such as a lock in the replicated state. Having
    /// only a lease does not count.
    func isHeld(by request: RequestID) -> Bool {
        core.keyspace.coordination.row(of: request) != nil
    }

    func abandon(_ request: RequestID) {
        if isHeld(by: request) { submitInternal(.abandon(request)) }
    }
}
