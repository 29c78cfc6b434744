import API
import Admission
import HTTP
import NodeServices
import Platform
import Primitives
import Store

/// Completes requests for locks, queues and the like, which may wait in the replicated state or be retried
/// until there is work.
final class CoordinationHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let waiters: Waiters
    private let tracer: RequestTracer
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let explainer: WriteExplainer
    private let rateLimits: RequestAccounts
    private let staleness: StalenessPolicy
    private let longPolls: LongPollManager
    private let holds: HoldManager
    private let renewer: WaiterRenewer
    private let grants: GrantVerifier

    /// The components that record how a write went.
    struct Observers {
        let tracer: RequestTracer
        let explainer: WriteExplainer
    }

    /// The components that keep requests open.
    struct Waits {
        let longPolls: LongPollManager
        let holds: HoldManager
        let renewer: WaiterRenewer
    }

    init(
        core: ReplicaCore, responder: Responder, submitter: CommandSubmitter, rateLimits: RequestAccounts,
        staleness: StalenessPolicy, observers: Observers, waits: Waits
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        waiters = waits.longPolls.waiters
        tracer = observers.tracer
        self.responder = responder
        self.submitter = submitter
        explainer = observers.explainer
        self.rateLimits = rateLimits
        self.staleness = staleness
        longPolls = waits.longPolls
        holds = waits.holds
        renewer = waits.renewer
        grants = GrantVerifier(core: core, responder: responder, submitter: submitter)
    }

    /// Fails a request that is queued in the replicated state, for example for a lock.
    func abort(_ waiter: Waiter, request: RequestID, plan: WritePlan) {
        // Such a waiter never times out, so it is aborted only when the node shuts down or the shard leaves.
        if environment.hasShardLeft, plan.idempotencyKey == nil, core.keyspace.lockOutcome(of: request) != nil
        {
            // The waiter travels with the shard, and expires there unless its client follows.
            inFlight[waiter.handle]?.keptWaiter = request
            renewer.suspend(request)
        } else {
            longPolls.cancel(waiter)
        }
        let code = plan.idempotencyKey == nil ? ProblemCode.shuttingDown : .outcomeUnknown
        responder.reject(waiter.handle, code, plan.traits, requestID: request)
    }

    /// Continues a request that its shard's previous group has queued for a lock. Returns false if there is
    /// no such waiter or grant, so that the request is a new one.
    func adoptWaiter(_ plan: WritePlan, on handle: RequestHandle) -> Bool {
        guard let id = interruptedWait(on: handle)?.waiter, transport.origin(of: handle)?.hold == nil else {
            return false
        }
        // Only an active shard is sure to have all that the previous group has applied.
        guard core.acceptsWrites else {
            followShard(plan, on: handle)
            return true
        }
        guard let state = core.keyspace.lockOutcome(of: id) else { return false }
        let outcome: Outcome = .coordinated(.lock(state))
        inFlight.record(id, on: handle)
        finish(plan, id, outcome, on: handle, mayHaveEnded: true)
        if outcome.isWaiting { renewer.add(id, isRepeat: true) }
        return true
    }

    private func interruptedWait(on handle: RequestHandle) -> InterruptedWait? {
        inFlight[handle]?.routable?.interruptedWait
    }

    /// Sends a request that has had no effect here to its shard's new group.
    private func followShard(_ plan: WritePlan, on handle: RequestHandle) {
        transport.watch(handle, false)
        responder.reject(
            handle, Problem.shardMoved.code, plan.traits, detail: Problem.shardMoved.detail, isExpected: true)
    }

    /// Ends a request's wait for work in this group.
    func endWait(_ waiter: Waiter, plan: WritePlan) {
        guard environment.hasShardLeft, now < waiter.deadline else { return timeOut(waiter, plan: plan) }
        followShard(plan, on: waiter.handle)
    }

    /// Ends a request that waited for work and got none.
    private func timeOut(_ waiter: Waiter, plan: WritePlan) {
        if let outage = staleness.outage(maxLag: .zero) { return longPolls.fail(waiter, outage) }
        transport.watch(waiter.handle, false)
        guard let outcome = plan.retry?.emptyOutcome else { return }
        responder.send(
            waiter.handle,
            responder.api.render(write: plan, outcome: outcome, context: core.responseContext()))
    }

    /// Handles a coordination command, such as a lock request, that was applied successfully. The request may
    /// have to keep waiting. If its client has disconnected, the acquired resource is released.
    func finish(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle,
        mayHaveEnded: Bool = false
    ) {
        guard transport.isWaiting(handle) else {
            waiters.finishRetry(handle)
            return releaseUnclaimed(plan, id, outcome)
        }
        if parkForRetry(plan, outcome, on: handle) { return }
        if outcome.isWaiting { return wait(for: id, plan, on: handle) }
        switch grants.check(outcome, of: plan, on: handle, mayHaveEnded: mayHaveEnded) {
        case .current(let validity): respond(plan, id, outcome, validity, on: handle)
        case .unproven: renewAndRespond(plan, id, outcome, on: handle)
        }
    }

    /// Responds to a repeated request if its first attempt was granted something. Returns whether it was.
    func finishRepeatedGrant(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle)
        -> Bool
    {
        guard case .unproven = grants.check(outcome, of: plan, on: handle, mayHaveEnded: true) else {
            return false
        }
        if transport.isWaiting(handle) { renewAndRespond(plan, id, outcome, on: handle) }
        return true
    }

    private func renewAndRespond(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle
    ) {
        grants.renew(outcome, of: plan, id, on: handle) { [weak self] outcome, validity in
            guard let self else { return }
            guard transport.isWaiting(handle) else { return releaseUnclaimed(plan, id, outcome) }
            respond(plan, id, outcome, validity, on: handle)
        }
    }

    private func respond(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, _ validity: GrantValidity?,
        on handle: RequestHandle
    ) {
        var context: ResponseContext = explainer.writeContext(plan, id)
        context.validity = validity
        if plan.hold == nil, responder.deferResponse(to: plan, outcome, context, on: handle) { return }
        let response = responder.api.render(write: plan, outcome: outcome, context: context)
        guard plan.hold != nil, let lease = holds.heldLease(outcome), response.status < 300 else {
            return responder.send(handle, response)
        }
        // A hold outlasts its connection, so a client that has given up must not get one.
        if transport.hasClientEnded(handle) {
            transport.close(handle)
            responder.notifyClosed(handle)
            return releaseUnclaimed(plan, id, outcome)
        }
        holds.begin(lease, plan, id, on: handle, response, HeldMember(outcome))
    }

    /// Releases the resource that a client acquired, if the client disconnected before the response. A client
    /// with an idempotency key keeps the resource, because it may retry.
    private func releaseUnclaimed(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome) {
        guard plan.idempotencyKey == nil else { return renewer.suspend(id) }
        if submitter.isHeld(by: id) { return submitter.abandon(id) }
        // Do not revoke a lease that the request only renewed. It may be another user's, and the disconnected
        // caller's permissions are no longer known. In a namespace, a relay may have repeated it at another
        // replica.
        if case .coordinated(.lease(.renewed)) = outcome,
            core.keyspace.access.isEnabled || policy.isMovable
        {
            return
        }
        guard plan.hold?.revokesOnDisconnect == true, let lease = holds.heldLease(outcome) else { return }
        submitter.submitInternal(.act(AnyAction(RevokeLease(id: lease.id))))
    }

    /// Makes a client wait for a request that is queued in the replicated state, for example for a lock. If
    /// the client is retrying (`isRepeat`), `request` is the ID of its original request.
    func wait(
        for request: RequestID, _ plan: WritePlan, on handle: RequestHandle, isRepeat: Bool = false
    ) {
        guard transport.isWaiting(handle) else { return }
        guard rateLimits.mayBegin(.waiter, on: handle, plan.traits) else {
            // Give up the request's queue position, unless it has an idempotency key with which the client
            // can retry and keep that position.
            if plan.idempotencyKey == nil { submitter.abandon(request) }
            return
        }
        waiters.insert(
            Waiter(
                handle: handle, cause: .completion(of: request, plan, isRepeat: isRepeat), deadline: .never))
        renewer.add(request, isRepeat: isRepeat)
        markWaiting(handle)
    }

    private func markWaiting(_ handle: RequestHandle) {
        if let request = inFlight[handle], request.waitingSince == nil { request.waitingSince = Clock.now() }
        tracer.markParked(handle)
        transport.watch(handle)
    }

    /// Responds to the clients of a queued request that has completed.
    func settle(_ id: RequestID, _ outcome: Outcome) {
        renewer.remove(id)
        for waiter in waiters.take(endOf: id) {
            guard case .completion(_, let plan, let isRepeat) = waiter.cause else { continue }
            longPolls.dropIfSilent(waiter.handle)
            transport.watch(waiter.handle, false)
            if let request = inFlight[waiter.handle] {
                request.grantedAfter = max(request.startedAt, renewer.confirmedAt)
            }
            // A replica that is catching up may have applied the end of the grant as well.
            // An adopted waiter has no entry in this group's log that would bound the age of its grant.
            let isAdopted: Bool = interruptedWait(on: waiter.handle)?.waiter == id
            finish(
                plan, id, isRepeat ? .replayed(outcome, original: id) : outcome, on: waiter.handle,
                mayHaveEnded: isAdopted || !submitter.isHeld(by: id))
        }
    }

    /// Checks the queued requests after a snapshot replaced the state, because some may have completed
    /// unnoticed.
    func stateReplaced() {
        for request in waiters.requests {
            switch core.keyspace.lockOutcome(of: request) {
            case .waiting: continue
            case .granted(let grant): settle(request, .coordinated(.lock(.granted(grant))))
            default:
                // The request's outcome is no longer in the state. A client that waited at a barrier can
                // learn the barrier's status by repeating its request.
                for waiter in waiters.take(endOf: request) {
                    guard case .completion(_, let plan, _) = waiter.cause else { continue }
                    transport.watch(waiter.handle, false)
                    responder.reject(waiter.handle, .outcomeUnknown, plan.traits, requestID: request)
                }
            }
        }
    }

    /// Suspends a request that found no work, such as a receive on an empty or not yet created queue, so that
    /// it is retried later. Returns whether it was suspended.
    private func parkForRetry(_ plan: WritePlan, _ outcome: Outcome, on handle: RequestHandle) -> Bool {
        guard let options = plan.retry else { return false }
        guard outcome.isEmptyReceive || outcome.isMissingQueue else {
            waiters.finishRetry(handle)
            for row in plan.awaitedRows { retryOldest(at: row) }
            return false
        }
        let start = inFlight[handle]?.startedAt ?? now
        let end = waiters.waitDeadline(
            of: handle, options, since: start, elapsed: interruptedWait(on: handle)?.elapsed ?? .zero)
        if now < end, environment.hasShardLeft {
            followShard(plan, on: handle)
            return true
        }
        guard now < end, !environment.isStopping, !waiters.isFull else { return false }
        guard rateLimits.mayBegin(.waiter, on: handle, plan.traits) else {
            waiters.finishRetry(handle)
            return true
        }
        waiters.insert(Waiter(handle: handle, cause: .retry(plan), deadline: end))
        markWaiting(handle)
        return true
    }

    /// Called when a request is rejected. If it was the retry of a waiting request, delays the next waiter's
    /// retry, which would probably be rejected for the same reason (no leader, or overload).
    func endAttempt(_ plan: WritePlan, on handle: RequestHandle) {
        guard waiters.finishRetry(handle) else { return }
        for row in plan.awaitedRows { waiters.postpone(row, to: now + .milliseconds(100)) }
    }

    /// Ends the waiting claims of a worker that was just removed, which would otherwise get its tasks back.
    /// Any other change causes a retry.
    func rowChanged(_ row: RowKey) {
        guard !waiters.isEmpty, core.keyspace.isAbsentWorker(row) else { return retryOldest(at: row) }
        for waiter in waiters.takeAll(at: row) {
            if case .retry(let plan) = waiter.cause { timeOut(waiter, plan: plan) }
        }
    }

    /// Retries the oldest request that waits on the resource `row`, such as a queue. Each change of the
    /// resource triggers one retry, and each successful retry triggers the next.
    func retryOldest(at row: RowKey) {
        guard !waiters.isEmpty, waiters.has(.row(row)) else { return }
        let keyspace = core.keyspace
        guard keyspace.mayHaveWork(at: row) else { return }
        var oldest: (handle: RequestHandle, plan: WritePlan)?
        repeat {
            oldest = waiters.takeOldest(at: row, asOf: keyspace.appliedIndex) {
                $0.retryMaySucceed(in: keyspace)
            }
        } while oldest.map { longPolls.dropIfSilent($0.handle) } ?? false
        guard let (handle, plan) = oldest else { return }
        let id = core.nextRequestID()
        inFlight.record(id, on: handle)
        inFlight[handle]?.isMutating = true
        inFlight[handle]?.grantedAfter = now
        submitter.submit(
            plan.operation(at: keyspace.revision),
            token: core.pending.insert(.write(handle, plan)), id: id,
            deadline: now + plan.timeout, idempotencyKey: plan.idempotencyKey, on: handle)
    }
}
