import API
import Admission
import EtcdAPI
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Security
import Store

/// Exchanges the passwords of etcd clients for tokens, and renews those in use.
///
/// The unchecked conformance is safe: other event loops call only the checks of a token's expiry, which read
/// a constant.
final class EtcdTokens: EnvironmentAccess, @unchecked Sendable {
    /// The result of checking a password.
    struct Check: Sendable {
        enum Outcome: Sendable {
            case finished(Result<String, EtcdError>)
            case needsToken(ResolvedPrincipal)
        }

        let isKnownUser: Bool
        let outcome: Outcome
    }

    private struct Login: Hashable {
        let user: String
        let passwordVersion: UInt64?

        init(of caller: ResolvedPrincipal) {
            user = caller.principal.user
            passwordVersion = caller.passwordVersion
        }
    }

    /// Distinguishes these tokens from native logins, whose lifetime is fixed.
    private static let tokenName: String = "etcd login"

    let environment: NodeEnvironment
    private let root: RootReplica
    private let permissions: PermissionChecker
    /// The last token issued to each user. Clients log in for every stream, and each new token is a log entry
    /// and counts against the user's limit, so a token is reused for half of its lifetime.
    private var issued: [String: (id: String, text: String)] = [:]
    private var waiting: [Login: [(Result<String, EtcdError>) -> Void]] = [:]
    private let tokenMilliseconds: Int64

    init(root: RootReplica, permissions: PermissionChecker) {
        self.permissions = permissions
        environment = root.environment
        self.root = root
        tokenMilliseconds = Int64(root.environment.configuration.etcdOptions.tokenTimeToLive.milliseconds)
    }

    // MARK: Renewal

    func expiresSoon(_ expiry: WallTime?, at time: WallTime) -> Bool {
        expiry.map { $0.milliseconds - time.milliseconds <= tokenMilliseconds / 2 } ?? false
    }

    func needsRenewal(_ token: AccessToken, at time: WallTime) -> Bool {
        token.isLogin && token.name == Self.tokenName && expiresSoon(token.expiresAt, at: time)
    }

    func renew(_ ids: [String]) {
        guard root.core.leaderHint != nil else { return }
        var action: RenewTokens = RenewTokens()
        let access: Access = root.core.keyspace.access
        // A token that has reached its user's maximum lifetime would cost an entry for each call.
        action.ids = ids.filter { id in
            guard let token = access.tokens[id], let end = token.expiresAt else { return false }
            let lifetime: Int64 = end.milliseconds - token.createdAt.milliseconds
            return lifetime < access.maxTokenLifetime(of: token.user) ?? .max
        }
        guard !action.ids.isEmpty else { return }
        action.timeToLive = tokenMilliseconds
        root.needsTurn = true
        root.replica.submitter.submitInternal(.act(AnyAction(action)))
    }

    // MARK: Logins

    func check(
        _ password: Redacted, of user: String, for client: WaitingClient, then: @escaping (Check) -> Void
    ) {
        root.catchUp { [self] failure in
            let access = root.core.keyspace.access
            let version = failure == nil && access.isEnabled ? access.users[user]?.passwordVersion : nil
            func finish(_ result: Result<String, EtcdError>) {
                then(Check(isKnownUser: version != nil, outcome: .finished(result)))
            }
            if let failure { return finish(.failure(EtcdError(failure))) }
            guard access.isEnabled else { return finish(.failure(.authNotEnabled)) }
            root.passwords.verify(password, of: user, for: client) { [self] verdict in
                switch verdict {
                case .correct: break
                case .wrong: return finish(.failure(.wrongPassword))
                case .unchecked(let error):
                    return finish(.failure(EtcdError((error as? Problem)?.code ?? .overloaded)))
                }
                let access = root.core.keyspace.access
                guard access.users[user]?.passwordVersion == version, !access.isSuspended(user) else {
                    return finish(.failure(.wrongPassword))
                }
                let caller = ResolvedPrincipal(
                    Principal(user: user), in: access, at: permissions.authTime)
                guard !reuseToken(for: caller, then: finish) else { return }
                then(Check(isKnownUser: true, outcome: .needsToken(caller)))
            }
        }
    }

    private func isReusable(_ token: AccessToken, among tokens: TokenTable) -> Bool {
        guard !expiresSoon(token.expiresAt, at: wall) else { return false }
        if wall.milliseconds - token.createdAt.milliseconds < tokenMilliseconds / 2 { return true }
        // Clients that run for months keep their tokens, and must not use up their user's limit.
        return tokens.loginCount(of: token.user) >= Store.Limits.tokensPerUser / 2
    }

    /// Returns false if the caller needs a new token.
    private func reuseToken(
        for caller: ResolvedPrincipal, then: @escaping (Result<String, EtcdError>) -> Void
    ) -> Bool {
        let tokens: TokenTable = root.core.keyspace.access.tokens
        if let last = issued[caller.principal.user], let token = tokens[last.id],
            isReusable(token, among: tokens)
        {
            then(.success(last.text))
            return true
        }
        // Concurrent logins of one user share a token.
        return waiting[Login(of: caller)]?.append(then) != nil
    }

    func issueToken(for caller: ResolvedPrincipal, then: @escaping (Result<String, EtcdError>) -> Void) {
        guard !reuseToken(for: caller, then: then) else { return }
        let user: String = caller.principal.user
        let users: [String: AccessUser] = root.core.keyspace.access.users
        let login: Login = Login(of: caller)
        waiting[login] = [then]
        func finish(_ result: Result<String, EtcdError>) {
            for completion in waiting.removeValue(forKey: login) ?? [] { completion(result) }
        }
        if issued.count > users.count { issued = issued.filter { users[$0.key] != nil } }
        let (id, secret) = (hexadecimal(Crypto.random(8)), hexadecimal(Crypto.random(24)))
        var action = CreateToken { $0.user = user }
        (action.token.id, action.token.digest) = (id, Redacted(Crypto.digest(Array(secret.utf8))))
        action.token.name = Self.tokenName
        action.token.timeToLive = tokenMilliseconds
        action.token.isLogin = true
        root.needsTurn = true
        root.replica.submitter.submit(.act(action), by: caller, deadline: now + .seconds(5)) {
            [self] result in
            switch result {
            case .failure(let problem): finish(.failure(EtcdError(problem.code)))
            case .success(.rejected(let rejection)): finish(.failure(EtcdError(rejection)))
            case .success:
                let text = TokenFormat.text(id: id, secret: secret)
                issued[user] = (id, text)
                finish(.success(text))
            }
        }
    }
}
