import API
import Admission
import NodeServices
import Primitives
import Store

/// Reauthorizes open requests when users, permissions or tokens change. It checks every open request, not
/// just known long-lived kinds, so that no kind can be missed.
final class Reauthorizer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let streams: Streams
    private let waiters: Waiters
    private let accounts: RequestAccounts
    private let auditor: AuditRecorder
    private let responder: Responder
    private let permissions: PermissionChecker
    private let submitter: CommandSubmitter
    private let longPolls: LongPollManager
    private let watches: WatchManager
    private let holds: HoldManager
    private let admission: AdmissionControl
    private let authenticator: Authenticator
    /// The identity epoch of the last pass, if it left requests waiting whose logins had expired.
    private var expiredWaitersEpoch: UInt64?

    /// The components that decide on access, and record it.
    struct Rules {
        let permissions: PermissionChecker
        let admission: AdmissionControl
        let rateLimits: RequestAccounts
        let auditor: AuditRecorder
    }

    /// The components that keep requests open.
    struct OpenRequests {
        let streams: Streams
        let longPolls: LongPollManager
        let watches: WatchManager
        let holds: HoldManager
    }

    init(
        core: ReplicaCore, responder: Responder, submitter: CommandSubmitter, rules: Rules,
        openRequests: OpenRequests
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        streams = openRequests.streams
        waiters = openRequests.longPolls.waiters
        auditor = rules.auditor
        self.responder = responder
        permissions = rules.permissions
        self.submitter = submitter
        accounts = rules.rateLimits
        admission = rules.admission
        authenticator = rules.admission.authenticator
        longPolls = openRequests.longPolls
        watches = openRequests.watches
        holds = openRequests.holds
    }

    var deadline: Instant { authenticator.nextExpiry }

    func reauthorizeIfDue() { if isDue { reauthorize() } }
    func finishPassIfDue() { if isDue { finishPass() } }

    /// Whether the auth state has changed, or a token has expired, since the last ``finishPass()``.
    private var isDue: Bool {
        authenticator.isReviewDue(version: core.keyspace.access.version, at: now) || wereLoginsRevoked
    }

    /// An expired token is gone, so any revocation may have been meant for it.
    private var wereLoginsRevoked: Bool {
        expiredWaitersEpoch.map { $0 != authenticator.identityEpoch } ?? false
    }

    /// Reauthorizes the open requests a second time, at the end of the event loop iteration. Since the first
    /// pass, more writes may have started to wait or to keep a lease alive.
    private func finishPass() {
        authenticator.beginReview()
        reauthorize()
    }

    /// Ends the open requests that are no longer allowed.
    private func reauthorize() {
        if isPlanted(.skipsReauthorization) { return }
        let keepsWaiters: Bool = !wereLoginsRevoked
        expiredWaitersEpoch = nil
        let access: AccessSummary = AccessSummary(core.keyspace.access)
        guard access.hasUsers else { return }
        var denied: [(handle: RequestHandle, problem: Problem)] = []
        for (handle, request) in inFlight.all where !request.isSuspended && transport.isWaiting(handle) {
            defer { accounts.update(request, on: handle) }
            if access.isEnabled, case .relaying = request.metering, request.caller == nil,
                let head = request.head
            {
                // Its replica authorizes a relayed request, but its user's limits apply here.
                _ = authenticator.reauthorize(request, responder.api.credentials(inHeadOf: head))
            }
            guard !request.isConcluded || transport.isStreaming(handle), let route = request.audited.route,
                access.requiresIdentity(HTTPAPI.identityRule(request.audited.method, route))
                    || isExcluded(request, on: handle),
                let problem = denial(of: request, route, on: handle)
            else { continue }
            if keepsWaiters, outlivesLogin(handle) {
                expiredWaitersEpoch = authenticator.identityEpoch
            } else {
                denied.append((handle, problem))
            }
        }
        guard !denied.isEmpty else { return }
        let checkedLater = core.pending.cancel(on: Set(denied.map(\.handle)))
        for (handle, problem) in denied where !checkedLater.contains(handle) {
            terminate(handle, problem)
        }
    }

    /// Disabling authentication ends the streams of other machines. Their requests, which include the one
    /// that disabled it, still get a response.
    private func isExcluded(_ request: InFlightRequest, on handle: RequestHandle) -> Bool {
        admission.excludes(request.client) && transport.isStreaming(handle)
    }

    private func denial(
        of request: InFlightRequest, _ route: RouteIndex, on handle: RequestHandle
    ) -> Problem? {
        if isExcluded(request, on: handle) { return Problem(.localOnly) }
        var credentials: Credentials = .malformed
        if request.caller == nil, let head = request.head {
            // The request began before authentication was enabled.
            let call: NativeCall = NativeCall(
                request: head, plan: .deferred(route), route: route, handle: handle, record: request,
                api: responder.api, core: core)
            credentials = call.credentials
            request.heldPermissions = call.permissions + request.unfilteredPermissions
        }
        switch authenticator.reauthorize(request, credentials) {
        case .unauthenticated?:
            return Problem(
                .unauthenticated, "authentication was enabled: repeat the request with credentials")
        case let refusal?: return HTTPAPI.problem(refusal, of: request)
        case nil:
            guard let lease = holds.hold(of: handle)?.lease else { return nil }
            return permissions.denial(ofLease: lease, on: handle).map { HTTPAPI.problem($0) }
        }
    }

    /// The expiry of a login with a JWT is routine: its client continues with the next token.
    private func isDueForRefresh(_ handle: RequestHandle) -> Bool {
        guard let caller = inFlight.caller(on: handle), caller.token?.identity != nil else { return false }
        return caller.expiresAt.map { $0 <= permissions.authTime } == true
    }

    /// Whether the request's user could repeat it, for example with a new token.
    private func canReturn(_ handle: RequestHandle) -> Bool {
        guard let user = inFlight.caller(on: handle)?.principal.user else { return false }
        let required: [RequiredPermission] = inFlight.last(on: handle)?.heldPermissions ?? []
        return permissions.authorizer(Principal(user: user)).rejection(of: required) == nil
    }

    /// Without an idempotency key, a committed request could not return to its position in a lock's queue.
    private func outlivesLogin(_ handle: RequestHandle) -> Bool {
        guard isDueForRefresh(handle), case .completion(_, let plan, _)? = waiters[handle]?.cause else {
            return false
        }
        return plan.idempotencyKey == nil && plan.hold == nil && canReturn(handle)
    }

    private func terminate(_ handle: RequestHandle, _ problem: Problem) {
        if let waiter = waiters.remove(handle) {
            // A waiter with an idempotency key keeps its queue position only if its user can come back.
            if case .completion(let request, _, _) = waiter.cause, !canReturn(handle) {
                submitter.abandon(request)
            } else {
                longPolls.cancel(waiter)
            }
            transport.watch(handle, false)
            // The request is published, which an error would deny.
            if case .reply = waiter.cause { return longPolls.onDue(waiter, true) }
            return responder.send(handle, responder.api.problem(problem, context: core.responseContext()))
        }
        guard transport.isStreaming(handle) else {
            // Close the connection, so that a late result is not mistaken for the response to the next
            // request.
            var problem = problem
            problem.closesConnection = true
            responder.send(handle, responder.api.problem(problem, context: core.responseContext()))
            return responder.notifyClosed(handle)
        }
        let isRefresh: Bool = isDueForRefresh(handle)
        if !isRefresh { auditor.recordRevocation(of: handle, problem.code) }
        if let hold = holds.hold(of: handle) {
            if !isRefresh { holds.release(hold, of: handle) }
            holds.end(handle, problem.code, problem.detail)
        } else if let format = watches.format(of: handle) ?? streams.format(of: handle) {
            watches.remove(handle)
            streams.remove(handle)
            let line = responder.api.lastLine(problem, format, context: core.responseContext())
            transport.endStream(handle, line)
        } else {
            // Close the connection, so that the client does not mistake the partial body for a complete one.
            transport.close(handle)
            responder.notifyClosed(handle)
        }
    }
}
