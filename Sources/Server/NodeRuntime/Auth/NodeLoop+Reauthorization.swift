// Checks every open request again when users, permissions or tokens change. It goes through all requests,
// not through the kinds of long-lived ones, so a new kind is ended too.
import API
import Cryptography
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

extension NodeLoop {
    /// Whether the auth state has changed, or a token has expired, since the last ``progressCallers()``.
    var needsReauthorization: Bool {
        callers.version != node.replica.keyspace.access.version || callers.nextEnd <= now
    }

    /// Completes the check at the end of the turn: since the first pass, before the turn's responses, writes
    /// may have begun to wait or to hold a lease.
    func progressCallers() {
        (callers.version, callers.nextEnd) = (node.replica.keyspace.access.version, .never)
        reauthorize()
    }

    /// Ends the open requests that are no longer allowed.
    func reauthorize() {
        guard node.replica.keyspace.access.isFounded else { return }
        let isEnabled = node.replica.keyspace.access.isEnabled
        var denied: [(connection: ConnectionID, problem: Problem)] = []
        for (connection, request) in underWay.all {
            guard request.hasEnded ? server.isStreaming(connection) : server.isWaiting(connection),
                let route = request.asked.route, isEnabled || route.entry.isAboutAccess,
                !NativeAPI.isPublic(request.asked.method, route),
                let problem = denial(of: request, route, on: connection)
            else { continue }
            denied.append((connection, problem))
        }
        guard !denied.isEmpty else { return }
        let checkedLater = requests.cancel(on: Set(denied.map(\.connection)))
        for (connection, problem) in denied where !checkedLater.contains(connection) {
            cutOff(connection, problem)
        }
    }

    private func denial(
        of request: RequestUnderWay, _ route: RoutePlace, on connection: ConnectionID
    ) -> Problem? {
        if callers[connection] == nil { authenticateLate(request, route, on: connection) }
        guard let caller = callers[connection] else {
            return Problem(
                .unauthenticated, "authentication was enabled: repeat the request with credentials")
        }
        if let refusal = refusal(of: caller) ?? denial(ofHoldOn: connection) {
            return NativeAPI.problem(refusal)
        }
        if let (keys, right) = caller.sight, node.replica.keyspace.sight(of: caller.who, with: right) != keys
        {
            return NativeAPI.problem(AccessRefusal.denied(user: caller.who.user, right, .kv, name: []))
        }
        noteEnd(of: caller.known)
        return nil
    }

    /// Identifies the client of a request that began before authentication was enabled.
    private func authenticateLate(
        _ request: RequestUnderWay, _ route: RoutePlace, on connection: ConnectionID
    ) {
        guard let head = request.head, let who = principal(inHeadOf: head, on: connection),
            let needs = needs(of: head, .deferred(route), route)
        else { return }
        request.who = who
        let known = KnownPrincipal(who, in: node.replica.keyspace.access, at: timeOfRights)
        admit(known, needs + request.unfilteredNeeds, on: connection)
    }

    /// The user that a request's head proves, as far as that is known without hashing a password.
    func principal(inHeadOf request: Request, on connection: ConnectionID) -> Principal? {
        let access = node.replica.keyspace.access
        switch api.credentials(inHeadOf: request) {
        case .unreadable: return nil
        case .none:
            return certifiedName(of: connection).flatMap { access.users[$0] }.map { Principal(user: $0.name) }
        case .token(MachineToken.id, let secret):
            guard machineToken?.isRight(secret) == true else { return nil }
            return access.firstAdministrator.map { Principal(user: $0) }
        case .token(let id, let secret):
            guard let token = access.tokens[id],
                Secret.isSame(Secret.digest(secret.bytes), token.digest.bytes)
            else { return nil }
            return Principal(user: token.user, token: id)
        case .password(let user, let password):
            let isRight = callers.passwords.isRight(user, password, access.users[user]?.password, at: now)
            return isRight ? Principal(user: user) : nil
        }
    }

    private func cutOff(_ connection: ConnectionID, _ problem: Problem) {
        if let waiter = waiters.remove(connection) {
            // With an idempotency key it keeps its place only if its user can return, as with a new token.
            let canReturn = callers[connection].map {
                judge(Principal(user: $0.who.user)).refusal(of: $0.needs) == nil
            }
            if case .end(let request, _, _) = waiter.cause, canReturn != true {
                abandon(request)
            } else {
                giveUp(waiter)
            }
            server.watch(connection, false)
            return answer(connection, api.problem(problem, context: context()))
        }
        guard server.isStreaming(connection) else {
            // Closing keeps a late result from being taken for the response to the next request.
            var problem = problem
            problem.closes = true
            answer(connection, api.problem(problem, context: context()))
            return forget(connection)
        }
        noteCut(of: connection, problem.code)
        if let hold = holds[connection] {
            release(hold, of: connection)
            endHold(of: connection, problem.code, problem.detail)
        } else if let format = watches.format(of: connection.number) ?? streams.format(of: connection) {
            watches.remove(connection.number)
            streams.remove(connection)
            let line = api.lastLine(problem, format, context: context())
            server.endStream(connection, line, at: now, into: &inbound)
        } else {
            // A partial body must not pass for a whole one.
            server.close(connection)
            forget(connection)
        }
    }
}
