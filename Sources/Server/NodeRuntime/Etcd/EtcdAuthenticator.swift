import API
import Cryptography
import EtcdAPI
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS

/// Authenticates etcd calls with the node's users, tokens and client certificates, and applies its rate
/// limits.
final class EtcdAuthenticator: EtcdAuthority, EnvironmentAccess {
    private static let tokenMilliseconds: Int64 = 12 * 3_600_000

    let environment: NodeEnvironment
    private let root: RootReplica
    private let replica: EtcdReplicaAdapter
    /// The last token issued to each user. Clients log in for every stream, and each new token is a log entry
    /// and counts against the user's limit, so a token is reused for half of its lifetime.
    private var issued: [String: (id: String, text: String)] = [:]

    init(root: RootReplica, replica: EtcdReplicaAdapter) {
        (environment, self.root, self.replica) = (root.environment, root, replica)
    }

    var isAuthEnabled: Bool { replica.core.node.replica.keyspace.access.isEnabled }

    func identify(_ call: EtcdCall) -> EtcdError? {
        let permissions = replica.components.services.permissions
        if let caller = call.caller, permissions.isCurrent(caller) { return nil }
        call.caller = nil
        let (client, credentials) = (call.client, call.token.map(Credentials.init(bearerToken:)) ?? .none)
        guard let principal = replica.components.authenticator.principal(with: credentials, from: client)
        else {
            return call.token != nil
                ? .invalidToken : client.certificate == nil ? .emptyUserName : .permissionDenied
        }
        let caller = ResolvedPrincipal(
            principal, in: replica.core.node.replica.keyspace.access, at: permissions.authTime)
        guard permissions.isCurrent(caller) else { return .invalidToken }
        call.caller = caller
        return nil
    }

    func refresh(then: @escaping () -> Void) {
        guard let mirror = replica.namespace?.mirror else { return replica.readIndex { _ in then() } }
        replica.wake()
        mirror.catchUp { [replica] in replica.readIndex { _ in then() } }
    }

    // MARK: Passwords

    func logIn(
        _ user: String, _ password: Redacted, for call: EtcdCall,
        then: @escaping (Result<String, EtcdError>) -> Void
    ) {
        root.catchUp { [self] failure in
            if let failure { return then(.failure(EtcdError(failure))) }
            let access = root.core.node.replica.keyspace.access
            guard access.isEnabled else { return then(.failure(.authNotEnabled)) }
            let version = access.users[user]?.passwordVersion
            root.authenticator.verify(password, of: user, from: call.client.address) { [self] problem in
                if let problem { return then(.failure(EtcdError(problem.code))) }
                let access = root.core.node.replica.keyspace.access
                guard access.users[user]?.passwordVersion == version else {
                    return then(.failure(.wrongPassword))
                }
                let caller = ResolvedPrincipal(
                    Principal(user: user), in: access, at: root.services.permissions.authTime)
                call.caller = caller
                issueToken(for: caller, then: then)
            }
        }
    }

    private func issueToken(
        for caller: ResolvedPrincipal, then: @escaping (Result<String, EtcdError>) -> Void
    ) {
        let (user, tokens) = (caller.principal.user, root.core.node.replica.keyspace.access.tokens)
        if let last = issued[user], let expiry = tokens[last.id]?.expiresAt,
            expiry.milliseconds - wall.milliseconds > Self.tokenMilliseconds / 2
        {
            return then(.success(last.text))
        }
        issued = issued.filter { tokens[$0.value.id] != nil }
        let (id, secret) = (hexadecimal(Crypto.random(8)), hexadecimal(Crypto.random(24)))
        var action = CreateToken { $0.user = user }
        (action.token.id, action.token.digest) = (id, Redacted(Crypto.digest(Array(secret.utf8))))
        (action.token.name, action.token.timeToLive, action.token.isLogin) = (
            "etcd login", Self.tokenMilliseconds, true
        )
        root.needsTurn = true
        root.services.submitter.submit(.act(action), by: caller, deadline: now + .seconds(5)) {
            [self] result in
            switch result {
            case .failure(let problem): then(.failure(EtcdError(problem.code)))
            case .success(.rejected(let rejection)): then(.failure(EtcdError(rejection)))
            case .success:
                let text = TokenFormat.text(id: id, secret: secret)
                issued[user] = (id, text)
                then(.success(text))
            }
        }
    }

    func hash(_ password: Redacted, then: @escaping (Result<Redacted, EtcdError>) -> Void) {
        let ticket = root.core.pending.insert(.hashing { then($0.mapError { EtcdError($0.code) }) })
        if root.process.passwordQueue.post(PasswordJob(ticket: ticket, password: password, storedHash: nil)) {
            return
        }
        _ = root.core.pending.remove(ticket)
        then(.failure(.tooManyRequests))
    }

    // MARK: Rate limits

    private var hasLimits: Bool { !root.core.node.replica.keyspace.access.limits.isEmpty }

    private func consumer(of call: EtcdCall) -> RateLimitKey {
        call.caller.map { .user($0.principal.user) } ?? .address(call.client.address)
    }

    func admitRequest(of call: EtcdCall) -> Bool {
        !hasLimits || call.method.isPublic
            || root.services.rateLimits.admit(bytes: call.receivedBytes, as: consumer(of: call))
    }

    /// Counts the responses of a finished call against its client's limit.
    func chargeResponses(of call: EtcdCall) {
        if hasLimits { root.services.rateLimits.charge(bytes: call.sentBytes, as: consumer(of: call)) }
    }

    func watchLimit(of call: EtcdCall) -> Int? {
        hasLimits ? root.services.rateLimits.limits(of: consumer(of: call))?.watches : nil
    }
}
