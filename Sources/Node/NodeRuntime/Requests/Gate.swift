import API
import HTTP
import HTTPServer
import Links
import Platform
import Primitives
import Secrets
import Synchronization
import TLS

/// Who is let in, by what the connection shows: plain text or not, a certificate, the cluster's key. What
/// somebody may do who is let in is asked elsewhere.
final class Gate: Sendable {
    /// The header line in which a node shows that it knows the cluster's key, if there is one.
    static func proof(of keys: [SharedKey]) -> [String] {
        keys.first.map { ["\(proofHeader): \($0.proof)"] } ?? []
    }

    static let proofHeader = "Parley-Peer-Proof"

    private let api: NativeAPI
    /// Whether nobody has to show anything.
    private let isOpen: Bool
    private let speaksTLS: Bool
    /// Whether clients have to show certificates, unless users are asked for.
    let asksClients: Bool
    /// Whether nodes are recognised by their certificates.
    private let identifiesPeers: Bool
    /// One for each of the cluster's keys.
    private let proofs: Mutex<[[UInt8]]>
    /// Whether everybody has to say by a token, a password or a certificate which user he is.
    private let usersAreAsked = Atomic<Bool>(false)
    /// Whether all members show that they know the key: earlier releases don't.
    private let peersProve = Atomic<Bool>(false)
    private let allowsInsecure, isExposed: Bool
    /// Whom it has refused before the body was read, and was not asked about yet.
    private let refused = Mutex<[Refused]>([])
    /// Whether there are any.
    var hasRefused: Bool { mayHaveRefused.load(ordering: .relaxed) }
    private let mayHaveRefused = Atomic<Bool>(false)

    /// Somebody who was refused.
    struct Refused { let request: AuditedRequest, visitor: Visitor, problem: ProblemCode }
    private let listen: String

    init(_ configuration: NodeConfiguration) {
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
        isOpen = allowsInsecure || !speaksTLS && configuration.clusterKeys.isEmpty
        proofs = Mutex(configuration.clusterKeys.map { Array($0.proof.utf8) })
    }

    /// The cluster's keys are others from now on.
    func take(_ keys: [SharedKey]) { proofs.withLock { $0 = keys.map { Array($0.proof.utf8) } } }

    /// The cluster has agreed on a level of forms.
    func follow(_ level: FormatLevel) {
        peersProve.store(level >= .provenPeers, ordering: .relaxed)
    }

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
        guard !isOpen, let code = fault(of: request, from: visitor) else {
            return nil
        }
        return api.problem(code, context: AnswerContext(revision: .zero))
    }

    private func fault(of request: Request, from visitor: Visitor) -> ProblemCode? {
        if speaksTLS, !visitor.isEncrypted { return isProbe(request) ? nil : .encryptionNeeded }
        guard request.path.starts(with: "/peer/".utf8) else {
            guard asksClients, visitor.certificate == nil, !isProbe(request) else { return nil }
            return usersAreAsked.load(ordering: .relaxed) ? nil : .certificateNeeded
        }
        if isProvenPeer(request, from: visitor) { return nil }
        // Releases that prove nothing speak no TLS either.
        return speaksTLS || peersProve.load(ordering: .relaxed) ? .unprovenPeer : nil
    }

    /// Whether a request has the credentials of a node, or the cluster has none to check.
    func isProvenPeer(_ request: Request, from visitor: Visitor) -> Bool {
        if visitor.certificate?.isNode == true { return true }
        let proofs = proofs.withLock { $0 }
        guard !proofs.isEmpty else { return !identifiesPeers }
        let shown = request.field("parley-peer-proof") ?? []
        return proofs.contains { Secret.isSame(shown, $0) }
    }

    /// What orchestrators ask, who have no certificates.
    private func isProbe(_ request: Request) -> Bool {
        ["/livez", "/readyz", "/startupz"].contains { request.path.starts(with: $0.utf8) }
    }

    /// What an operator should know if the node can be reached from other machines.
    var notes: [String] {
        guard isExposed else { return [] }
        let asksUsers = usersAreAsked.load(ordering: .relaxed)
        let hasKeys = proofs.withLock { !$0.isEmpty }
        var notes: [String] = []
        if allowsInsecure {
            notes.append("--allow-insecure: who speaks plain text, or shows nothing, is served as well")
        }
        if !speaksTLS { notes.append("requests come in plain text: see `parley certs --help`") }
        if !asksClients, !asksUsers {
            notes.append("everybody who reaches \(listen) can read and change everything: see /help/security")
        } else if !identifiesPeers, !hasKeys {
            notes.append(
                "everybody who reaches \(listen) can act as a node: --cluster-key-file prevents that")
        }
        return notes
    }
}
