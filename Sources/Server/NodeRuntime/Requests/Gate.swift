import API
import HTTP
import HTTPServer
import Platform
import Primitives
import Synchronization
import TLS

/// Who is let in, by what the connection shows: plain text or not, a certificate, the cluster's key. What
/// somebody may do who is let in is asked elsewhere.
final class Gate: Sendable {
    let keyring: PeerKeyring
    private let api: NativeAPI
    private let speaksTLS: Bool
    /// Whether clients have to show certificates, unless users are asked for.
    let asksClients: Bool
    /// Whether nodes are recognised by their certificates.
    private let identifiesPeers: Bool
    private let hasKeys: Bool
    /// Whether everybody has to say by a token, a password or a certificate which user he is.
    private let usersAreAsked = Atomic<Bool>(false)
    /// Whether all members show that they know the key: earlier releases don't.
    private let peersProve = Atomic<Bool>(true)
    private let allowsInsecure, isExposed: Bool
    /// Whom it has refused before the body was read, and was not asked about yet.
    private let refused = Mutex<[Refused]>([])
    /// Whether there are any.
    var hasRefused: Bool { mayHaveRefused.load(ordering: .relaxed) }
    private let mayHaveRefused = Atomic<Bool>(false)

    /// Somebody who was refused.
    struct Refused { let request: AuditedRequest, visitor: Visitor, problem: ProblemCode }
    private let listen: String

    init(_ configuration: NodeConfiguration, _ keyring: PeerKeyring) {
        self.keyring = keyring
        api = NativeAPI(
            settings: NativeAPI.Settings(
                nodeName: configuration.name, advertisedURL: "", clusterName: configuration.clusterName,
                version: parleyVersion))
        speaksTLS = configuration.tls != nil
        asksClients = configuration.tls?.clientAuthorities != nil
        identifiesPeers = configuration.tls?.identifiesPeers == true
        allowsInsecure = configuration.allowsInsecure
        listen = configuration.listen
        let host = SocketAddress.split(listen)?.host ?? ""
        isExposed = !host.hasPrefix("127.") && host != "localhost" && host != "::1"
        hasKeys = !configuration.clusterKeys.isEmpty
    }

    /// Sets whether peers must prove the cluster key, which releases of level 1 can't.
    func requireKey(_ isRequired: Bool) { peersProve.store(isRequired, ordering: .relaxed) }

    /// Users are asked for from now on, or not any more.
    func ask(forUsers areAsked: Bool) { usersAreAsked.store(areAsked, ordering: .relaxed) }

    /// Refuses who must not send a body.
    var admit: HTTPServer.Admission {
        { [self] request, visitor in
            guard let refusal = refusal(of: request, from: visitor) else { return nil }
            if let problem = refusal.problem {
                let request = AuditedRequest(request)
                refused.withLock { $0.append(Refused(request: request, visitor: visitor, problem: problem)) }
                mayHaveRefused.store(true, ordering: .relaxed)
            }
            return refusal
        }
    }

    /// Whom it has refused since it was asked last.
    func takeRefusals() -> [Refused] {
        mayHaveRefused.store(false, ordering: .relaxed)
        return refused.withLock { refused in
            defer { refused = [] }
            return refused
        }
    }

    /// What is answered to who is not let in.
    func refusal(of request: Request, from visitor: Visitor) -> Response? {
        guard let code = fault(of: request, from: visitor) else {
            return nil
        }
        return api.problem(code, context: AnswerContext(revision: .zero))
    }

    private func fault(of request: Request, from visitor: Visitor) -> ProblemCode? {
        let isPeerRequest = request.path.starts(with: "/peer/".utf8)
        if speaksTLS, !allowsInsecure, !visitor.isEncrypted {
            return isProbe(request) ? nil : .encryptionNeeded
        }
        if isPeerRequest {
            return admitsPeer(request, from: visitor) || admitsRestoredPeer(request) ? nil : .unprovenPeer
        }
        guard asksClients, !allowsInsecure, visitor.certificate == nil, !isProbe(request) else { return nil }
        return usersAreAsked.load(ordering: .relaxed) ? nil : .certificateNeeded
    }

    private func admitsPeer(_ request: Request, from visitor: Visitor) -> Bool {
        if isProvenPeer(request, from: visitor) { return true }
        // Releases that prove nothing speak no TLS either.
        if hasKeys || identifiesPeers, !allowsInsecure {
            return !speaksTLS && !peersProve.load(ordering: .relaxed)
        }
        guard keyring.isEnforced else { return true }
        // The first hands out nothing to its caller, and the second checks the token itself.
        return request.path.elementsEqual(PeerKeyring.path.utf8)
            || request.path.elementsEqual(ClusterView.path.utf8) && request.field("authorization") != nil
    }

    /// The operator's credentials outlast a restore and can be revoked, so the proof is no substitute for them.
    private func admitsRestoredPeer(_ request: Request) -> Bool {
        (allowsInsecure || !hasKeys && !identifiesPeers)
            && ["/peer/messages", "/peer/findings"].contains { request.path.elementsEqual($0.utf8) }
            && keyring.showsRestoreProof(request)
    }

    /// Whether a peer request was admitted by its ``RestoreProof`` alone, which only permits the comparison
    /// of histories.
    func hasOnlyRestoreProof(_ request: Request, from visitor: @autoclosure () -> Visitor) -> Bool {
        request.field("parley-peer-restore") != nil && !admitsPeer(request, from: visitor())
    }

    /// Whether a request has the credentials of a node, or the cluster has none to check.
    func isProvenPeer(_ request: Request, from visitor: Visitor) -> Bool {
        // First, because it also notices a secret that differs.
        let hasSecret = keyring.checkSecret(of: request)
        if visitor.certificate?.isNode == true || hasKeys && keyring.showsKey(request) { return true }
        // The operator's credentials can be revoked, so the generated secret is no substitute for them.
        guard hasKeys || identifiesPeers else { return hasSecret || !keyring.isEnforced }
        return allowsInsecure && hasSecret
    }

    /// What orchestrators ask, who have no certificates.
    private func isProbe(_ request: Request) -> Bool {
        ["/livez", "/readyz", "/startupz"].contains { request.path.starts(with: $0.utf8) }
    }

    /// What an operator should know if the node can be reached from other machines.
    var notes: [String] {
        guard isExposed else { return [] }
        let asksUsers = usersAreAsked.load(ordering: .relaxed)
        var notes: [String] = []
        if allowsInsecure {
            notes.append("--allow-insecure: who speaks plain text, or shows nothing, is served as well")
        }
        if !speaksTLS { notes.append("requests come in plain text: see `parley certs --help`") }
        if !asksClients, !asksUsers {
            notes.append("everybody who reaches \(listen) can read and change everything: see /help/security")
        } else if !identifiesPeers, !hasKeys, !keyring.isRequired {
            notes.append(
                "everybody who reaches \(listen) can act as a node until the cluster is at format level 3: "
                    + "--cluster-key-file prevents that")
        }
        return notes
    }
}
