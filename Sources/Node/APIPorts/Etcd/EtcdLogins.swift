import API
import Admission
import Cryptography
import EtcdAPI
import NamespaceHosting
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import RootRuntime
import Store

/// Exchanges the passwords of etcd clients for tokens, renews those in use, and hashes new passwords.
final class EtcdLogins: EtcdAuthority, EnvironmentAccess {
    private struct Login: Hashable {
        let user: String
        let passwordVersion: UInt64?
    }

    /// Distinguishes these tokens from native logins, whose lifetime is fixed.
    private static let tokenName: String = "etcd login"
    private static let maxRenewalsPerEntry: Int = 4_096

    let environment: NodeEnvironment
    private let root: RootReplica
    /// The last token issued to each user. Clients log in for every stream, and each new token is a log entry
    /// and counts against the user's limit, so a token is reused for half of its lifetime.
    private var issued: [String: (id: String, text: String)] = [:]
    private var waiting: [Login: [(Result<String, EtcdError>) -> Void]] = [:]
    private let tokenMilliseconds: Int64
    /// The IDs of the tokens that were used in the second half of their lifetime.
    private var dueForRenewal: Set<String> = []

    init(root: RootReplica) {
        environment = root.environment
        self.root = root
        tokenMilliseconds = Int64(root.environment.configuration.etcdOptions.tokenTimeToLive.milliseconds)
    }

    // MARK: Renewal

    /// etcd's tokens expire only while they are unused, so the Rust and Python clients log in just once.
    func recordUse(by caller: ResolvedPrincipal) {
        guard expiresSoon(caller.expiresAt), dueForRenewal.count < Self.maxRenewalsPerEntry,
            let id = caller.principal.token, let token = root.core.keyspace.access.tokens[id],
            token.isLogin, token.name == Self.tokenName, expiresSoon(token.expiresAt)
        else { return }
        dueForRenewal.insert(id)
    }

    /// If the proposal is lost, a token's next use repeats it.
    func renewUsedTokens() {
        guard !dueForRenewal.isEmpty, root.core.keyspace.agreedLevel >= .tokenRenewal,
            root.core.leaderHint != nil
        else { return }
        var action: RenewTokens = RenewTokens()
        action.ids = dueForRenewal.sorted()
        action.timeToLive = tokenMilliseconds
        dueForRenewal = []
        root.needsTurn = true
        root.services.submitter.submitInternal(.act(AnyAction(action)))
    }

    private func expiresSoon(_ expiry: WallTime?) -> Bool {
        expiry.map { $0.milliseconds - wall.milliseconds <= tokenMilliseconds / 2 } ?? false
    }

    // MARK: Passwords

    func logIn(
        _ user: String, _ password: Redacted, for call: EtcdCall,
        then: @escaping (Result<String, EtcdError>) -> Void
    ) {
        root.catchUp { [self] failure in
            if let failure { return then(.failure(EtcdError(failure))) }
            let access = root.core.keyspace.access
            guard access.isEnabled else { return then(.failure(.authNotEnabled)) }
            let version = access.users[user]?.passwordVersion
            if version != nil { call.principal = Principal(user: user) }
            let client: WaitingClient = WaitingClient(address: call.client.address) { call.isOpen }
            root.passwords.verify(password, of: user, for: client) { [self] verdict in
                switch verdict {
                case .correct: break
                case .wrong: return then(.failure(.wrongPassword))
                case .unchecked(let error):
                    return then(.failure(EtcdError((error as? Problem)?.code ?? .overloaded)))
                }
                let access = root.core.keyspace.access
                guard access.users[user]?.passwordVersion == version else {
                    return then(.failure(.wrongPassword))
                }
                let caller = ResolvedPrincipal(
                    Principal(user: user), in: access, at: root.services.permissions.authTime)
                issueToken(for: caller, call, then: then)
            }
        }
    }

    private func isReusable(_ token: AccessToken, among tokens: [String: AccessToken]) -> Bool {
        guard !expiresSoon(token.expiresAt) else { return false }
        if wall.milliseconds - token.createdAt.milliseconds < tokenMilliseconds / 2 { return true }
        // Clients that run for months keep their tokens, and must not use up their user's limit.
        return tokens.values.count(where: { $0.user == token.user }) >= Store.Limits.tokensPerUser / 2
    }

    private func issueToken(
        for caller: ResolvedPrincipal, _ call: EtcdCall, then: @escaping (Result<String, EtcdError>) -> Void
    ) {
        let (user, tokens) = (caller.principal.user, root.core.keyspace.access.tokens)
        if let last = issued[user], let token = tokens[last.id], isReusable(token, among: tokens) {
            return then(.success(last.text))
        }
        // Concurrent logins of one user share a token.
        let login: Login = Login(user: user, passwordVersion: caller.passwordVersion)
        waiting[login, default: []].append(then)
        guard waiting[login]?.count == 1 else { return }
        func finish(_ result: Result<String, EtcdError>) {
            for completion in waiting.removeValue(forKey: login) ?? [] { completion(result) }
        }
        call.audit()
        issued = issued.filter { tokens[$0.value.id] != nil }
        let (id, secret) = (hexadecimal(Crypto.random(8)), hexadecimal(Crypto.random(24)))
        var action = CreateToken { $0.user = user }
        (action.token.id, action.token.digest) = (id, Redacted(Crypto.digest(Array(secret.utf8))))
        action.token.name = Self.tokenName
        action.token.timeToLive = tokenMilliseconds
        action.token.isLogin = true
        root.needsTurn = true
        root.services.submitter.submit(.act(action), by: caller, deadline: now + .seconds(5)) {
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

    func hash(_ password: Redacted, for call: EtcdCall, then: @escaping (Result<Redacted, EtcdError>) -> Void)
    {
        root.passwords.hash(password, for: call) { then($0.mapError { EtcdError($0.code) }) }
    }
}
