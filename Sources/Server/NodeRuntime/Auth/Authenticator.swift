import API
import Consensus
import Cryptography
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS
import WAL
import WatchProtocol
import Watches

/// A request that has not been authorized yet.
struct PendingAuthorization {
    let request: Request
    let plan: Plan
    let route: RouteIndex
}

/// The source of a namespace's copy of users and permissions.
protocol AccessAuthority: AnyObject {
    /// Calls `completion` once the copy has every change that was committed before the call, or after a
    /// timeout.
    func catchUp(then completion: @escaping () -> Void)
    func isVerified(_ password: Redacted, of user: String) -> Bool
    func verify(
        _ password: Redacted, of user: String, from address: String,
        then completion: @escaping (Problem?) -> Void)
}

/// Authenticates requests and checks their permissions. The permissions of a write are checked again when it
/// is applied.
final class Authenticator: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let doctor: Doctor
    private let callers: Callers
    private let passwordQueue: Mailbox<PasswordJob?>
    private let machineToken: RecoveryToken?
    private let quorum: QuorumMonitor
    private let responder: Responder
    private let permissions: PermissionChecker
    private let rateLimits: RateLimitEnforcer
    /// Continues a request that was authorized after a delay.
    var onAuthorized: (PendingAuthorization, RequestHandle) -> Void = { _, _ in }
    /// Nil in the root replica, whose users and permissions are no copy.
    var authority: (any AccessAuthority)?

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport,
        inFlight: InFlightRequests, doctor: Doctor, callers: Callers, passwordQueue: Mailbox<PasswordJob?>,
        machineToken: RecoveryToken?, quorum: QuorumMonitor, responder: Responder,
        permissions: PermissionChecker, rateLimits: RateLimitEnforcer
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.inFlight = inFlight
        self.doctor = doctor
        self.callers = callers
        self.passwordQueue = passwordQueue
        self.machineToken = machineToken
        self.quorum = quorum
        self.responder = responder
        self.permissions = permissions
        self.rateLimits = rateLimits
    }

    /// Returns whether a request may proceed now. If not, the request was rejected or will resume later.
    /// `isFresh` means that this node has applied every change to users and permissions that was committed
    /// before the request arrived.
    func authorize(_ pending: PendingAuthorization, on handle: RequestHandle, isFresh: Bool = false) -> Bool {
        guard core.node.replica.keyspace.access.isEnabled || pending.route.entry.isAuthRoute,
            let required = requiredPermissions(of: pending.request, pending.plan, pending.route)
        else { return true }
        switch responder.api.credentials(of: pending.request, on: pending.route) {
        case .none:
            guard let name = certifiedName(of: transport.connectionInfo(of: handle)),
                core.node.replica.keyspace.access.users[name] != nil
            else {
                let reason =
                    transport.connectionInfo(of: handle).certificate == nil
                    ? "the request has no credentials"
                    : "the request has no token, and its client certificate does not name a user"
                return deny(pending, Self.unauthenticated(reason), on: handle)
            }
            inFlight.record(Principal(user: name), on: handle)
            return authorize(Principal(user: name), required, pending, on: handle, isFresh: isFresh)
        case .malformed:
            let reason =
                "the Authorization header must hold a Bearer token of the form parley-ID-SECRET, or Basic "
                + "credentials"
            return deny(pending, Self.unauthenticated(reason), on: handle)
        case .token(RecoveryToken.id, let secret):
            guard machineToken?.matches(secret) == true else {
                let problem = Self.unauthenticated(
                    "the recovery token is from another node, or from before this node restarted")
                return deny(pending, problem, on: handle)
            }
            guard let name = core.node.replica.keyspace.access.firstAdministrator else {
                return deny(pending, Problem(.noAdministrator), on: handle, isFresh: isFresh)
            }
            inFlight.record(Principal(user: name, token: RecoveryToken.id), on: handle)
            return authorize(Principal(user: name), required, pending, on: handle, isFresh: isFresh)
        case .token(let id, let secret):
            let token = core.node.replica.keyspace.access.tokens[id]
            if let token { inFlight.record(Principal(user: token.user, token: id), on: handle) }
            guard let token, Crypto.constantTimeEquals(Crypto.digest(secret.bytes), token.digest.bytes) else {
                let problem = Self.unauthenticated("the token is unknown, revoked or expired")
                return deny(pending, problem, on: handle, isFresh: isFresh)
            }
            return authorize(
                Principal(user: token.user, token: id), required, pending, on: handle, isFresh: isFresh)
        case .password(let user, let password):
            // An unknown name is not logged, because it may be a password typed into the wrong field.
            if core.node.replica.keyspace.access.users[user] != nil {
                inFlight.record(Principal(user: user), on: handle)
            }
            guard isVerified(password, of: user) else {
                if isFresh {
                    verifyPassword(password, of: user, pending, on: handle)
                } else {
                    retryAfterReadIndex(pending, handle)
                }
                return false
            }
            return authorize(Principal(user: user), required, pending, on: handle, isFresh: isFresh)
        }
    }

    func authorize(
        _ principal: Principal, _ required: [RequiredPermission], _ pending: PendingAuthorization,
        on handle: RequestHandle,
        isFresh: Bool
    ) -> Bool {
        let known = ResolvedPrincipal(
            principal, in: core.node.replica.keyspace.access, at: permissions.authTime)
        if let rejection = known.authorizer.rejection(of: required) {
            var problem = HTTPAPI.problem(rejection)
            if let namespace = configuration.namespace, case .denied = rejection {
                problem.detail += " in the namespace '\(Namespace.split(namespace).namespace)'"
            }
            if principal.token != nil, case .denied = rejection,
                permissions.authorizer(Principal(user: principal.user)).rejection(of: required) == nil
            {
                problem.detail += " with this token, which has fewer permissions than its user"
            }
            return deny(pending, problem, on: handle, isFresh: isFresh)
        }
        permissions.setCaller(known, required, on: handle)
        if principal.token != nil, let field = pending.request.field("authorization") {
            callers.cache(field, of: known, on: handle)
        }
        return true
    }

    /// The fast path for a request that has the same token as the previous request on its connection, while
    /// permissions are unchanged. Returns false, with no side effects, if the fast path does not apply.
    func authorizeCached(
        _ request: Request, _ plan: Plan, _ route: RouteIndex, on handle: RequestHandle
    ) -> Bool {
        guard core.node.replica.keyspace.access.isEnabled, let field = request.field("authorization"),
            let known = callers.cachedPrincipal(of: field, on: handle), permissions.isCurrent(known),
            let required = requiredPermissions(of: request, plan, route),
            known.authorizer.rejection(of: required) == nil
        else { return false }
        inFlight.record(known.principal, on: handle)
        permissions.setCaller(known, required, on: handle)
        return true
    }

    func requiredPermissions(of request: Request, _ plan: Plan, _ route: RouteIndex) -> [RequiredPermission]?
    {
        if request.method == .head, HTTPAPI.isPublic(.head, route) { return nil }
        return responder.api.requiredPermissions(of: request, plan, on: route) {
            core.node.replica.keyspace.task($0)?.kind
        }
    }

    /// Rejects a request, but only after this node has applied every auth change committed before the request
    /// arrived, so that a permission just granted through another node is honoured. Always returns false.
    private func deny(
        _ pending: PendingAuthorization, _ problem: Problem, on handle: RequestHandle, isFresh: Bool = true
    ) -> Bool {
        if isFresh {
            // A client that only lacks a permission is authenticated, so its request counts against its
            // user's rate limit.
            let principal = problem.code == .permissionDenied ? inFlight[handle]?.principal : nil
            guard rateLimits.admit(pending.request, on: nil, by: principal, handle) else { return false }
            let traits = responder.api.traits(of: pending.request)
            doctor.recordRejection(problem.code, at: now)
            responder.send(
                handle, responder.api.problem(problem, traits: traits, context: core.responseContext()))
        } else {
            retryAfterReadIndex(pending, handle)
        }
        return false
    }

    private func retryAfterReadIndex(_ pending: PendingAuthorization, _ handle: RequestHandle) {
        let token = core.pending.insert(.authorizing(handle, pending))
        guard let authority else { return core.step(.read(token: token, deadline: now + .seconds(5))) }
        authority.catchUp { [weak self] in
            if let self { core.step(.read(token: token, deadline: now + .seconds(5))) }
        }
    }

    /// Authorizes a request again after the node has tried to catch up with the leader. If catching up
    /// failed, the node's local state is used.
    func retry(_ pending: PendingAuthorization, on handle: RequestHandle, failure: ProblemCode = .noLeader) {
        guard transport.isWaiting(handle),
            permissions.knowsAuthState || allowsBeforeCatchUp(pending, on: handle, after: failure),
            !core.node.replica.keyspace.access.isBootstrapped
                || authorize(pending, on: handle, isFresh: true),
            rateLimits.admit(pending.request, on: pending.route, handle)
        else { return }
        onAuthorized(pending, handle)
    }

    private static func unauthenticated(_ reason: String) -> Problem { Problem(.unauthenticated, reason) }

    private static let wrongPassword = unauthenticated("there is no such user, or the password is wrong")

    /// Whether a user's password was recently verified.
    func isVerified(_ password: Redacted, of user: String) -> Bool {
        if let authority { return authority.isVerified(password, of: user) }
        let storedHash = core.node.replica.keyspace.access.users[user]?.password
        return callers.passwords.isVerified(user, password, storedHash, at: now)
    }

    /// Starts a password check. The request resumes when it finishes.
    private func verifyPassword(
        _ password: Redacted, of user: String, _ pending: PendingAuthorization, on handle: RequestHandle
    ) {
        let address = transport.connectionInfo(of: handle).address
        let ticket = core.pending.insert(.authorizing(handle, pending))
        if let authority {
            return authority.verify(password, of: user, from: address) { [weak self] in
                self?.finishPasswordCheck(ticket, $0)
            }
        }
        if let problem = startPasswordCheck(password, of: user, from: address, ticket: ticket) {
            finishPasswordCheck(ticket, problem)
        }
    }

    /// Checks a password for a request that this replica does not handle.
    func verify(
        _ password: Redacted, of user: String, from address: String,
        then completion: @escaping (Problem?) -> Void
    ) {
        if isVerified(password, of: user) { return completion(nil) }
        let ticket = core.pending.insert(
            .continuation { completion($0.map { $0 == .unauthenticated ? Self.wrongPassword : Problem($0) }) }
        )
        guard let problem = startPasswordCheck(password, of: user, from: address, ticket: ticket) else {
            return
        }
        _ = core.pending.remove(ticket)
        completion(problem)
    }

    /// Returns the error if the check can't start.
    private func startPasswordCheck(
        _ password: Redacted, of user: String, from address: String, ticket: UInt64
    ) -> Problem? {
        let storedHash = core.node.replica.keyspace.access.users[user]?.password
        switch callers.passwords.beginAttempt(
            user, password, storedHash, from: address, ticket: ticket, at: now)
        {
        case .inProgress, .verified: return nil
        case .rateLimited:
            return Problem(
                .rateLimited,
                "\(PasswordCache.maxFailures) wrong passwords were sent for this user within a minute; try "
                    + "again later")
        case .new:
            let known = storedHash.flatMap { PasswordHash(String(decoding: $0.bytes, as: UTF8.self)) }
            let job = PasswordJob(
                ticket: ticket, password: password, storedHash: known ?? callers.passwords.decoy)
            if passwordQueue.post(job) { return nil }
            _ = callers.passwords.finishCheck(ticket, isCorrect: false, at: now)
            return Problem(.rateLimited, "too many passwords are being checked")
        }
    }

    private func finishPasswordCheck(_ ticket: UInt64, _ problem: Problem?) {
        guard case .authorizing(let handle, let pending) = core.pending.remove(ticket) else { return }
        resume(pending, on: handle, afterPasswordCheck: problem)
    }

    private func resume(
        _ pending: PendingAuthorization, on handle: RequestHandle, afterPasswordCheck problem: Problem?
    ) {
        guard transport.isWaiting(handle) else { return }
        guard let problem else { return retry(pending, on: handle) }
        if problem.code == .unauthenticated {
            _ = deny(pending, problem, on: handle)
        } else {
            responder.reject(
                handle, problem.code, responder.api.traits(of: pending.request), detail: problem.detail)
        }
    }

    /// Handles the result of hashing a password.
    func finishHashing(_ result: PasswordResult, write: (SecretPlan, Redacted, RequestHandle) -> Void) {
        if let warning = result.warning { report(.warning(warning)) }
        let tickets = callers.passwords.finishCheck(result.ticket, isCorrect: result.succeeded, at: now)
        for ticket in tickets.isEmpty ? [result.ticket] : tickets {
            switch core.pending.remove(ticket) {
            case .authorizing(let handle, let pending):
                resume(pending, on: handle, afterPasswordCheck: result.succeeded ? nil : Self.wrongPassword)
            case .continuation(let resume): resume(result.succeeded ? nil : .unauthenticated)
            case .hashing(let completion):
                completion(result.hash.map { .success($0) } ?? .failure(Problem(.memoryFull)))
            case .secret(let handle, let plan):
                guard transport.isWaiting(handle) else { continue }
                guard let hash = result.hash else {
                    return responder.reject(handle, .memoryFull, plan.traits)
                }
                write(plan, hash, handle)
            default: break
            }
        }
    }

    /// Returns the user name in the client's certificate. A node's certificate never identifies a user, even
    /// one with the same name.
    private func certifiedName(of connectionInfo: ConnectionInfo) -> String? {
        guard let certificate = connectionInfo.certificate, !certificate.isNode else {
            return nil
        }
        return certificate.name
    }

    /// Returns the user that a request's headers authenticate, if that can be determined without hashing a
    /// password.
    func principal(inHeadOf request: Request, from connectionInfo: ConnectionInfo) -> Principal? {
        principal(with: responder.api.credentials(inHeadOf: request), from: connectionInfo)
    }

    func principal(with credentials: Credentials, from connectionInfo: ConnectionInfo) -> Principal? {
        let access = core.node.replica.keyspace.access
        switch credentials {
        case .malformed: return nil
        case .none:
            return certifiedName(of: connectionInfo).flatMap { access.users[$0] }.map {
                Principal(user: $0.name)
            }
        case .token(RecoveryToken.id, let secret):
            guard machineToken?.matches(secret) == true else { return nil }
            return access.firstAdministrator.map { Principal(user: $0) }
        case .token(let id, let secret):
            guard let token = access.tokens[id],
                Crypto.constantTimeEquals(Crypto.digest(secret.bytes), token.digest.bytes)
            else { return nil }
            return Principal(user: token.user, token: id)
        case .password(let user, let password):
            return isVerified(password, of: user) ? Principal(user: user) : nil
        }
    }

    /// Returns whether a request may proceed before this node has caught up on users and permissions. If not,
    /// the request was rejected or will resume later. `failure` is the error from an earlier attempt to reach
    /// the leader.
    func allowsBeforeCatchUp(
        _ pending: PendingAuthorization, on handle: RequestHandle, after failure: ProblemCode? = nil
    ) -> Bool {
        let request = pending.request
        if HTTPAPI.isPublic(request.method, pending.route) || hasRecoveryToken(request) { return true }
        let mayWait = failure == nil && !core.node.isRemoved
        let decision = callers.readiness.decide(
            isNodeStatus: pending.plan.isNodeStatus,
            timeout: mayWait ? responder.api.timeout(of: request, on: pending.route) : nil,
            permissions.situation)
        switch decision {
        case .serve where environment.failure == nil: return true
        case .wait(let timeout):
            core.step(
                .read(token: core.pending.insert(.authorizing(handle, pending)), deadline: now + timeout))
        case .serve, .reject:
            let code = failure ?? .noLeader
            let rule = "this node serves no data until it has caught up with a leader after its start"
            let detail = quorum.detail(for: code).map { "\($0); \(rule)" } ?? rule
            responder.reject(handle, code, responder.api.traits(of: request), detail: detail)
        }
        return false
    }

    /// Whether the request carries the recovery token. A client that can read this token from the data
    /// directory can read the node's whole state anyway.
    private func hasRecoveryToken(_ request: Request) -> Bool {
        guard case .token(RecoveryToken.id, let secret) = responder.api.credentials(inHeadOf: request) else {
            return false
        }
        return machineToken?.matches(secret) == true
    }
}
