package import API
import Admission
import HTTP
package import NodeServices
import NodeSettings
import Primitives
import Replication
import Store
import Transport

/// Proposes client writes, and responds when they are applied or rejected.
package final class WriteHandler: EnvironmentAccess {
    private static let duplicateDetail: String =
        "the response to an earlier attempt was lost between the nodes; the write was not applied again"

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    let messages: MessageTracker
    private let quorum: QuorumMonitor
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let explainer: WriteExplainer
    private let deferred: DeferredResponses
    private let coordination: CoordinationHandler
    private let heartbeats: HeartbeatHandler
    let replies: ReplyWaits
    private let calls: CallScheduler
    /// Large responses to committed writes, deferred until there is memory to render them. There is at most
    /// one per connection.
    private var deferredResponses:
        [(handle: RequestHandle, plan: WritePlan, outcome: Outcome, context: ResponseContext)] = []

    /// The components that build and send responses.
    struct Output {
        let responder: Responder
        let buffers: ResponseBuffers
        let quorum: QuorumMonitor
        let explainer: WriteExplainer
    }

    /// The handlers of the writes that need more than a response.
    struct Specialists {
        let deferred: DeferredResponses
        let coordination: CoordinationHandler
        let heartbeats: HeartbeatHandler
        let messages: MessageTracker
        let replies: ReplyWaits
    }

    init(
        core: ReplicaCore, submitter: CommandSubmitter, admission: AdmissionControl, output: Output,
        specialists: Specialists
    ) {
        environment = core.environment
        self.core = core
        transport = output.responder.transport
        inFlight = output.responder.inFlight
        messages = specialists.messages
        quorum = output.quorum
        buffers = output.buffers
        responder = output.responder
        self.submitter = submitter
        explainer = output.explainer
        calls = admission.scheduler
        deferred = specialists.deferred
        coordination = specialists.coordination
        heartbeats = specialists.heartbeats
        replies = specialists.replies
    }

    var deadline: Instant { hasReadyResponse ? .zero : .never }

    func finish(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle) {
        if outcome.isDuplicate, plan.idempotencyKey == nil { return finishDuplicate(plan, id, on: handle) }
        if case .replayed(let first, _) = outcome, first.isDuplicate {
            return fail(plan, id, .outcomeUnknown, detail: Self.duplicateDetail, on: handle)
        }
        audit(outcome, of: plan, on: handle)
        if plan.setting != nil, core.keyspace.leftSettingUnchanged(id) {
            inFlight[handle]?.audited.details.isUnchanged = true
        }
        if deferred.deferDeletion(plan, id, outcome, on: handle) { return }
        if deferred.deferDivision(plan, id, outcome, on: handle) { return }
        if replies.begin(plan, id, outcome, on: handle) { return }
        if plan.sending != nil, messages.track(plan, id, outcome, on: handle) { return }
        if outcome.isCoordination || (outcome.isMissingQueue || outcome.isFinishedJob) && plan.retry != nil {
            if deferred.deferMembershipChange(plan, id, outcome, on: handle) { return }
            return coordination.finish(plan, id, outcome, on: handle)
        }
        if case .replayed(let first, let original) = outcome {
            if deferred.deferMembershipChange(plan, id, outcome, on: handle) { return }
            if first.isWaiting { return coordination.wait(for: original, plan, on: handle, isRepeat: true) }
        }
        coordination.endAttempt(plan, on: handle)
        if case .replayed = outcome, coordination.finishRepeatedGrant(plan, id, outcome, on: handle) {
            return
        }
        respond(to: plan, outcome, explainer.writeContext(plan, id), on: handle)
    }

    /// Responds to a further copy of a relayed write. Only the first copy's request may hold a lease or keep
    /// waiting for work, and only its replica releases what an absent client has acquired.
    private func finishDuplicate(_ plan: WritePlan, _ id: RequestID, on handle: RequestHandle) {
        guard plan.hold == nil, plan.retry == nil,
            let outcome = core.node.firstOutcome(of: id, in: core.shard)
        else {
            return fail(plan, id, .outcomeUnknown, detail: Self.duplicateDetail, on: handle)
        }
        audit(outcome, of: plan, on: handle)
        if replies.begin(plan, id, outcome, on: handle) { return }
        if plan.sending != nil, messages.track(plan, id, outcome, on: handle) { return }
        if coordination.finishRepeatedGrant(plan, id, outcome, on: handle) { return }
        respond(to: plan, outcome, explainer.writeContext(plan, id), on: handle)
    }

    /// Adds to the audit record what the response's status will not show.
    private func audit(_ outcome: Outcome, of plan: WritePlan, on handle: RequestHandle) {
        switch outcome {
        case .deleted(0, _, _), .coordinated(.lock(.released(false))):
            inFlight[handle]?.audited.details.isUnchanged = true
        case .put(let put): inFlight[handle]?.audited.details.revision = put.revision.rawValue
        case .deleted(_, let revision, _), .incremented(_, let revision, _):
            inFlight[handle]?.audited.details.revision = revision.rawValue
        case .coordinated(.lease(let lease)):
            if case .revoked = lease { inFlight[handle]?.audited.details.record(lease, in: core.keyspace) }
        case .replayed(let first, _) where !first.isCoordination: audit(first, of: plan, on: handle)
        case .transaction(let result, let revision):
            inFlight[handle]?.audited.record(result, of: plan, at: revision)
            if result.succeeded { break }
            inFlight[handle]?.audited.details.conditionFailed = true
            inFlight[handle]?.audited.details.isUnchanged = result.results.allSatisfy {
                switch $0 {
                case .item, .items: true
                case .wrote, .transaction: false
                }
            }
        case .coordinated(.done(let result)) where type(of: result.value) == AccessChange.self:
            if let change = result.value as? AccessChange { inFlight[handle]?.audited.details.record(change) }
        case .coordinated(.done), .coordinated(.task(.claimed)), .coordinated(.job), .rejected:
            // A poll that finds no work is only a read.
            if outcome.isEmptyReceive || outcome.isMissingQueue && plan.retry != nil {
                inFlight[handle]?.isMutating = false
            }
        default: break
        }
    }

    func fail(
        _ plan: WritePlan, _ id: RequestID, _ code: ProblemCode, detail: String?, on handle: RequestHandle
    ) {
        coordination.endAttempt(plan, on: handle)
        let explanation = plan.traits.flags.contains(.explain) ? explainer.explanation(ofFailed: id) : nil
        responder.reject(handle, code, plan.traits, detail: detail, requestID: id, explanation: explanation)
    }

    package func write(_ plan: WritePlan, on handle: RequestHandle, mustLog: Bool = false) {
        guard responder.mayServeLocally(plan.routing, plan.target, plan.traits, on: handle) else { return }
        if core.keyspace.agreedLevel < .newest, let older = plan.fallback(in: core.keyspace) {
            return write(older, on: handle, mustLog: mustLog)
        }
        if core.keyspace.agreedLevel < .newest, case .operation(let change) = plan.change,
            core.keyspace.lacksSupport(forSettingsIn: change)
                || core.keyspace.lacksSupport(forSequencesIn: change)
                || core.keyspace.lacksSupport(forDivisionIn: change)
        {
            return responder.reject(handle, .upgradeUnfinished, plan.traits)
        }
        var operation = plan.operation(at: core.keyspace.revision)
        if case .coordinate = operation {
            if coordination.adoptWaiter(plan, on: handle) { return }
            quorum.addUnreachableMembers(to: &operation)
            if let action = operation.action {
                if !mustLog, servesWithoutLog(action, plan, on: handle) { return }
                if type(of: action).code.family == AccessChange.code.family {
                    inFlight[handle]?.audited.details.access = AuditedAccess.fields(of: action)
                    if core.keyspace.lacksSupport(forPersonIn: action) {
                        return responder.reject(handle, .upgradeUnfinished, plan.traits)
                    }
                    if let reason = conflictWithSecret(action, on: handle) {
                        return responder.reject(handle, .permissionDenied, plan.traits, detail: reason)
                    }
                    if (action as? PutIssuer)?.issuer.clientSecret != nil,
                        !core.keyspace.storesProviderDetails
                    {
                        let detail: String = "a client secret needs format level 6: finish the upgrade first"
                        return responder.reject(handle, .upgradeUnfinished, plan.traits, detail: detail)
                    }
                }
            }
            if let setting = plan.setting { operation = operation.naming(setting) }
        }
        if let risk = quorum.quorumRisk(in: operation) {
            return responder.reject(handle, .unsafeMembership, plan.traits, detail: risk)
        }
        guard replies.admit(plan, on: handle) else { return }
        let token = core.pending.insert(.write(handle, plan))
        let (id, stamp): (RequestID, WriteStamp?) = inFlight.assignID(core.nextRequestID(), on: handle)
        if plan.traits.flags.contains(.explain) { explainer.begin(id) }
        submitter.submit(
            operation, token: token, id: id, deadline: now + plan.timeout,
            idempotencyKey: plan.idempotencyKey, stamp: stamp, on: handle)
    }

    /// Returns why a change of access would undo what the cluster's secret promises, if it would.
    private func conflictWithSecret(_ action: any Action, on handle: RequestHandle) -> String? {
        if let reason = configuration.refusal(ofDisabling: action) { return reason }
        guard (action as? CreateToken)?.token.isLogin == true,
            inFlight[handle]?.principal?.token == SecretHolder.tokenID
        else { return nil }
        return "the secret's certificate is the login, and a token would outlast the secret: "
            + "use the certificate, or `parley token create`"
    }

    /// Takes over a heartbeat, or rejects a check that can't run. Returns false for all other actions.
    private func servesWithoutLog(_ action: any Action, _ plan: WritePlan, on handle: RequestHandle) -> Bool {
        guard type(of: action).code.family == UpdateCheck.code.family else { return false }
        if let refusal = configuration.checkNetworks.refusal(of: action, on: configuration.name) {
            responder.reject(handle, .featureDisabled, plan.traits, detail: refusal)
            return true
        }
        // Only a log entry keeps an earlier attempt from being applied later.
        guard let update = action as? UpdateCheck, plan.idempotencyKey == nil, !inFlight.isRetry(on: handle)
        else { return false }
        heartbeats.confirm(update, by: inFlight.caller(on: handle), deadline: now + plan.timeout) {
            [weak self] result in
            guard let self, transport.isWaiting(handle) else { return }
            switch result {
            case .confirmed(let outcome): respond(to: plan, outcome, core.responseContext(), on: handle)
            case .needsWrite: write(plan, on: handle, mustLog: true)
            case .failed(let code): responder.reject(handle, code, plan.traits)
            }
        }
        return true
    }

    /// Responds to a committed write. The write can no longer be rejected, so a large response waits until
    /// there is enough memory.
    private func respond(
        to plan: WritePlan, _ outcome: Outcome, _ context: ResponseContext, on handle: RequestHandle
    ) {
        if let bytes = responder.api.largeResponseBytes(of: outcome) {
            return renderInBackground(plan, outcome, bytes: bytes, context, on: handle)
        }
        if responder.deferResponse(to: plan, outcome, context, on: handle) { return }
        let response = responder.api.render(write: plan, outcome: outcome, context: context)
        guard response.body.count <= ResponseBuffers.smallOutput || buffers.hasSpareMemory else {
            return deferredResponses.append((handle, plan, outcome, context))
        }
        responder.send(handle, response)
    }

    private func renderInBackground(
        _ plan: WritePlan, _ outcome: Outcome, bytes: Int, _ context: ResponseContext,
        on handle: RequestHandle
    ) {
        guard let ticket = inFlight[handle] else { return }
        let refuse: () -> Void = { [responder] in
            let detail: String =
                "the transaction was applied, but the node can't render its response of \(bytes) bytes now"
            responder.reject(
                handle, .outcomeUnknown, plan.traits, detail: detail, requestID: context.requestID)
        }
        let work: PoolWork<Response>? = buffers.rendering(of: bytes) { [api = responder.api] in
            api.render(write: plan, outcome: outcome, context: context)
        }
        guard let work else { return refuse() }
        let call: AnyQueueableCall = AnyQueueableCall(
            ticket, isOpen: { [transport] in transport.isWaiting(handle) }, refuse: { _ in refuse() })
        calls.offload(call, work) { [responder] in responder.send(handle, $0) }
    }

    var hasDeferredResponses: Bool { !deferredResponses.isEmpty }

    /// Whether a deferred response can be sent now.
    private var hasReadyResponse: Bool { !deferredResponses.isEmpty && buffers.hasSpareMemory }

    func sendDeferredResponses() {
        guard !deferredResponses.isEmpty else { return }
        deferredResponses.removeAll { !transport.isWaiting($0.handle) }
        while hasReadyResponse {
            let next = deferredResponses.removeFirst()
            respond(to: next.plan, next.outcome, next.context, on: next.handle)
        }
    }
}
