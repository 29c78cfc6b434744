import API
import Admission
import EtcdAPI
import Primitives
import ReplicaRuntime
import Store
import Synchronization

/// Passes the logins of an etcd port to the node's ``EtcdTokens``, and collects the tokens to renew.
final class EtcdLogins: EtcdAuthority {
    /// Lets the main event loop skip the password of a client that has left.
    private final class Waiter: Sendable {
        let hasLeft: Atomic<Bool> = Atomic(false)
    }

    private static let maxRenewalsPerEntry: Int = 4_096

    private let tokens: EtcdTokens
    private let context: PortContext
    private var waiters: [ObjectIdentifier: Waiter] = [:]
    /// The IDs of the tokens that were used in the second half of their lifetime.
    private var dueForRenewal: Set<String> = []

    init(tokens: EtcdTokens, in context: PortContext) {
        self.tokens = tokens
        self.context = context
    }

    // MARK: Renewal

    /// etcd's tokens expire only while they are unused, so the Rust and Python clients log in just once.
    func recordUse(by caller: ResolvedPrincipal, on replica: ReplicaAdapter) {
        guard tokens.expiresSoon(caller.expiresAt, at: replica.wall),
            dueForRenewal.count < Self.maxRenewalsPerEntry, let id = caller.principal.token,
            let token = replica.hosted.admission.authenticator.token(id),
            tokens.needsRenewal(token, at: replica.wall)
        else { return }
        dueForRenewal.insert(id)
    }

    /// If the proposal is lost, a token's next use repeats it.
    func renewUsedTokens() {
        guard !dueForRenewal.isEmpty else { return }
        context.notifyRoot { [tokens, ids = dueForRenewal.sorted()] _ in tokens.renew(ids) }
        dueForRenewal = []
    }

    // MARK: Passwords

    func logIn(
        _ user: String, _ password: Redacted, for call: EtcdCall,
        then: @escaping (Result<String, EtcdError>) -> Void
    ) {
        let waiter: Waiter = Waiter()
        waiters[ObjectIdentifier(call)] = waiter
        context.askRoot { [tokens, address = call.client.address] _, reply in
            let client: WaitingClient = WaitingClient(address: address) {
                !waiter.hasLeft.load(ordering: .relaxed)
            }
            tokens.check(password, of: user, for: client, then: reply)
        } then: { [self] (check: EtcdTokens.Check) in
            waiters[ObjectIdentifier(call)] = nil
            if check.isKnownUser { call.principal = Principal(user: user) }
            switch check.outcome {
            case .finished(let result): then(result)
            case .needsToken(let caller):
                call.audit()
                context.askRoot { [tokens] _, reply in
                    tokens.issueToken(for: caller, then: reply)
                } then: { (result: Result<String, EtcdError>) in
                    if let text = try? result.get(),
                        case .token(let id, _) = TokenFormat.parse(ArraySlice(text.utf8))
                    {
                        call.auditDetails.access = [.text("user", user), .text("token", id)]
                    }
                    then(result)
                }
            }
        }
    }

    func recordEnd(of call: EtcdCall) {
        if !waiters.isEmpty { waiters[ObjectIdentifier(call)]?.hasLeft.store(true, ordering: .relaxed) }
    }

    func hash(_ password: Redacted, for call: EtcdCall, then: @escaping (Result<Redacted, EtcdError>) -> Void)
    {
        guard let root = context.root else { preconditionFailure("only the root replica manages users") }
        root.passwords.hash(password, for: call) { then($0.mapError { EtcdError($0.code) }) }
    }
}
