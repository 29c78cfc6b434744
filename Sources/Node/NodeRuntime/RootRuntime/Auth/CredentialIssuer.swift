import API
import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Security
import Store

/// Hashes a password or generates a token, and then proposes the write that stores it.
final class CredentialIssuer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let passwords: PasswordVerifier
    private let logins: IdentityLogins
    private let responder: Responder
    private let writes: WriteHandler

    init(
        core: ReplicaCore, responder: Responder, passwords: PasswordVerifier, logins: IdentityLogins,
        writes: WriteHandler
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.passwords = passwords
        self.logins = logins
        self.responder = responder
        self.writes = writes
    }

    /// Hashes the password or generates the token that a write needs.
    func issue(_ plan: SecretPlan, on handle: RequestHandle) {
        if let proof = plan.proof {
            return logins.begin(proof, plan.traits, on: handle) { [weak self] in
                self?.commit(plan, nil, login: $0, on: handle)
            }
        }
        // An anonymous request here can only be an attempt to create the first user. If a user already
        // exists, reject the request without hashing its password.
        if core.keyspace.access.isBootstrapped, inFlight.caller(on: handle) == nil {
            return responder.send(
                handle,
                responder.api.problem(
                    HTTPAPI.problem(AccessRejection.alreadyBootstrapped), traits: plan.traits,
                    context: core.responseContext())
            )
        }
        guard let password = plan.password else { return commit(plan, nil, on: handle) }
        let ticket: Ticket = Ticket(client: ClientInfo(transport.connectionInfo(of: handle)))
        ticket.caller = inFlight.caller(on: handle)
        passwords.hash(password, for: ticket) { [weak self] result in
            guard let self, transport.isWaiting(handle) else { return }
            switch result {
            case .success(let hash): commit(plan, hash, on: handle)
            case .failure(let problem):
                responder.reject(handle, problem.code, plan.traits, detail: problem.detail)
            }
        }
    }

    private func commit(
        _ plan: SecretPlan, _ hash: Redacted?, login: LogInIdentity? = nil, on handle: RequestHandle
    ) {
        var secrets = SecretPlan.Secrets()
        (secrets.caller, secrets.password) = (inFlight.caller(on: handle)?.principal, hash)
        secrets.login = login
        if plan.createsToken {
            let secret = hexadecimal(Crypto.random(24))
            secrets.token = (
                hexadecimal(Crypto.random(8)), secret, Redacted(Crypto.digest(Array(secret.utf8)))
            )
        }
        do throws(Problem) {
            writes.write(try plan.write(secrets), on: handle)
        } catch {
            responder.send(
                handle, responder.api.problem(error, traits: plan.traits, context: core.responseContext()))
        }
    }
}
