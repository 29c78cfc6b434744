import API
import Admission
import NodeServices
import Primitives
import Store

/// Defers the response to a published request until its reply arrives.
///
/// The write is applied, so nothing here ends in an error: without a reply, the client gets the offset.
final class ReplyWaits: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let waiters: Waiters
    private let tracer: RequestTracer
    private let responder: Responder
    private let explainer: WriteExplainer
    private let accounts: RequestAccounts

    init(
        core: ReplicaCore, waiters: Waiters, tracer: RequestTracer, responder: Responder,
        explainer: WriteExplainer, rateLimits: RequestAccounts
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.waiters = waiters
        self.tracer = tracer
        self.responder = responder
        self.explainer = explainer
        accounts = rateLimits
    }

    /// Rejects a request that may not wait, before it is published.
    func admit(_ plan: WritePlan, on handle: RequestHandle) -> Bool {
        plan.replyWait == nil || accounts.mayBegin(.waiter, on: handle, plan.traits)
    }

    /// Returns false unless the outcome is that of a published request.
    func begin(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle) -> Bool {
        guard let wait = plan.replyWait, outcome.publishedRequest != nil else { return false }
        guard transport.isWaiting(handle) else { return true }
        tracer.markParked(handle)
        transport.beginLongPoll(on: handle)
        let deadline: Instant = (inFlight[handle]?.startedAt ?? now) + wait
        resume(
            Waiter(handle: handle, cause: .reply(plan, id, outcome), deadline: deadline),
            isOver: waiters.isFull)
        return true
    }

    func resume(_ waiter: Waiter, isOver: Bool) {
        guard case .reply(let plan, let id, let outcome) = waiter.cause else { return }
        let answered: PublishedRequest? = outcome.publishedRequest?.answered(in: core.keyspace)
        guard answered != nil || isOver else { return waiters.insert(waiter) }
        responder.send(
            waiter.handle,
            responder.api.render(
                write: plan, outcome: answered.map(outcome.replacingResult) ?? outcome,
                context: explainer.writeContext(plan, id)))
    }
}
