import API
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

/// Reauthorizes open requests when users, permissions or tokens change. It checks every open request, not
/// just known long-lived kinds, so that no kind can be missed.
final class Reauthorizer: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let streams: Streams
    private let waiters: Waiters
    private let callers: Callers
    private let auditor: AuditRecorder
    private let responder: Responder
    private let permissions: PermissionChecker
    private let submitter: CommandSubmitter
    private let longPolls: LongPollManager
    private let watches: WatchManager
    private let holds: HoldManager
    private let authenticator: Authenticator

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport,
        inFlight: InFlightRequests, streams: Streams, waiters: Waiters, callers: Callers,
        auditor: AuditRecorder, responder: Responder, permissions: PermissionChecker,
        submitter: CommandSubmitter, longPolls: LongPollManager, watches: WatchManager, holds: HoldManager,
        authenticator: Authenticator
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.inFlight = inFlight
        self.streams = streams
        self.waiters = waiters
        self.callers = callers
        self.auditor = auditor
        self.responder = responder
        self.permissions = permissions
        self.submitter = submitter
        self.longPolls = longPolls
        self.watches = watches
        self.holds = holds
        self.authenticator = authenticator
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in callers.nextExpiry }
        // Reauthorize before any response is built from the new state.
        scheduler.on(.beforeEffects) { [self] in if isDue { reauthorize() } }
        scheduler.on(.deliver) { [self] in if isDue { finishPass() } }
    }

    /// Whether the auth state has changed, or a token has expired, since the last ``finishPass()``.
    private var isDue: Bool {
        callers.version != core.node.replica.keyspace.access.version || callers.nextExpiry <= now
    }

    /// Reauthorizes the open requests a second time, at the end of the event loop iteration. Since the first
    /// pass, more writes may have started to wait or to keep a lease alive.
    private func finishPass() {
        (callers.version, callers.nextExpiry) = (core.node.replica.keyspace.access.version, .never)
        reauthorize()
    }

    /// Ends the open requests that are no longer allowed.
    private func reauthorize() {
        guard core.node.replica.keyspace.access.isBootstrapped else { return }
        let isEnabled = core.node.replica.keyspace.access.isEnabled
        var denied: [(handle: RequestHandle, problem: Problem)] = []
        for (handle, request) in inFlight.all {
            guard request.hasEnded ? transport.isStreaming(handle) : transport.isWaiting(handle),
                let route = request.audited.route, isEnabled || route.entry.isAuthRoute,
                !HTTPAPI.isPublic(request.audited.method, route),
                let problem = denial(of: request, route, on: handle)
            else { continue }
            denied.append((handle, problem))
        }
        guard !denied.isEmpty else { return }
        let checkedLater = core.pending.cancel(on: Set(denied.map(\.handle)))
        for (handle, problem) in denied where !checkedLater.contains(handle) {
            terminate(handle, problem)
        }
    }

    private func denial(
        of request: InFlightRequest, _ route: RouteIndex, on handle: RequestHandle
    ) -> Problem? {
        if callers[handle] == nil { authenticateLate(request, route, on: handle) }
        guard let caller = callers[handle] else {
            return Problem(
                .unauthenticated, "authentication was enabled: repeat the request with credentials")
        }
        let lease = holds.hold(of: handle)?.lease
        if let rejection = permissions.rejection(of: caller)
            ?? lease.flatMap({ permissions.denial(ofLease: $0, on: handle) })
        {
            return HTTPAPI.problem(rejection)
        }
        if let (keys, permission) = caller.visibleRanges,
            core.node.replica.keyspace.readableRanges(of: caller.principal, with: permission) != keys
        {
            return HTTPAPI.problem(
                AccessRejection.denied(user: caller.principal.user, permission, .kv, name: []))
        }
        permissions.scheduleExpiry(of: caller.resolved)
        return nil
    }

    /// Identifies the client of a request that began before authentication was enabled.
    private func authenticateLate(
        _ request: InFlightRequest, _ route: RouteIndex, on handle: RequestHandle
    ) {
        guard let head = request.head,
            let principal = authenticator.principal(
                inHeadOf: head, from: transport.connectionInfo(of: handle)),
            let required = authenticator.requiredPermissions(of: head, .deferred(route), route)
        else { return }
        request.principal = principal
        let known = ResolvedPrincipal(
            principal, in: core.node.replica.keyspace.access, at: permissions.authTime)
        permissions.setCaller(known, required + request.unfilteredPermissions, on: handle)
    }

    private func terminate(_ handle: RequestHandle, _ problem: Problem) {
        if let waiter = waiters.remove(handle) {
            // A waiter with an idempotency key keeps its queue position only if its user can come back, for
            // example with a new token.
            let canReturn = callers[handle].map {
                permissions.authorizer(Principal(user: $0.principal.user)).rejection(
                    of: $0.requiredPermissions) == nil
            }
            if case .completion(let request, _, _) = waiter.cause, canReturn != true {
                submitter.abandon(request)
            } else {
                longPolls.cancel(waiter)
            }
            transport.watch(handle, false)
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
        auditor.recordRevocation(of: handle, problem.code)
        if let hold = holds.hold(of: handle) {
            holds.release(hold, of: handle)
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
