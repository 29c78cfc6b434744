import Admission
import Cryptography
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// For `--root-password-file`: creates the first user, enables authentication, and then admits clients.
///
/// Every node that has the option proposes this, because the leader may lack it. Repeating it is harmless.
final class AuthBootstrapper: LoopComponent {
    private static let user: String = "root"
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)
    private static let retryInterval: Instant.TimeAmount = .seconds(5)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionAdmission
    private let admission: AdmissionControl
    private let submitter: CommandSubmitter
    private let passwords: PasswordVerifier
    private var nextCheck: Instant = .zero
    /// The version of the users for which a step was last tried, and when to try again.
    private var attempt: (version: UInt64, retryAt: Instant)?

    init(services: RequestServices, passwords: PasswordVerifier) {
        environment = services.environment
        core = services.core
        gate = services.gate
        admission = services.admission
        submitter = services.submitter
        self.passwords = passwords
    }

    func register(with scheduler: TurnScheduler) {
        guard let password = configuration.rootPassword else { return }
        scheduler.addDeadline { [self] in nextCheck }
        scheduler.on(.timers) { [self] in if nextCheck <= now { advance(password) } }
    }

    private func advance(_ password: Redacted) {
        nextCheck = now + Self.pollInterval
        guard admission.knowsAuthState, !environment.isStopping else { return }
        let access: AccessSummary = admission.access
        if access.isEnabled {
            nextCheck = .never
            gate.setAuthentication(enabled: true)
            return gate.endWaitForAuthentication()
        }
        if let attempt, attempt.version == access.version, now < attempt.retryAt { return }
        attempt = (access.version, now + Self.retryInterval)
        if !access.hasUsers {
            passwords.hash(password, for: Ticket(client: ClientInfo(address: ""))) { [weak self] in
                if case .success(let hash) = $0 { self?.createRoot(hash) }
            }
        } else if core.keyspace.access.hasPermanentAdministrator {
            report(.notice("enabling authentication, because of --root-password-file"))
            submitter.submitInternal(.act(AnyAction(SetAccessEnabled { $0.isEnabled = true })))
        } else {
            report(
                .warning(
                    "can't enable authentication, because no user is an administrator: start without "
                        + "--root-password-file, and add one"))
        }
    }

    private func createRoot(_ hash: Redacted) {
        var action: BootstrapAccess = BootstrapAccess()
        action.user = Self.user
        action.password = hash
        // The action needs a token. This one has no known secret, and expires at once.
        action.token.id = hexadecimal(Crypto.random(8))
        action.token.digest = Redacted(Crypto.random(32))
        action.token.timeToLive = 1
        action.token.isLogin = true
        submitter.submitInternal(.act(AnyAction(action)))
    }
}
