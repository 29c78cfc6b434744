import API
import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Hashes and checks passwords in fair order, and remembers the results.
final class PasswordVerifier: EnvironmentAccess, AccessAuthority {
    /// Any client can cause a warning.
    private static let warningInterval: Instant.TimeAmount = .seconds(60)
    private static let sweepInterval: Instant.TimeAmount = .seconds(1)
    private static let maxRemoteWait: Instant.TimeAmount = .seconds(30)
    private static let overloaded: Problem = Problem(
        .overloaded, "too many passwords are waiting to be checked")

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let scheduler: CallScheduler
    private let maxMemory: Int
    private var nextWarning: Instant = .zero
    private let cache: PasswordCache
    private var clients: [UInt64: WaitingClient] = [:]
    private var nextSweep: Instant = .zero

    init(core: ReplicaCore, passwords: PasswordCache, admission: AdmissionControl, responder: Responder) {
        environment = core.environment
        self.core = core
        cache = passwords
        scheduler = admission.scheduler
        maxMemory = responder.api.settings.limits.passwordHashBytes
    }

    var rootAccess: Access? { nil }

    /// The root replica has the original users, so its own read index is enough.
    func catchUp(then completion: @escaping (ProblemCode?) -> Void) { completion(nil) }

    private func storedHash(of user: String) -> Redacted? {
        core.keyspace.access.users[user]?.password
    }

    /// Whether a user's password was recently verified.
    func isVerified(_ password: Redacted, of user: String) -> Bool {
        cache.verified.contains(user, password, storedHash(of: user), at: now)
    }

    /// A namespace does not report when its client leaves.
    func remoteClient(at address: String) -> WaitingClient {
        let deadline: Instant = now + Self.maxRemoteWait
        return WaitingClient(address: address) { [unowned self] in now < deadline }
    }

    func verify(
        _ password: Redacted, of user: String, for client: WaitingClient,
        then completion: @escaping (PasswordVerdict) -> Void
    ) {
        let token: UInt64 = core.pending.insert(
            .continuation { code in
                completion(
                    code.map {
                        $0 == .unauthenticated
                            ? .wrong : .unchecked($0 == .overloaded ? Self.overloaded : Problem($0))
                    } ?? .correct)
            })
        clients[token] = client
        guard let verdict = start(password, of: user, from: client.address, token: token) else { return }
        clients[token] = nil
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
            let ticket: Ticket = Ticket(client: ClientInfo(address: address))
            let job: PasswordJob = PasswordJob(password: password, storedHash: hash ?? cache.decoy)
            submit(job, for: ticket, .ordinary, isWanted: { [self] in isWanted(check: token) }) {
                [self] in
                finishCheck(token, isCorrect: $0?.succeeded)
            }
            return nil
        }
    }

    /// Reports a verdict to the calls that wait for it. `isCorrect` is nil if the check was shed.
    private func finishCheck(_ first: UInt64, isCorrect: Bool?) {
        for token in cache.finishCheck(first, isCorrect: isCorrect, at: now) {
            resume(token, with: isCorrect == true ? nil : isCorrect == nil ? .overloaded : .unauthenticated)
        }
    }

    private func resume(_ token: UInt64, with code: ProblemCode?) {
        clients[token] = nil
        if case .continuation(let continuation)? = core.pending.remove(token) { continuation(code) }
    }

    /// Releases the calls whose clients have left, and returns whether any still waits for a check.
    private func isWanted(check: UInt64) -> Bool {
        if nextSweep <= now {
            nextSweep = now + Self.sweepInterval
            for token in clients.filter({ !$0.value.isWaiting() }).keys.sorted() {
                resume(token, with: .overloaded)
            }
        }
        return cache.tickets(of: check).contains { clients[$0] != nil }
    }

    /// Hashes a new password.
    func hash(
        _ password: Redacted, for ticket: Ticket,
        then completion: @escaping (Result<Redacted, Problem>) -> Void
    ) {
        let token: UInt64 = core.pending.insert(.hashing(completion))
        submit(PasswordJob(password: password, storedHash: nil), for: ticket, .control, isWanted: { true }) {
            [core] result in
            guard case .hashing(let completion)? = core.pending.remove(token) else { return }
            guard let result else { return completion(.failure(Self.overloaded)) }
            completion(result.hash.map { .success($0) } ?? .failure(Problem(.memoryFull)))
        }
    }

    /// The result is nil if the job was shed.
    private func submit(
        _ job: PasswordJob, for ticket: Ticket, _ priority: Priority, isWanted: @escaping () -> Bool,
        then completion: @escaping (PasswordResult?) -> Void
    ) {
        let call: AnyQueueableCall = AnyQueueableCall(
            ticket, isOpen: { true }, refuse: { _ in completion(nil) })
        let work: PoolWork<PasswordResult> = PoolWork { [maxMemory] in
            if isWanted() { return { job.result(maxMemory: maxMemory) } }
            completion(nil)
            return nil
        }
        scheduler.node.passwords.submit(work, for: call, owner: scheduler, priority: priority) {
            [self] result in
            if let warning = result.warning, nextWarning <= now {
                nextWarning = now + Self.warningInterval
                report(.warning(warning))
            }
            completion(result)
        }
    }
}
