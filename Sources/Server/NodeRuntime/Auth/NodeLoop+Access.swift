// Who sends a request, and whether he may. What a write does is looked at again where it is applied.
import API
import Cryptography
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS
import WatchProtocol
import Watches

/// A request of which it is not known yet whether it may be carried out.
struct Asking {
    let request: Request
    let plan: Plan
    let route: RoutePlace
}

extension NodeLoop {
    /// The name in the certificate that a client has shown, which stands for the user who is called so. A
    /// node is no user, though one may be called like it.
    func certifiedName(of connection: ConnectionID) -> String? {
        guard let certificate = server.visitor(of: connection).certificate, !certificate.isNode else {
            return nil
        }
        return certificate.name
    }

    /// Whether a request may go on; else it was refused, or goes on later. `isSure` says that this node knows
    /// of every user and right that there was when the request came.
    func admits(_ asking: Asking, on connection: ConnectionID, isSure: Bool = false) -> Bool {
        guard node.replica.keyspace.access.isEnabled || asking.route.entry.isAboutAccess,
            let needs = needs(of: asking.request, asking.plan, asking.route)
        else { return true }
        switch api.credentials(of: asking.request, on: asking.route) {
        case .none:
            guard let name = certifiedName(of: connection),
                node.replica.keyspace.access.users[name] != nil
            else {
                let reason =
                    server.visitor(of: connection).certificate == nil
                    ? "the request does not say who sends it"
                    : "the request has no token, and its client certificate is not that of a user"
                return refuse(asking, Self.unknown(reason), on: connection)
            }
            underWay.note(Principal(user: name), on: connection)
            return admits(Principal(user: name), needs, asking, on: connection, isSure: isSure)
        case .unreadable:
            let reason = "Authorization is neither Bearer and a token nor Basic and a password"
            return refuse(asking, Self.unknown(reason), on: connection)
        case .token(MachineToken.id, let secret):
            guard machineToken?.isRight(secret) == true else {
                let problem = Self.unknown("the token was for another node, or another start of it")
                return refuse(asking, problem, on: connection)
            }
            guard let name = node.replica.keyspace.access.firstAdministrator else {
                return refuse(asking, Problem(.noAdministrator), on: connection, isSure: isSure)
            }
            underWay.note(Principal(user: name, token: MachineToken.id), on: connection)
            return admits(Principal(user: name), needs, asking, on: connection, isSure: isSure)
        case .token(let id, let secret):
            let token = node.replica.keyspace.access.tokens[id]
            if let token { underWay.note(Principal(user: token.user, token: id), on: connection) }
            guard let token, Secret.isSame(Secret.digest(secret.bytes), token.digest.bytes) else {
                let problem = Self.unknown("there is no such token, or it has ended")
                return refuse(asking, problem, on: connection, isSure: isSure)
            }
            return admits(
                Principal(user: token.user, token: id), needs, asking, on: connection, isSure: isSure)
        case .password(let user, let password):
            // Who is not known may have typed his password in the place of his name.
            if node.replica.keyspace.access.users[user] != nil {
                underWay.note(Principal(user: user), on: connection)
            }
            let form = node.replica.keyspace.access.users[user]?.password
            guard callers.passwords.isRight(user, password, form, at: now) else {
                if isSure {
                    check(password, of: user, asking, on: connection)
                } else {
                    makeSure(asking, connection)
                }
                return false
            }
            return admits(Principal(user: user), needs, asking, on: connection, isSure: isSure)
        }
    }

    private func admits(
        _ who: Principal, _ needs: [Need], _ asking: Asking, on connection: ConnectionID, isSure: Bool
    ) -> Bool {
        let known = KnownPrincipal(who, in: node.replica.keyspace.access, at: timeOfRights)
        if let refusal = known.judge.refusal(of: needs) {
            return refuse(asking, NativeAPI.problem(refusal), on: connection, isSure: isSure)
        }
        admit(known, needs, on: connection)
        if who.token != nil, let field = asking.request.field("authorization") {
            callers.remember(field, of: known, on: connection)
        }
        return true
    }

    /// Whether a request may go on that has the same token as the one before it, while no right has changed.
    /// Most are such. False: nothing was done.
    func admitsAgain(
        _ request: Request, _ plan: Plan, _ route: RoutePlace, on connection: ConnectionID
    ) -> Bool {
        guard node.replica.keyspace.access.isEnabled, let field = request.field("authorization"),
            let known = callers.sender(of: field, on: connection), isCurrent(known),
            let needs = needs(of: request, plan, route), known.judge.refusal(of: needs) == nil
        else { return false }
        underWay.note(known.who, on: connection)
        admit(known, needs, on: connection)
        return true
    }

    /// Parses the body of a request whose client was admitted, and checks what only the body names.
    func parseBody(of request: Request, _ route: RoutePlace, on connection: ConnectionID) {
        let plan = api.plan(for: request)
        underWay[connection]?.asked = AuditedRequest.of(request, plan, on: route)
        if rejectsOutOfService(plan, on: connection) { return }
        if let caller = callers[connection], let needs = needs(of: request, plan, route),
            needs != caller.needs
        {
            let asking = Asking(request: request, plan: plan, route: route)
            guard admits(caller.who, needs, asking, on: connection, isSure: false) else { return }
        }
        carryOut(plan, of: request, on: connection)
    }

    func needs(of request: Request, _ plan: Plan, _ route: RoutePlace) -> [Need]? {
        if request.method == .head, NativeAPI.isPublic(.head, route) { return nil }
        return api.needs(of: request, plan, on: route) { node.replica.keyspace.task($0)?.kind }
    }

    func admit(_ known: KnownPrincipal, _ needs: [Need], on connection: ConnectionID) {
        callers[connection] = Caller(known: known, needs: needs)
        noteEnd(of: known)
    }

    private func isCurrent(_ known: KnownPrincipal) -> Bool {
        known.holds(in: node.replica.keyspace.access.version, at: timeOfRights)
    }

    /// Why somebody may not have what he asked for any more; nil if he may.
    func refusal(of caller: Caller) -> AccessRefusal? {
        let now = KnownPrincipal(caller.who, in: node.replica.keyspace.access, at: timeOfRights)
        guard now.passwordNumber == caller.known.passwordNumber else { return .unknownPrincipal }
        return now.judge.refusal(of: caller.needs)
    }

    /// The log's time may be behind that of the node.
    var timeOfRights: WallTime { max(node.replica.keyspace.lastTime, wall) }

    /// Somebody with his rights of this moment.
    func judge(_ who: Principal) -> Judge { node.replica.keyspace.access.judge(who, at: timeOfRights) }

    /// Refuses a request, but only once this node knows of every user and right that there was when it came:
    /// what was allowed a moment ago through another node is not refused here. Answers false.
    private func refuse(
        _ asking: Asking, _ problem: Problem, on connection: ConnectionID, isSure: Bool = true
    ) -> Bool {
        if isSure {
            // Who has no right to something is known all the same.
            let who = problem.code == .permissionDenied ? underWay[connection]?.who : nil
            guard isWithinLimits(asking.request, on: nil, by: who, connection) else { return false }
            let traits = api.traits(of: asking.request)
            doctor.refused(problem.code, at: now)
            answer(connection, api.problem(problem, traits: traits, context: context()))
        } else {
            makeSure(asking, connection)
        }
        return false
    }

    private func makeSure(_ asking: Asking, _ connection: ConnectionID) {
        let token = requests.insert(.asking(connection, asking))
        step(.read(token: token, deadline: now + .seconds(5)))
    }

    /// The node knows now what there was when the request came; or it can't, and goes by what it has.
    func askAgain(_ asking: Asking, on connection: ConnectionID, failure: ProblemCode = .noLeader) {
        guard server.isWaiting(connection),
            knowsAuthState || passesUnconfirmed(asking, on: connection, after: failure),
            !node.replica.keyspace.access.isFounded || admits(asking, on: connection, isSure: true),
            isWithinLimits(asking.request, on: asking.route, connection)
        else { return }
        carryOut(asking.plan, of: asking.request, on: connection)
    }

    private static func unknown(_ reason: String) -> Problem { Problem(.unauthenticated, reason) }
}

// MARK: - Passwords

extension NodeLoop {
    /// Has a password checked; the request goes on after that.
    private func check(
        _ password: Sealed, of user: String, _ asking: Asking, on connection: ConnectionID
    ) {
        let form = node.replica.keyspace.access.users[user]?.password
        let ticket = requests.insert(.asking(connection, asking))
        let standing = callers.passwords.show(
            user, password, form, from: server.visitor(of: connection).address, ticket: ticket, at: now)
        let decoy = callers.passwords.decoy
        switch standing {
        case .underWay, .right: return
        case .tooMany: break
        case .new:
            let known = form.flatMap { PasswordForm(String(decoding: $0.bytes, as: UTF8.self)) }
            let job = PasswordJob(ticket: ticket, password: password, form: known ?? decoy)
            if passwords.post(job) { return }
            _ = callers.passwords.end(ticket, isRight: false, at: now)
        }
        _ = requests.remove(ticket)
        let detail =
            standing == .tooMany
            ? "\(KnownPasswords.mostFailures) wrong passwords came for this user within a minute"
            : "too many passwords are being checked"
        refuse(connection, .rateLimited, api.traits(of: asking.request), detail: detail)
    }

    /// A password was hashed.
    func take(_ result: PasswordResult) {
        if let warning = result.warning { report(.warning(warning)) }
        let tickets = callers.passwords.end(result.ticket, isRight: result.isRight, at: now)
        for ticket in tickets.isEmpty ? [result.ticket] : tickets {
            switch requests.remove(ticket) {
            case .asking(let connection, let asking):
                guard server.isWaiting(connection) else { continue }
                if result.isRight {
                    askAgain(asking, on: connection)
                } else {
                    let problem = Self.unknown("there is no such user, or the password is wrong")
                    _ = refuse(asking, problem, on: connection)
                }
            case .secret(let connection, let plan):
                guard server.isWaiting(connection) else { continue }
                guard let hash = result.hash else { return refuse(connection, .memoryFull, plan.traits) }
                write(plan, hash, on: connection)
            default: break
            }
        }
    }

    /// Makes what a write needs that nobody may know.
    func make(_ plan: SecretPlan, on connection: ConnectionID) {
        guard node.replica.keyspace.agreedLevel >= .users else {
            return refuse(connection, .upgradeUnfinished, plan.traits)
        }
        // Who was admitted without being known wants to be the first: nothing is hashed for others.
        if node.replica.keyspace.access.isFounded, callers[connection] == nil {
            return answer(
                connection,
                api.problem(NativeAPI.problem(AccessRefusal.founded), traits: plan.traits, context: context())
            )
        }
        guard let password = plan.password else { return write(plan, nil, on: connection) }
        let ticket = requests.insert(.secret(connection, plan))
        guard !passwords.post(PasswordJob(ticket: ticket, password: password, form: nil)) else { return }
        _ = requests.remove(ticket)
        refuse(connection, .rateLimited, plan.traits, detail: "too many passwords are being checked")
    }

    private func write(_ plan: SecretPlan, _ hash: Sealed?, on connection: ConnectionID) {
        var secrets = SecretPlan.Secrets()
        (secrets.caller, secrets.password) = (callers[connection]?.who, hash)
        if plan.makesToken {
            let secret = hexadecimal(Secret.random(24))
            secrets.token = (
                hexadecimal(Secret.random(8)), secret, Sealed(Secret.digest(Array(secret.utf8)))
            )
        }
        do throws(Problem) {
            write(try plan.write(secrets), on: connection)
        } catch {
            answer(connection, api.problem(error, traits: plan.traits, context: context()))
        }
    }
}

// MARK: - As long as a request goes on

extension NodeLoop {
    /// Says whom a write is from: whoever asks on a connection, if rights count for him, or this node itself.
    func sign(_ write: inout Write, on connection: ConnectionID?) {
        if let connection, let known = callers.known(on: connection) {
            write.principal = known.text
            write.operation = write.operation.claimed(by: known.who)
        } else if connection == nil, node.replica.keyspace.agreedLevel >= .users {
            write.principal = Principal.node.text
        }
    }

    /// The answer to a read as whoever asks may have it, by the rights of this moment.
    func render(
        _ plan: ReadPlan, on connection: ConnectionID, _ context: AnswerContext, isFinal: Bool = false
    ) -> ReadAnswer {
        // In its place: to ask this object for the state copies it.
        func render(from node: inout Node) -> ReadAnswer {
            api.render(read: plan, keyspace: node.replica.keyspace, context: context, isFinal: isFinal)
        }
        guard let known = callers.known(on: connection) else { return render(from: &node) }
        // Most are answered before any right has changed.
        if !isCurrent(known), let refusal = callers[connection].flatMap(refusal(of:)) {
            return .answer(api.problem(NativeAPI.problem(refusal), traits: plan.traits, context: context))
        }
        switch plan.target {
        // The right to the key is all that there is to look at.
        case .key, .history: return render(from: &node)
        default:
            return api.render(read: plan, keyspace: state(on: connection), context: context, isFinal: isFinal)
        }
    }

    /// The state as whoever asks on a connection may see it.
    func state(on connection: ConnectionID) -> Keyspace {
        guard let caller = callers[connection] else { return node.replica.keyspace }
        let right: Right = caller.needs.first?.right == .watch ? .watch : .read
        return node.replica.keyspace.seen(by: caller.who, with: right)
    }

    /// Leaves out of a stream what its reader may not see.
    func limit(_ request: inout WatchRequest, on connection: ConnectionID) {
        guard let caller = callers[connection] else {
            let needs = request.filter.parts.map { Need(.watch, .kv, .all($0.range)) }
            underWay.last(on: connection)?.unfilteredNeeds = needs
            return
        }
        let sight = node.replica.keyspace.sight(of: caller.who, with: .watch)
        callers[connection]?.sight = (sight, .watch)
        guard sight != .everything else { return }
        for place in request.filter.parts.indices { request.filter.parts[place].sight = sight }
    }

    /// Records which keys a read may show whose response outlasts this turn.
    func noteKeys(of plan: ReadPlan, on connection: ConnectionID) {
        guard let caller = callers[connection] else {
            var range = KeyRange.all
            if case .range(let query) = plan.target { range = query.range }
            underWay.last(on: connection)?.unfilteredNeeds = [Need(.read, .kv, .all(range))]
            return
        }
        callers[connection]?.sight = (node.replica.keyspace.sight(of: caller.who, with: .read), .read)
    }

    func noteEnd(of known: KnownPrincipal) {
        guard let end = known.end else { return }
        let left = min(max(0, end.milliseconds - wall.milliseconds), 86_400_000)
        callers.nextEnd = min(callers.nextEnd, now + .milliseconds(Int(left)))
    }
}
