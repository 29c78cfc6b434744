import API
import Admission
import NodeServices
import Primitives
import ReplicaRuntime
import Store

/// Verifies the JWTs and authorization codes of logins, away from the event loop.
final class IdentityLogins: EnvironmentAccess {
    private struct Attempt {
        let handle: RequestHandle
        let ticket: InFlightRequest
        let traits: RequestTraits
        let commit: (LogInIdentity) -> Void
        /// The issuers whose keys the login has waited for, and why that failed.
        var refreshed: Set<String> = []
        var refreshFailure: Problem?
    }

    private typealias Verdict = (result: Result<LogInIdentity, IdentityError>, keys: [String: IssuerMetadata])

    private static let timeout: Instant.TimeAmount = .seconds(5)
    private static let maxCatchingUp: Int = 4_096
    private static let overloaded: Problem = Problem(
        .overloaded, "too many logins are waiting to be verified")

    let environment: NodeEnvironment
    let requests: IssuerRequests
    let discovery: IssuerDiscovery
    private let core: ReplicaCore
    private let host: AdmissionAdapter
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let scheduler: CallScheduler
    private var catchingUp: Int = 0
    /// Any client can make the node redeem a code, and one address must not use up an issuer's rate.
    private var codesByIssuer: RequestPacer = RequestPacer(burst: 100, interval: .milliseconds(50))
    private var codesByAddress: RequestPacer = RequestPacer(burst: 30, interval: .milliseconds(200))

    init(
        core: ReplicaCore, submitter: CommandSubmitter, admissionHost: AdmissionAdapter, responder: Responder,
        admission: AdmissionControl
    ) {
        environment = core.environment
        requests = IssuerRequests(environment: core.environment)
        discovery = IssuerDiscovery(core: core, submitter: submitter, requests: requests)
        self.core = core
        host = admissionHost
        transport = responder.transport
        inFlight = responder.inFlight
        self.responder = responder
        self.submitter = submitter
        scheduler = admission.scheduler
    }

    /// Calls `commit`, or responds with a refusal.
    func begin(
        _ proof: IdentityProof, _ traits: RequestTraits, on handle: RequestHandle,
        commit: @escaping (LogInIdentity) -> Void
    ) {
        guard let ticket = inFlight.last(on: handle) else { return }
        let attempt: Attempt = Attempt(handle: handle, ticket: ticket, traits: traits, commit: commit)
        guard catchingUp < Self.maxCatchingUp else { return refuse(attempt, Self.overloaded) }
        catchingUp += 1
        // Clients take a refusal as final, so it must not come from outdated bindings.
        host.readIndex(within: Self.timeout) { [weak self] failure in
            guard let self else { return }
            catchingUp -= 1
            if let failure { return refuse(attempt, failure as? Problem ?? Problem(.noLeader)) }
            switch proof {
            case .token(let text, let binding):
                verify(IdentityVerifier(text, for: .exchange(binding: binding)), attempt)
            case .code(let signOn): redeem(signOn, attempt)
            }
        }
    }

    private func redeem(_ signOn: SignOn, _ attempt: Attempt) {
        guard signOn.hasOwnState else {
            return refuse(
                attempt, Problem(.unauthenticated, "the returned state is not that of this sign-on"))
        }
        let settings: IdentitySettings = core.keyspace.access.identities
        guard let issuer = settings.issuers[signOn.issuer], issuer.clientID != nil,
            let metadata = settings.metadata[issuer.name], let endpoint = metadata.tokenEndpoint
        else {
            return refuse(attempt, Problem(.unauthenticated, "no issuer of that name offers single sign-on"))
        }
        // RFC 9207: a code from another provider must not reach this one.
        guard signOn.returnedIssuer.map(issuer.isKnown) ?? !metadata.features.identifiesRedirects else {
            let fault: String = signOn.returnedIssuer == nil ? "is missing" : "is another one"
            let detail: String = "the redirect must name the issuer '\(issuer.name)', but its iss \(fault)"
            return refuse(attempt, Problem(.unauthenticated, detail))
        }
        let address: String = attempt.ticket.client.address
        guard codesByIssuer.allows(issuer.name, at: now), codesByAddress.allows(address, at: now) else {
            return refuse(attempt, Problem(.rateLimited, "too many sign-ons at once"))
        }
        codesByIssuer.record(issuer.name, at: now)
        codesByAddress.record(address, at: now)
        let isWanted: () -> Bool = { [transport] in transport.isWaiting(attempt.handle) }
        requests.run(.redemption(issuer: issuer.name), at: issuer, while: isWanted) {
            client throws(Problem) in
            try client.redeem(signOn, at: endpoint, metadata.features)
        } then: { [weak self] result in
            switch result {
            case .success(let (token, userInfo)):
                self?.discovery.recordSignOn(at: issuer.name, failure: userInfo.failureReason)
                let purpose: IdentityVerifier.Purpose = .signOn(
                    issuer: issuer.name, nonce: signOn.nonce, userInfo: userInfo)
                self?.verify(IdentityVerifier(token, for: purpose), attempt)
            case .failure(let problem):
                if problem.code == .issuerUnavailable {
                    self?.discovery.recordSignOn(at: issuer.name, failure: problem.detail)
                }
                self?.refuse(attempt, problem)
            }
        }
    }

    private func verify(_ verifier: IdentityVerifier, _ attempt: Attempt) {
        let call: AnyQueueableCall = AnyQueueableCall(
            attempt.ticket, isOpen: { [transport] in transport.isWaiting(attempt.handle) },
            refuse: { [self] _ in refuse(attempt, Self.overloaded) })
        let work: PoolWork<Verdict> = PoolWork { [self] in
            let settings: IdentitySettings = core.keyspace.access.identities
            let time: WallTime = host.authTime
            return {
                do throws(IdentityError) {
                    return (.success(try verifier.login(in: settings, at: time)), settings.metadata)
                } catch { return (.failure(error), settings.metadata) }
            }
        }
        // With this priority, a signature does not queue behind the far slower passwords.
        scheduler.node.passwords.submit(work, for: call, owner: scheduler, priority: .control) {
            [self] verdict in
            switch verdict.result {
            case .success(let login): finish(login, attempt)
            case .failure where verdict.keys != core.keyspace.access.identities.metadata:
                verify(verifier, attempt)
            case .failure(let error):
                guard let login = error.withdrawal else {
                    return refreshKeys(after: error, verifier, attempt)
                }
                withdrawRoles(login, attempt, because: Problem(.unauthenticated, error.reason))
            }
        }
    }

    private func refreshKeys(after error: IdentityError, _ verifier: IdentityVerifier, _ attempt: Attempt) {
        guard let name = error.staleIssuers.first(where: { !attempt.refreshed.contains($0) }),
            let issuer = core.keyspace.access.identities.issuers[name]
        else {
            let failure: Problem? =
                error.staleIssuers.isEmpty || error.isKeyKnown ? nil : attempt.refreshFailure
            let code: ProblemCode = error.isOutage ? .issuerUnavailable : .unauthenticated
            return refuse(attempt, failure ?? Problem(code, error.reason))
        }
        discovery.refresh(issuer) { [weak self] failure in
            var next: Attempt = attempt
            next.refreshed.insert(name)
            next.refreshFailure = failure ?? attempt.refreshFailure
            self?.verify(verifier, next)
        }
    }

    private func finish(_ verified: LogInIdentity, _ attempt: Attempt) {
        var login: LogInIdentity = verified.decodable(in: core.keyspace)
        let user: BoundUser = login.user
        if let rejection = login.rejection(in: core.keyspace) {
            var reason: Problem = HTTPAPI.problem(rejection)
            if case .identity(.userTaken, _) = rejection,
                core.keyspace.boundUser(user.name)?.issuer == user.issuer
            {
                reason = Problem(
                    reason.code,
                    "\(reason.detail): if '\(user.subject)' is the same person, an administrator can give it "
                        + "the user with parley user relink")
            }
            return withdrawRoles(login, attempt, because: reason)
        }
        guard let timeToLive = login.token.timeToLive else {
            let reason: String = "no group of '\(user.name)' is mapped to a role"
            return withdrawRoles(login, attempt, because: Problem(.unauthenticated, reason))
        }
        attempt.ticket.principal = Principal(user: user.name)
        login.token.timeToLive = min(timeToLive, core.keyspace.access.maxTokenLifetime(of: user.name) ?? .max)
        attempt.commit(login)
    }

    /// Refuses a login once the subject's earlier tokens have lost the roles that its claims no longer give.
    private func withdrawRoles(_ login: LogInIdentity, _ attempt: Attempt, because problem: Problem) {
        guard let withdrawal = login.withdrawal(in: core.keyspace) else { return refuse(attempt, problem) }
        submitter.submit(.act(withdrawal), by: nil, deadline: now + Self.timeout) { [weak self] _ in
            self?.refuse(attempt, problem)
        }
    }

    private func refuse(_ attempt: Attempt, _ problem: Problem) {
        guard transport.isWaiting(attempt.handle) else { return }
        attempt.ticket.auditRefusal(problem.detail)
        responder.reject(attempt.handle, problem.code, attempt.traits, detail: problem.detail)
    }
}
