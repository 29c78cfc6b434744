package import API
import Admission
package import NodeServices
package import Primitives
import Replication
import Store

/// Suspends requests until the event that they wait for occurs, or until their deadline.
package final class LongPollManager: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    let waiters: Waiters
    private let outbox: Outbox
    private let tracer: RequestTracer
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let rateLimits: RequestAccounts
    /// Called to resume a request that was woken or has timed out. The request has already been removed from
    /// the table of waiters.
    var onDue: (Waiter, _ isOver: Bool) -> Void = { _, _ in }
    /// Called to retry the oldest request that waits for work from a resource, such as a queue. The `RowKey`
    /// identifies the resource in the replicated state.
    var onRetry: (RowKey) -> Void = { _ in }
    /// Called when a client that may retry leaves a request that waits in the replicated state.
    var onLeft: (RequestID) -> Void = { _ in }

    init(
        core: ReplicaCore, waiters: Waiters, outbox: Outbox, tracer: RequestTracer, responder: Responder,
        submitter: CommandSubmitter, rateLimits: RequestAccounts
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.waiters = waiters
        self.outbox = outbox
        self.tracer = tracer
        self.responder = responder
        self.submitter = submitter
        self.rateLimits = rateLimits
    }

    var deadline: Instant { waiters.deadline }

    func requestClosed(_ handle: RequestHandle) {
        guard let waiter = waiters.remove(handle) else { return }
        cancel(waiter)
        if case .completion(let request, let plan, _) = waiter.cause, plan.idempotencyKey != nil {
            onLeft(request)
        }
    }

    /// Defers a response, or rejects the request if too many are waiting.
    package func park(
        _ handle: RequestHandle, _ cause: Waiter.Cause, until deadline: Instant, _ traits: RequestTraits
    ) {
        // The client may have disconnected while the node was waiting for the read index.
        guard transport.isWaiting(handle) else {
            return cancel(Waiter(handle: handle, cause: cause, deadline: deadline))
        }
        guard !waiters.isFull else {
            return responder.reject(handle, .overloaded, traits, detail: "too many requests are waiting")
        }
        guard rateLimits.mayBegin(.waiter, on: handle, traits) else { return }
        tracer.markParked(handle)
        // Detect a dead client within 30 seconds, so that an inbox message is not delivered to it and lost.
        if case .message = cause { transport.expectLife(of: handle, within: .seconds(30)) }
        switch cause {
        case .change, .transition, .message, .delivery: transport.beginLongPoll(on: handle)
        // Other waits are not long polls but ordinary slow requests: they end at their timeout, and their
        // clients may half-close the connection.
        default: break
        }
        waiters.insert(Waiter(handle: handle, cause: cause, deadline: deadline))
    }

    /// Checks the waiting requests that were woken or have timed out.
    func resumeDue() {
        // Passed `inout`, because reading the property would copy the state.
        func due(in keyspace: inout Keyspace) -> [(Waiter, isOver: Bool)] {
            waiters.due(in: keyspace, at: now)
        }
        for (waiter, isOver) in due(in: &core.borrowedKeyspace) { onDue(waiter, isOver) }
        for row in waiters.takePostponed(at: now) { onRetry(row) }
    }

    /// Cleans up after a request that stopped waiting before it completed.
    func cancel(_ waiter: Waiter) {
        switch waiter.cause {
        case .delivery(_, let id) where !waiters.has(.delivery(id)): outbox.endAwaiting(id)
        // Give up the request's queue position, unless it has an idempotency key with which the client can
        // retry and keep that position.
        case .completion(let request, let plan, _) where plan.idempotencyKey == nil:
            submitter.abandon(request)
        default: break
        }
    }

    /// How long a client may be unresponsive and still be granted, or keep, a resource such as a lock.
    /// Keep-alive probes are frequent enough that a live client rarely reaches this limit.
    package static var maxSilence: Instant.TimeAmount { .seconds(7) }

    /// Closes the connection of a waiting client that has gone silent, so that the resource goes to the next
    /// waiter.
    @discardableResult package func dropIfSilent(_ handle: RequestHandle) -> Bool {
        if isPlanted(.grantsToVanished) { return false }
        guard transport.silence(of: handle) > Self.maxSilence else { return false }
        transport.close(handle)
        responder.notifyClosed(handle)
        waiters.finishRetry(handle)
        return true
    }

    /// Fails a waiting request because this node can no longer serve it. The request has already been removed
    /// from the table of waiters.
    func fail(_ waiter: Waiter, _ outage: StalenessPolicy.Outage) {
        let handle = waiter.handle
        cancel(waiter)
        transport.watch(handle, false)
        switch waiter.cause {
        case .change(let plan): responder.reject(handle, outage.code, plan.traits, detail: outage.detail)
        case .retry(let plan): responder.reject(handle, outage.code, plan.traits, detail: outage.detail)
        case .message(let plan, _): responder.reject(handle, outage.code, plan.traits, detail: outage.detail)
        case .reply: onDue(waiter, true)
        case .completion(let request, let plan, _):
            // The outcome is unknown, because the majority may have granted the request meanwhile.
            responder.reject(handle, .outcomeUnknown, plan.traits, detail: outage.detail, requestID: request)
        default:
            preconditionFailure(
                "only a request that waits for the replicated state can fail because the node is stale")
        }
    }

    /// Responds once the message's outcome is known or the client's wait has timed out.
    package func awaitDelivery(of id: RequestID, _ plan: MessagePlan, on handle: RequestHandle) {
        outbox.await(id)
        park(handle, .delivery(plan, id), until: now + (plan.wait ?? .zero), plan.traits)
        waiters.wake(.delivery(id))
    }
}
