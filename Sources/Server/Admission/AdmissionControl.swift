package import Primitives
package import Store

/// Decides whether one replica serves a call, for every frontend and in this order: TLS, shutdown, service
/// state, readiness, identity, permissions, limits and load.
package final class AdmissionControl {
    /// What a call has already waited for.
    private struct Progress {
        /// When the wait for an ``Obstacle`` ends.
        var deadline: Instant?
        /// Whether the replica has tried to catch up since the call arrived, and why it could not.
        var isFresh: Bool = false
        var failure: (any Error)?
        var hasWrongPassword: Bool = false
    }

    /// The maximum number of calls that wait in admission.
    static let maxSuspended: Int = 20_000
    package static let closedReason: String = "this node serves no client until authentication is enabled"

    package let authenticator: Authenticator
    package let limiter: RateLimiter
    package let scheduler: CallScheduler
    package var readiness: AuthReadiness = AuthReadiness()
    /// Returns whether the node must serve no client while authentication is off.
    package var requiresAuthentication: (() -> Bool)?
    private let host: any AdmissionHost
    private let policy: TransportPolicy
    private var suspendedCount: Int = 0
    /// The calls that wait for an ``Obstacle`` to clear, oldest first.
    private var delayed: [(deadline: Instant, retry: () -> Void)] = []

    package init(
        host: any AdmissionHost, policy: TransportPolicy, limiter: RateLimiter, scheduler: CallScheduler
    ) {
        self.scheduler = scheduler
        self.host = host
        self.policy = policy
        self.limiter = limiter
        authenticator = Authenticator(host: host)
    }

    package var access: AccessSummary { host.access }

    /// Whether the replica's users and permissions can be relied on.
    package var knowsAuthState: Bool {
        if !readiness.isConfirmed, host.hasBeenCurrent { readiness.confirm() }
        return readiness.isConfirmed && !host.hasFailed
    }

    /// Nil if authentication may have been enabled without the replica's knowledge, or is about to be.
    package var isAuthEnabled: Bool? {
        host.access.isEnabled ? true : knowsAuthState && !isClosed ? false : nil
    }

    /// Whether only public diagnostics, such as probes, are served.
    package var isClosed: Bool { requiresAuthentication?() == true && !host.access.isEnabled }

    /// Whether diagnostics may include client data.
    package var servesData: Bool { knowsAuthState || readiness.servesData(host.startupState) }

    /// Whether every call on an acceptable connection is admitted, so that it need not be described.
    package var admitsEveryCall: Bool {
        !host.access.hasUsers && host.outage == nil && knowsAuthState && scheduler.isUncontended && !isClosed
    }

    package func violation(by client: ClientInfo) -> TransportPolicy.Violation? {
        policy.violation(
            isEncrypted: client.isEncrypted, hasCertificate: client.certificateName != nil,
            isRemote: client.isRemote, isAuthEnabled: isAuthEnabled)
    }

    /// Whether a client is on another machine that this replica does not serve. Authentication may have been
    /// disabled since its call passed the ``TransportPolicy``.
    package func excludes(_ client: ClientInfo) -> Bool {
        policy.isConfined && client.isRemote && !host.access.isEnabled && !isClosed
    }

    // MARK: New calls

    /// Has the frontend serve or refuse a call, now or later. A call may be admitted again when more is known
    /// about it, and is counted only once.
    package func admit<F: Frontend>(_ call: F.Call, from frontend: F) {
        if !frontend.traits.screensConnections, let violation = violation(by: call.ticket.client) {
            return frontend.refuse(call, .transport(violation))
        }
        decide(call, frontend, Progress())
    }

    private func decide<F: Frontend>(_ call: F.Call, _ frontend: F, _ progress: Progress) {
        // This comes before the identity, which relies on replicated state that may be wrong.
        switch host.outage {
        case nil: break
        case .outOfService? where call.isDiagnostic: break
        // The call arrived before the shutdown, which waits for it.
        case .shuttingDown? where progress.isFresh && progress.failure == nil || call.ticket.flow != nil:
            break
        case let outage?: return frontend.refuse(call, outage)
        }
        switch frontend.obstacle(to: call) {
        case nil: break
        case .permanent(let refusal)?: return frontend.refuse(call, refusal)
        case .temporary(let refusal)?: return delay(call, frontend, progress, orRefuse: refusal)
        }
        guard knowsAuthState || passesBeforeCatchUp(call, frontend, progress) else { return }
        if isClosed, call.identityRule != .never || !call.isDiagnostic {
            return frontend.refuse(call, .outOfService(Self.closedReason))
        }
        if excludes(call.ticket.client), call.identityRule != .never {
            return frontend.refuse(call, .transport(.remote))
        }
        let access: AccessSummary = host.access
        guard access.hasUsers else { return schedule(call, frontend, progress) }

        let ticket: Ticket = call.ticket
        var refusal: Refusal?
        if access.requiresIdentity(call.identityRule) {
            refusal = authenticator.denial(of: call, ticket, version: access.version)
            if let refusal, postponesDenial(refusal, call, frontend, progress) { return }
        } else if call.offersIdentity {
            authenticator.identify(call)
            if ticket.caller == nil { ticket.principal = nil }
        } else if progress.isFresh {
            // Authentication was disabled while the call waited.
            ticket.caller = nil
        }
        // Denied calls count too, and are never exempt.
        if access.hasLimits, refusal != nil || ticket.metering != .denialsOnly,
            let exceeded = count(call, ticket, frontend),
            refusal != nil || !isExempt(call, ticket, from: exceeded)
        {
            // A connection that stays open must not keep its client's other connections over the limit.
            if exceeded.limit == .connections { frontend.assignConnection(of: call, to: 0) }
            refusal = .limited(exceeded)
        }
        guard let refusal else { return schedule(call, frontend, progress) }
        frontend.refuse(call, progress.failure == nil ? refusal : ticket.refusalWithoutQuorum(refusal))
    }

    private func schedule<F: Frontend>(_ call: F.Call, _ frontend: F, _ progress: Progress) {
        let ticket: Ticket = call.ticket
        guard ticket.flow == nil, ticket.metering != .denialsOnly else { return frontend.serve(call) }
        let flow: Flow = scheduler.flow(of: ticket, in: call.relayedNamespace)
        let relay: Requirement? = call.relayRequirement
        ticket.requestBytes = call.size
        if ticket.earlierRejections > 0 {
            flow.current.requests += ticket.earlierRejections
            scheduler.node.monitor.recordRejection(of: flow, .sustained, count: ticket.earlierRejections)
        }
        let now: Instant = scheduler.node.now
        if scheduler.isUncontended, relay?.isMet() != false,
            call.socketWait == .zero || now < call.startDeadline(at: now)
        {
            return scheduler.begin(ticket) { frontend.serve(call) }
        }
        let priority: Priority = scheduler.priority(of: call, host: host)
        let isLocalWrite: Bool = call.mayWrite && relay == nil
        let delaysRejection: Bool =
            !priority.isVital && call.occupiesConnection && !ticket.client.isScarce
            && scheduler.node.delayed.hasRoom
        // Rejecting must cost much less than serving, so it comes before anything is allocated.
        if relay == nil, !delaysRejection, scheduler.sheds(flow, priority, isWrite: isLocalWrite) {
            ticket.isExcess = priority == .ordinary
            return frontend.refuse(call, .overloaded(.sustained))
        }
        let waiting: AnyQueueableCall = AnyQueueableCall(
            ticket, isOpen: { frontend.isOpen(call) },
            refuse: { frontend.refuse(call, $0) })
        // The permissions may change while the call waits.
        let job: Job = Job(waiting, priority, owner: scheduler) { [self] in
            ticket.isSuspended = false
            decide(call, frontend, progress)
        }
        // A late renewal, probe or long poll is still of use.
        let unread: Instant.TimeAmount = call.socketWait
        let renewalRelay: Requirement? = relay.flatMap {
            call.mayBeRenewal ? scheduler.requirement(ofPossibleRenewal: $0) : nil
        }
        var mayBeRelayedRenewal: Bool {
            renewalRelay.map { !scheduler.isOverloaded(flow, waitingFor: $0) } ?? false
        }
        let mayBeLate: Bool =
            priority.isVital || unread > .zero && (call.declaredClass != .ordinary || mayBeRelayedRenewal)
        job.deadline = call.startDeadline(at: mayBeLate ? now + unread : now)
        if !mayBeLate { job.queuedAt = now.earlier(by: unread) }
        job.wasReadLate = unread > .zero && job.deadline <= now
        job.delaysRejection = delaysRejection
        if isLocalWrite {
            job.requirement = scheduler.writeRequirement(of: flow, priority)
        } else if !priority.isVital {
            job.requirement = renewalRelay ?? relay
        }
        ticket.isSuspended = true
        scheduler.node.enqueue(job, in: scheduler.node.queue)
    }

    // MARK: Waiting

    /// Returns the function that resumes the call; nil if too many wait, and the call was refused.
    private func suspend<F: Frontend>(_ call: F.Call, _ frontend: F) -> ((Progress, Refusal?) -> Void)? {
        invariant(!call.ticket.isSuspended, "a call waits for one thing at a time")
        guard suspendedCount < Self.maxSuspended else {
            frontend.refuse(call, .tooManyWaiting)
            return nil
        }
        suspendedCount += 1
        call.ticket.isSuspended = true
        return { [weak self, weak frontend] progress, refusal in
            invariant(call.ticket.isSuspended, "a call was resumed twice")
            call.ticket.isSuspended = false
            self?.suspendedCount -= 1
            guard let self, let frontend, frontend.isOpen(call) else { return }
            if let refusal { frontend.refuse(call, refusal) } else { decide(call, frontend, progress) }
        }
    }

    private func delay<F: Frontend>(
        _ call: F.Call, _ frontend: F, _ progress: Progress, orRefuse refusal: Refusal
    ) {
        let deadline: Instant = progress.deadline ?? host.now + call.readinessTimeout
        guard host.now < deadline else { return frontend.refuse(call, refusal) }
        guard let resume = suspend(call, frontend) else { return }
        var next: Progress = progress
        next.deadline = deadline
        delayed.append((deadline, { [next] in resume(next, nil) }))
    }

    /// When ``retryDelayed()`` must run even if nothing changes.
    package var deadline: Instant { delayed.first?.deadline ?? .never }

    package var delayedCount: Int { delayed.count }

    /// Continues the calls that have met a temporary ``Obstacle``.
    package func retryDelayed() {
        let retries: [() -> Void] = delayed.map(\.retry)
        delayed = []
        for retry in retries { retry() }
    }

    /// Suspends a call, and returns the completion of the host's attempt to catch up.
    private func awaitCatchUp<F: Frontend>(_ call: F.Call, _ frontend: F) -> (((any Error)?) -> Void)? {
        guard let resume = suspend(call, frontend) else { return nil }
        return { [weak self] failure in
            if failure == nil { self?.readiness.confirm() }
            resume(Progress(isFresh: true, failure: failure), nil)
        }
    }

    /// Returns whether a call may go on although authentication may have been enabled, or a token revoked,
    /// while this node was down. If not, the call waits or was refused.
    private func passesBeforeCatchUp<F: Frontend>(_ call: F.Call, _ frontend: F, _ progress: Progress) -> Bool
    {
        let exposure: Exposure = call.exposure
        if exposure == .nothing { return true }
        // A client that has read this token from the data directory can read the whole state anyway.
        if case .token(TokenFormat.recoveryID, let secret) = call.credentials, host.isRecoveryToken(secret) {
            return true
        }
        let state: AuthReadiness.NodeState = host.startupState
        let timeout: Instant.TimeAmount? = progress.isFresh || state.isRemoved ? nil : call.readinessTimeout
        switch readiness.decide(isNodeStatus: exposure == .nodeStatus, timeout: timeout, state) {
        case .serve where !host.hasFailed: return true
        case .serve, .reject: frontend.refuse(call, .notCaughtUp(progress.failure))
        case .wait(let duration):
            if let resume = awaitCatchUp(call, frontend) { host.readIndex(within: duration, then: resume) }
        }
        return false
    }

    /// Makes a call wait if its denial is not final: its user, token or permission may just have been created
    /// through another node, or its password has yet to be hashed.
    private func postponesDenial<F: Frontend>(
        _ refusal: Refusal, _ call: F.Call, _ frontend: F, _ progress: Progress
    ) -> Bool {
        switch refusal {
        case .unauthenticated(.noCredentials), .unauthenticated(.malformed),
            .unauthenticated(.wrongRecoveryToken), .unauthenticated(.unknownCertificate):
            if frontend.traits.challengesAtOnce { return false }
        default: break
        }
        guard progress.isFresh else {
            if let resume = awaitCatchUp(call, frontend) {
                host.refreshAccess(within: frontend.traits.refreshTimeout, then: resume)
            }
            return true
        }
        guard case .unauthenticated(.wrongPassword) = refusal, !progress.hasWrongPassword,
            case .password(let user, let password) = call.credentials
        else { return false }
        guard let resume = suspend(call, frontend) else { return true }
        let client: WaitingClient = WaitingClient(address: call.ticket.client.address) { [weak frontend] in
            frontend?.isOpen(call) == true
        }
        host.verify(password, of: user, for: client) { verdict in
            switch verdict {
            case .correct: resume(progress, nil)
            case .wrong:
                resume(Progress(isFresh: true, failure: progress.failure, hasWrongPassword: true), nil)
            case .unchecked(let error): resume(progress, .passwordUnchecked(error))
            }
        }
        return true
    }

    // MARK: Limits

    private func count<F: Frontend>(_ call: F.Call, _ ticket: Ticket, _ frontend: F) -> LimitExceeded? {
        guard !ticket.isCounted else { return nil }
        ticket.isCounted = true
        guard let number = updateAccount(of: ticket) else { return ticket.deferredLimit }
        let isPaid: Bool = frontend.assignConnection(of: call, to: number)
        guard let usage = ticket.usage else { return nil }
        let size: Int = call.size
        return limiter.connectionLimit(exceededBy: usage)
            ?? usage.countRequest(size: size, paid: isPaid ? size : 0, at: host.now)
    }

    private func isExempt(_ call: some CallDescription, _ ticket: Ticket, from exceeded: LimitExceeded)
        -> Bool
    {
        guard case .relaying(let defersRenewals) = ticket.metering else {
            return call.callClass(in: host.keyspace).isRateLimitExempt
        }
        guard defersRenewals, !call.declaredClass.isRateLimitExempt else {
            return call.callClass(in: nil).isRateLimitExempt
        }
        ticket.deferredLimit = exceeded
        return call.mayBeRenewal || call.callClass(in: nil).isRateLimitExempt
    }

    /// Applies the current limits to an open call. Returns the number of its account, which is 0 if its
    /// client has no limits; nil if the call is not counted here.
    @discardableResult package func updateAccount(of ticket: Ticket) -> Int? {
        guard ticket.metering != .unmetered else { return nil }
        let isForeign: Bool = ticket.caller?.principal.attestation == .foreignUser
        let all: [String: RateLimits] = (isForeign ? host.rootAccess?.limits : nil) ?? host.accessState.limits
        // While authentication is off, a token is optional and must not select other limits.
        let user: String? = host.access.isEnabled ? ticket.caller?.principal.user : nil
        let consumer: RateLimitKey = user.map(RateLimitKey.user) ?? .address(ticket.client.address)
        let limits: RateLimits? = user.flatMap { all[$0] } ?? all[RateLimits.defaultUser]
        ticket.move(to: limits.map { limiter.account(of: consumer, $0, at: host.now) })
        return ticket.usage?.number ?? 0
    }

    /// Counts a further request on an open stream, whose bytes the ticket has charged.
    package func countRequest(on ticket: Ticket) -> LimitExceeded? {
        guard ticket.usage != nil else { return nil }
        updateAccount(of: ticket)
        return ticket.usage?.countRequest(size: 0, at: host.now)
    }

    // MARK: Admitted calls

    /// Returns why the caller lacks one of the permissions now; nil if it has them all, or needs none.
    package func denial(
        of call: some CallDescription, _ required: @autoclosure () -> [RequiredPermission],
        when rule: IdentityRule = .whileAuthIsEnabled
    ) -> Refusal? {
        if excludes(call.ticket.client) { return .transport(.remote) }
        guard host.access.requiresIdentity(rule) else { return nil }
        return authenticator.denial(of: call.ticket, call.credentials, required())
    }

    /// Checks permissions that became known while a call was served. As for a new call, a denial is reported
    /// only after the replica has tried to catch up.
    package func authorize(
        _ call: some CallDescription, _ required: [RequiredPermission],
        when rule: IdentityRule = .whileAuthIsEnabled, then completion: @escaping (Refusal?) -> Void
    ) {
        guard denial(of: call, required, when: rule) != nil else { return completion(nil) }
        host.refreshAccess(within: FrontendTraits().refreshTimeout) { [weak self] failure in
            guard let self else { return }
            let refusal: Refusal? = denial(of: call, required, when: rule)
            completion(failure == nil ? refusal : refusal.map(call.ticket.refusalWithoutQuorum))
        }
    }

    /// Returns why an open call may not continue; nil if it may, under the current limits.
    package func reauthorize(_ call: some CallDescription) -> Refusal? {
        let access: AccessSummary = host.access
        defer { if access.hasUsers { updateAccount(of: call.ticket) } }
        if excludes(call.ticket.client) { return .transport(.remote) }
        guard access.requiresIdentity(call.identityRule) else { return nil }
        return authenticator.reauthorize(call.ticket, call.credentials)
    }
}
