import API
import HTTP
import HTTPServer
import Platform
import Primitives
import Synchronization
import TLS

/// Admits requests based on transport credentials: TLS, a client certificate, or the cluster key.
/// Authorization is checked elsewhere.
final class Gate: Sendable {
    let keyring: PeerKeyring
    private let api: NativeAPI
    private let speaksTLS: Bool
    /// Whether clients must present certificates while authentication is off.
    let asksClients: Bool
    /// Whether nodes are identified by their certificates.
    private let identifiesPeers: Bool
    private let hasKeys: Bool
    /// Whether every client must authenticate as a user, with a token, a password or a certificate.
    private let usersAreAsked = Atomic<Bool>(false)
    /// Whether all members prove the cluster key. Earlier releases don't.
    private let peersProve = Atomic<Bool>(true)
    private let allowsInsecure, isExposed: Bool
    /// The requests rejected before their bodies were read that have not been collected yet.
    private let refused = Mutex<[Refused]>([])
    /// Whether there are rejections to collect.
    var hasRefused: Bool { mayHaveRefused.load(ordering: .relaxed) }
    private let mayHaveRefused = Atomic<Bool>(false)

    /// A request that was rejected before its body was read.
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

    /// Sets whether user authentication is enabled.
    func ask(forUsers areAsked: Bool) { usersAreAsked.store(areAsked, ordering: .relaxed) }

    /// The HTTP server's check, which rejects a request before its body is read.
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

    /// Removes and returns the recorded rejections.
    func takeRefusals() -> [Refused] {
        mayHaveRefused.store(false, ordering: .relaxed)
        return refused.withLock { refused in
            defer { refused = [] }
            return refused
        }
    }

    /// Returns the error response for a request that is not admitted, or nil if it is.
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
        // Releases that send no proof do not support TLS either.
        if hasKeys || identifiesPeers, !allowsInsecure {
            return !speaksTLS && !peersProve.load(ordering: .relaxed)
        }
        guard keyring.isEnforced else { return true }
        // The first route reveals nothing to its caller, and the second checks the token itself.
        return request.path.elementsEqual(PeerKeyring.path.utf8)
            || request.path.elementsEqual(ClusterView.path.utf8) && request.field("authorization") != nil
    }

    /// The operator's credentials outlast a restore and can be revoked, so the proof is no substitute for
    /// them.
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
        // Checked first, because it also detects a secret that differs.
        let hasSecret = keyring.checkSecret(of: request)
        if visitor.certificate?.isNode == true || hasKeys && keyring.showsKey(request) { return true }
        // The operator's credentials can be revoked, so the generated secret is no substitute for them.
        guard hasKeys || identifiesPeers else { return hasSecret || !keyring.isEnforced }
        return allowsInsecure && hasSecret
    }

    /// Whether this is a health probe. Orchestrators send those without certificates.
    private func isProbe(_ request: Request) -> Bool {
        ["/livez", "/readyz", "/startupz"].contains { request.path.starts(with: $0.utf8) }
    }

    /// Security warnings for a node that is reachable from other machines.
    var notes: [String] {
        guard isExposed else { return [] }
        let asksUsers = usersAreAsked.load(ordering: .relaxed)
        var notes: [String] = []
        if allowsInsecure {
            notes.append(
                """
                --allow-insecure: plain-text requests and clients without a certificate or key are served as \
                well
                """
            )
        }
        if !speaksTLS { notes.append("requests are not encrypted: see `parley certs --help`") }
        if !asksClients, !asksUsers {
            notes.append(
                "any client that reaches \(listen) can read and change everything: see /help/security")
        } else if !identifiesPeers, !hasKeys, !keyring.isRequired {
            notes.append(
                "any client that reaches \(listen) can act as a node until the cluster is at format "
                    + "level 3: --cluster-key-file prevents that")
        }
        return notes
    }
}
