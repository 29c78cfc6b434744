import API
import Cryptography
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Hashes a password or generates a token, and then proposes the write that stores it.
final class CredentialIssuer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let passwords: PasswordVerifier
    private let passwordQueue: Mailbox<PasswordJob?>
    private let responder: Responder
    private let writes: WriteHandler

    init(
        services: RequestServices, passwords: PasswordVerifier, passwordQueue: Mailbox<PasswordJob?>,
        writes: WriteHandler
    ) {
        environment = services.environment
        core = services.core
        transport = services.transport
        inFlight = services.inFlight
        self.passwords = passwords
        responder = services.responder
        self.passwordQueue = passwordQueue
        self.writes = writes
    }

    /// Hashes the password or generates the token that a write needs.
    func issue(_ plan: SecretPlan, on handle: RequestHandle) {
        guard core.keyspace.agreedLevel >= .users else {
            return responder.reject(handle, .upgradeUnfinished, plan.traits)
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
        let ticket = core.pending.insert(.secret(handle, plan))
        guard !passwordQueue.post(PasswordJob(ticket: ticket, password: password, storedHash: nil)) else {
            return
        }
        _ = core.pending.remove(ticket)
        responder.reject(handle, .rateLimited, plan.traits, detail: "too many passwords are being checked")
    }

    /// Continues the request that waits for a result of the password thread.
    func finishHashing(_ result: PasswordResult) {
        if let warning = result.warning { report(.warning(warning)) }
        guard !passwords.finish(result) else { return }
        switch core.pending.remove(result.ticket) {
        case .hashing(let completion)?:
            completion(result.hash.map { .success($0) } ?? .failure(Problem(.memoryFull)))
        case .secret(let handle, let plan)? where transport.isWaiting(handle):
            guard let hash = result.hash else { return responder.reject(handle, .memoryFull, plan.traits) }
            commit(plan, hash, on: handle)
        default: break
        }
    }

    private func commit(_ plan: SecretPlan, _ hash: Redacted?, on handle: RequestHandle) {
        var secrets = SecretPlan.Secrets()
        (secrets.caller, secrets.password) = (inFlight.caller(on: handle)?.principal, hash)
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
