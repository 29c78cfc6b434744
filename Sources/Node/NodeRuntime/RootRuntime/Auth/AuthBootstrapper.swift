import Admission
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Security
import Store

/// For `--secret-file` and `--root-password-file`: creates the first user, enables authentication, and then
/// admits clients. While a cluster moves to a secret, it only creates the user.
///
/// Every node with such an option proposes this, because the leader may lack it. Repeating it is harmless.
final class AuthBootstrapper: EnvironmentAccess {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)
    private static let retryInterval: Instant.TimeAmount = .seconds(5)
    private static let recheckInterval: Instant.TimeAmount = .milliseconds(500)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionGate
    private let admission: AdmissionControl
    private let submitter: CommandSubmitter
    private let passwords: PasswordVerifier
    private var nextCheck: Instant = .zero
    /// Whether nothing is left to do, so that the next check need not wake the node.
    private var isSettled: Bool = false
    /// The version of the users for which a step was last tried, and when to try again.
    private var attempt: (version: UInt64, retryAt: Instant)?

    init(
        core: ReplicaCore, gate: ConnectionGate, admission: AdmissionControl, submitter: CommandSubmitter,
        passwords: PasswordVerifier
    ) {
        environment = core.environment
        self.core = core
        self.gate = gate
        self.admission = admission
        self.submitter = submitter
        self.passwords = passwords
        if configuration.rootPassword == nil, configuration.tls?.cluster == nil { nextCheck = .never }
    }

    var deadline: Instant { isSettled ? .never : nextCheck }

    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.pollInterval
        guard admission.knowsAuthState, !environment.isStopping else { return }
        let access: AccessSummary = admission.access
        if access.isEnabled, gate.awaitsAuthentication {
            gate.setAuthentication(enabled: true)
            gate.endWaitForAuthentication()
        }
        let missing: String? = missingUser(hasUsers: access.hasUsers)
        let enables: Bool = gate.awaitsAuthentication || configuration.keepsAuthentication
        let wasSettled: Bool = isSettled
        isSettled = missing == nil && (access.isEnabled || !enables)
        if isSettled {
            // A restore, or a node that still has --allow-insecure, may disable authentication again.
            nextCheck = configuration.tls?.cluster == nil ? .never : now + Self.recheckInterval
            return
        }
        if let attempt, !wasSettled, attempt.version == access.version, now < attempt.retryAt { return }
        attempt = (access.version, now + Self.retryInterval)
        if let missing {
            // Without the option, nobody knows the password. It only marks the user as a lasting one.
            let first: Redacted? = access.hasUsers ? nil : configuration.rootPassword
            let password: Redacted = first ?? Redacted(Array(hexadecimal(Crypto.random(32)).utf8))
            passwords.hash(password, for: Ticket(client: ClientInfo(address: ""))) { [weak self] in
                if case .success(let hash) = $0 { self?.create(missing, hash) }
            }
        } else if core.keyspace.access.hasPermanentAdministrator {
            let option: String = configuration.tls?.cluster == nil ? "--root-password-file" : "--secret-file"
            report(.notice("enabling authentication, because of \(option)"))
            submitter.submitInternal(.act(AnyAction(SetAccessEnabled { $0.isEnabled = true })))
        } else {
            report(
                .warning(
                    "can't enable authentication, because no user is an administrator: start without "
                        + "--root-password-file, and add one"))
        }
    }

    /// Returns the administrator to create, if any. One that is removed later returns at the next start.
    private func missingUser(hasUsers: Bool) -> String? {
        guard hasUsers else { return SecretHolder.users[0] }
        guard configuration.tls?.cluster?.secretFile != nil, !isSettled else { return nil }
        let users: [String: AccessUser] = core.keyspace.access.users
        guard !SecretHolder.users.contains(where: { users[$0]?.isAdministrator == true }) else { return nil }
        return SecretHolder.users.first { users[$0] == nil }
    }

    private func create(_ user: String, _ hash: Redacted) {
        guard core.keyspace.access.users[user] == nil else { return }
        if core.keyspace.access.isBootstrapped {
            var action: PutUser = PutUser()
            (action.user, action.password, action.roles) = (user, hash, [AccessRole.administrator])
            report(.notice("creating the administrator \(user), as whom the secret's holder logs in"))
            submitter.submitInternal(.act(AnyAction(action)))
            return
        }
        var action: BootstrapAccess = BootstrapAccess()
        action.user = user
        action.password = hash
        // The action needs a token. This one has no known secret, and expires at once.
        action.token.id = hexadecimal(Crypto.random(8))
        action.token.digest = Redacted(Crypto.random(32))
        action.token.timeToLive = 1
        action.token.isLogin = true
        submitter.submitInternal(.act(AnyAction(action)))
    }
}
