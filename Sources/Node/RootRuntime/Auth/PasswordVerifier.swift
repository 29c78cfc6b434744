import API
package import Admission
import NodeServices
import Platform
import ReplicaRuntime
package import Store

/// Checks passwords on the password thread, and remembers the results.
package final class PasswordVerifier: EnvironmentAccess, AccessAuthority {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let queue: Mailbox<PasswordJob?>
    private let cache: PasswordCache

    init(core: ReplicaCore, cache: PasswordCache, queue: Mailbox<PasswordJob?>) {
        environment = core.environment
        self.core = core
        self.queue = queue
        self.cache = cache
    }

    /// The root replica has the original users, so its own read index is enough.
    func catchUp(then completion: @escaping () -> Void) { completion() }

    private func storedHash(of user: String) -> Redacted? {
        core.keyspace.access.users[user]?.password
    }

    /// Whether a user's password was recently verified.
    func isVerified(_ password: Redacted, of user: String) -> Bool {
        cache.isVerified(user, password, storedHash(of: user), at: now)
    }

    package func verify(
        _ password: Redacted, of user: String, from address: String,
        then completion: @escaping (PasswordVerdict) -> Void
    ) {
        let token: UInt64 = core.pending.insert(
            .continuation { code in
                completion(code.map { $0 == .unauthenticated ? .wrong : .unchecked(Problem($0)) } ?? .correct)
            })
        guard let verdict = start(password, of: user, from: address, token: token) else { return }
        _ = core.pending.remove(token)
        completion(verdict)
    }

    /// Returns nil if the verdict will come from the password thread.
    private func start(_ password: Redacted, of user: String, from address: String, token: UInt64)
        -> PasswordVerdict?
    {
        let stored: Redacted? = storedHash(of: user)
        switch cache.beginAttempt(user, password, stored, from: address, ticket: token, at: now) {
        case .verified: return .correct
        case .inProgress: return nil
        case .rateLimited:
            let detail: String =
                "\(PasswordCache.maxFailures) wrong passwords were sent for this user within a minute; try "
                + "again later"
            return .unchecked(Problem(.rateLimited, detail))
        case .new:
            let hash: PasswordHash? = stored.flatMap {
                PasswordHash(String(decoding: $0.bytes, as: UTF8.self))
            }
            if queue.post(PasswordJob(ticket: token, password: password, storedHash: hash ?? cache.decoy)) {
                return nil
            }
            _ = cache.finishCheck(token, isCorrect: false, at: now)
            return .unchecked(Problem(.rateLimited, "too many passwords are being checked"))
        }
    }

    /// Reports a verdict to the calls that wait for it. Returns false if the result is not that of a check.
    func finish(_ result: PasswordResult) -> Bool {
        let tokens: [UInt64] = cache.finishCheck(result.ticket, isCorrect: result.succeeded, at: now)
        for token in tokens {
            if case .continuation(let resume)? = core.pending.remove(token) {
                resume(result.succeeded ? nil : .unauthenticated)
            }
        }
        return !tokens.isEmpty
    }
}
