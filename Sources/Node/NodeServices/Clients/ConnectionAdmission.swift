package import API
package import Admission
import ClusterDiscovery
package import HTTP
package import HTTPServer
package import NodeSettings
package import PeerAuthentication
import Platform
import Primitives
import Store
import Synchronization
import TLS

/// Admits requests based on transport credentials: TLS, a client certificate, or the cluster key.
/// Authorization is checked elsewhere.
package final class ConnectionAdmission: Sendable {
    package let keyring: PeerKeyring
    package let policy: TransportPolicy
    private let api: HTTPAPI
    private let usesTLS: Bool
    /// Whether clients must present certificates while authentication is off.
    package let requiresClientCertificate: Bool
    /// Whether nodes are identified by their certificates.
    private let identifiesPeers: Bool
    private let hasKeys: Bool
    /// Whether every client must authenticate as a user, with a token, a password or a certificate.
    private let isAuthEnabled = Atomic<Bool>(false)
    private let knowsAuthState: Atomic<Bool> = Atomic(false)
    private let isAuthPending: Atomic<Bool>
    private let allowsInsecure, isExposed: Bool
    /// The requests that were rejected before their bodies were read, kept until the audit recorder collects
    /// them.
    private let rejections = Mutex<[Rejection]>([])
    /// Whether there are rejections to collect.
    package var hasRejections: Bool { mayHaveRejections.load(ordering: .relaxed) }
    private let mayHaveRejections = Atomic<Bool>(false)

    /// A request that was rejected before its body was read.
    package struct Rejection {
        package let request: AuditedRequest, connectionInfo: ConnectionInfo, problem: ProblemCode
    }
    private let listen: String
    private let exposedPorts: [(api: String, address: String)]

    package init(_ configuration: NodeConfiguration, _ keyring: PeerKeyring) {
        self.keyring = keyring
        isAuthPending = Atomic(configuration.rootPassword != nil)
        api = HTTPAPI(
            settings: HTTPAPI.Settings(
                nodeName: configuration.name, advertisedURL: "", clusterName: configuration.clusterName,
                version: parleyVersion))
        usesTLS = configuration.tls != nil
        requiresClientCertificate = configuration.tls?.clientAuthorities != nil
        identifiesPeers = configuration.tls?.identifiesPeers == true
        allowsInsecure = configuration.allowsInsecure
        policy = TransportPolicy(
            requiresEncryption: usesTLS && !configuration.allowsInsecure,
            requiresCertificate: requiresClientCertificate && !configuration.allowsInsecure)
        listen = configuration.listen
        isExposed = !Self.isLoopback(listen)
        let ports =
            configuration.etcdPorts.map { ("etcd", $0.listen) }
            + configuration.consulPorts.map { ("Consul", $0.listen) }
        exposedPorts = ports.filter { !Self.isLoopback($0.1) }
        hasKeys = !configuration.clusterKeys.isEmpty
    }

    private static func isLoopback(_ address: String) -> Bool {
        let host = SocketAddress.split(address)?.host ?? ""
        return host.hasPrefix("127.") || host == "localhost" || host == "::1"
    }

    /// Whether the cluster key is the only way for a peer to be admitted.
    package var requiresClusterKey: Bool { hasKeys && !identifiesPeers && !allowsInsecure }

    /// Whether the peer secret is enough to be admitted as a node.
    package var acceptsSecret: Bool { allowsInsecure || !hasKeys && !identifiesPeers }

    /// Whether the node has `--root-password-file`, and has yet to confirm that authentication is enabled.
    package var awaitsAuthentication: Bool { isAuthPending.load(ordering: .acquiring) }
    package func endWaitForAuthentication() { isAuthPending.store(false, ordering: .releasing) }

    /// The warning for a start without data, when the node cannot know whether authentication is enabled.
    package var emptyNodeWarning: String? {
        guard acceptsSecret, isExposed, !keyring.isRequired else { return nil }
        return "the data directory is empty: until this node reaches its cluster, any client of \(listen) "
            + "can act as a peer, even with authentication; --cluster-key-file prevents that"
    }

    /// Sets whether user authentication is enabled; nil if the node does not know that yet.
    package func setAuthentication(enabled isEnabled: Bool?) {
        isAuthEnabled.store(isEnabled == true, ordering: .relaxed)
        knowsAuthState.store(isEnabled != nil, ordering: .releasing)
    }

    /// The HTTP server's check, which rejects a request before its body is read.
    var admit: HTTPServer.Admission {
        { [self] request, connectionInfo in
            guard let rejection = rejection(of: request, from: connectionInfo) else { return nil }
            if let problem = rejection.problem {
                let request = AuditedRequest(request)
                rejections.withLock {
                    $0.append(Rejection(request: request, connectionInfo: connectionInfo, problem: problem))
                }
                mayHaveRejections.store(true, ordering: .relaxed)
            }
            return rejection
        }
    }

    /// Removes and returns the recorded rejections.
    package func takeRejections() -> [Rejection] {
        mayHaveRejections.store(false, ordering: .relaxed)
        return rejections.withLock { rejections in
            defer { rejections = [] }
            return rejections
        }
    }

    /// Returns the error response for a request that is not admitted, or nil if it is.
    package func rejection(of request: Request, from connectionInfo: ConnectionInfo) -> Response? {
        guard let code = rejectionCode(of: request, from: connectionInfo) else {
            return nil
        }
        return api.problem(code, context: ResponseContext(revision: .zero))
    }

    private func rejectionCode(of request: Request, from connectionInfo: ConnectionInfo) -> ProblemCode? {
        guard request.hasPathPrefix("/peer/"), !lacksEncryption(connectionInfo) else {
            let violation: TransportPolicy.Violation? = policy.violation(
                isEncrypted: connectionInfo.isEncrypted, hasCertificate: connectionInfo.certificate != nil,
                isAuthEnabled: knowsAuthState.load(ordering: .acquiring)
                    ? isAuthEnabled.load(ordering: .relaxed) : nil)
            return violation.flatMap { isProbe(request) ? nil : ProblemCode($0) }
        }
        return admitsPeer(request, from: connectionInfo) || admitsRestoredPeer(request) ? nil : .unprovenPeer
    }

    private func lacksEncryption(_ connectionInfo: ConnectionInfo) -> Bool {
        policy.requiresEncryption && !connectionInfo.isEncrypted
    }

    private func admitsPeer(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        if isProvenPeer(request, from: connectionInfo) { return true }
        guard acceptsSecret else { return false }
        guard keyring.isEnforced else { return true }
        // Two routes are open to unauthenticated peers: the peer secret route reveals nothing to its caller,
        // and the cluster view route checks the caller's token itself.
        return request.path.elementsEqual(PeerKeyring.path.utf8)
            || request.path.elementsEqual(ClusterView.path.utf8) && request.field("authorization") != nil
    }

    /// Whether a request is admitted because it proves that it comes from a restored copy of this cluster.
    /// That proof is no substitute for required cluster keys or certificates, which survive a restore and can
    /// be revoked.
    private func admitsRestoredPeer(_ request: Request) -> Bool {
        acceptsSecret
            && ["/peer/messages", "/peer/findings"].contains { request.path.elementsEqual($0.utf8) }
            && keyring.restoredHistory(of: request) != nil
    }

    /// Whether a peer request was admitted by its ``RestoreProof`` alone. Such a peer may only compare its
    /// history ID (the cluster's random identity) with this node's.
    package func hasOnlyRestoreProof(
        _ request: Request, from connectionInfo: @autoclosure () -> ConnectionInfo
    )
        -> Bool
    {
        request.field("parley-peer-restore") != nil && !admitsPeer(request, from: connectionInfo())
    }

    /// Whether a request has the credentials of a node, or the cluster has none to check.
    package func isProvenPeer(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        // The peer secret is checked first, because the check also detects a peer whose secret differs from
        // this node's.
        let hasSecret = keyring.checkSecret(of: request)
        if connectionInfo.certificate?.isNode == true || hasKeys && keyring.presentsKey(request) {
            return true
        }
        // The generated peer secret cannot replace configured cluster keys or certificates, because the
        // operator must be able to revoke those.
        guard hasKeys || identifiesPeers else { return hasSecret || !keyring.isEnforced }
        return allowsInsecure && hasSecret
    }

    /// Whether a peer may relay requests. The routes that are open to any peer give no such right.
    package func admitsRelay(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        isProvenPeer(request, from: connectionInfo) || allowsInsecure && !keyring.isEnforced
    }

    /// Whether this is a health probe. Orchestrators send those without certificates.
    private func isProbe(_ request: Request) -> Bool {
        let path = NamespacePath(request.path)?.rest ?? request.path[...]
        return ["/livez", "/readyz", "/startupz"].contains { path.starts(with: $0.utf8) }
    }

    /// Security warnings for a node that is reachable from other machines.
    package var securityWarnings: [String] {
        let requiresUsers = isAuthEnabled.load(ordering: .relaxed) || awaitsAuthentication
        var securityWarnings = (requiresClientCertificate || requiresUsers ? [] : exposedPorts).map {
            "any \($0) client that reaches \($1) can read and change every key: see /help/security"
        }
        guard isExposed else { return securityWarnings }
        if allowsInsecure {
            securityWarnings.append(
                """
                --allow-insecure: plain-text requests and clients without a certificate or key are served as \
                well
                """
            )
        }
        if !usesTLS { securityWarnings.append("requests are not encrypted: see `parley certs --help`") }
        if !requiresClientCertificate, !requiresUsers {
            securityWarnings.append(
                "any client that reaches \(listen) can read and change everything: see /help/security")
        }
        return securityWarnings
    }
}
