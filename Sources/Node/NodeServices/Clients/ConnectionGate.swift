package import API
package import Admission
package import Diagnostics
package import HTTP
package import NodeSettings
import Primitives
import Security
import Store
import Synchronization
package import Transport

/// Admits requests based on transport credentials: TLS, a client certificate, or the cluster key.
/// Without authentication, it also checks where they come from and which host they name.
/// Authorization is checked elsewhere.
package final class ConnectionGate: Sendable {
    package let keyring: PeerKeyring
    package let policy: TransportPolicy
    private let api: HTTPAPI
    private let usesTLS: Bool
    /// Whether clients must present certificates while authentication is off.
    package let requiresClientCertificate: Bool
    /// Whether nodes are identified by their certificates.
    private let identifiesPeers: Bool
    private let hasKeys: Bool
    /// Whether every peer needs a node's certificate or the cluster key, because the cluster has a secret.
    private let requiresNodeCertificate: Bool
    /// Whether every client must authenticate as a user, with a token, a password or a certificate.
    private let isAuthEnabled = Atomic<Bool>(false)
    private let knowsAuthState: Atomic<Bool> = Atomic(false)
    private let isAuthPending: Atomic<Bool>
    private let allowsInsecure: Bool
    /// The listen addresses that other machines may reach.
    package let exposedAddresses: [String]
    private let hosts: Mutex<OwnHosts>
    /// Whether `--allow-host` is set, which applies with authentication too.
    private let alwaysChecksHost: Bool
    /// The requests that were rejected before their bodies were read, kept until the audit recorder collects
    /// them.
    private let rejections = Mutex<[Rejection]>([])
    /// Whether there are rejections to collect.
    package var hasRejections: Bool { mayHaveRejections.load(ordering: .relaxed) }
    private let mayHaveRejections = Atomic<Bool>(false)

    /// A request that was rejected before its body was read.
    package struct Rejection {
        package let request: AuditedRequest, connectionInfo: ConnectionInfo, problem: ProblemCode
        /// The URL that the sender gives as its own, if it claims to be a member.
        package let peerURL: String?
    }

    package init(_ configuration: NodeConfiguration, _ keyring: PeerKeyring) {
        self.keyring = keyring
        isAuthPending = Atomic(configuration.enablesAuthentication)
        api = HTTPAPI(
            settings: HTTPAPI.Settings(
                nodeName: configuration.name, advertisedURL: "", clusterName: configuration.clusterName,
                version: parleyVersion))
        usesTLS = configuration.tls != nil
        requiresClientCertificate = configuration.tls?.clientAuthorities != nil
        identifiesPeers = configuration.tls?.identifiesPeers == true
        allowsInsecure = configuration.allowsInsecure
        exposedAddresses = configuration.exposedAddresses
        policy = TransportPolicy(
            requiresEncryption: usesTLS && !configuration.allowsInsecure,
            requiresCertificate: requiresClientCertificate && !configuration.allowsInsecure,
            isConfined: configuration.needsAuthentication && !exposedAddresses.isEmpty)
        hosts = Mutex(OwnHosts(configuration))
        alwaysChecksHost = !configuration.allowHosts.isEmpty
        hasKeys = !configuration.clusterKeys.isEmpty
        requiresNodeCertificate = configuration.keepsAuthentication
    }

    /// Whether the cluster key is the only way for a peer to be admitted.
    package var requiresClusterKey: Bool { hasKeys && !identifiesPeers && !acceptsSecret }

    /// Whether the peer secret admits a node: alone, or with a certificate from the cluster's secret.
    package var acceptsSecret: Bool {
        allowsInsecure || requiresNodeCertificate || !hasKeys && !identifiesPeers
    }

    /// Whether the node has a secret or a root password, and has yet to confirm that authentication is on.
    package var awaitsAuthentication: Bool { isAuthPending.load(ordering: .acquiring) }
    package func endWaitForAuthentication() { isAuthPending.store(false, ordering: .releasing) }

    /// Nil if the node does not know yet whether authentication is enabled.
    private var authState: Bool? {
        knowsAuthState.load(ordering: .acquiring) ? isAuthEnabled.load(ordering: .relaxed) : nil
    }

    /// Whether no client is served without credentials.
    private var requiresUsers: Bool { isAuthEnabled.load(ordering: .relaxed) || awaitsAuthentication }

    package func update(_ memberList: MemberList) { hosts.withLock { $0.update(memberList) } }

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
                let record: Rejection = Rejection(
                    request: AuditedRequest(request), connectionInfo: connectionInfo, problem: problem,
                    peerURL: problem == .unprovenPeer ? request.fieldText("parley-peer-url") : nil)
                rejections.withLock { $0.append(record) }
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
        do throws(Problem) {
            try check(request, from: connectionInfo)
            return nil
        } catch {
            return isProbe(request) ? nil : api.problem(error, context: ResponseContext(revision: .zero))
        }
    }

    private func check(_ request: Request, from connectionInfo: ConnectionInfo) throws(Problem) {
        if request.hasPathPrefix("/peer/"), !lacksEncryption(connectionInfo) {
            if admitsPeer(request, from: connectionInfo) { return }
            if admitsRestoredPeer(request, from: connectionInfo) { return }
            throw Problem(.unprovenPeer)
        }
        let hasCertificate: Bool = connectionInfo.certificate != nil
        let violation: TransportPolicy.Violation? = policy.violation(
            isEncrypted: connectionInfo.isEncrypted, hasCertificate: hasCertificate,
            isRemote: connectionInfo.isRemote && !awaitsAuthentication, isAuthEnabled: authState)
        if let violation { throw Problem(ProblemCode(violation)) }
        try checkHost(of: request, hasCertificate: hasCertificate)
    }

    /// Throws if a client that needs no credentials may be a web page whose name now leads to this node.
    package func checkHost(of request: Request, hasCertificate: Bool) throws(Problem) {
        guard alwaysChecksHost || !hasCertificate && !requiresUsers, !namesOwnHost(request) else { return }
        guard alwaysChecksHost || authState != nil else {
            throw Problem(.noLeader, "this node serves other names than its own only once it has a leader")
        }
        let host: String = String(decoding: request.authority.prefix(255), as: UTF8.self)
        throw Problem(.misdirectedHost, "\(host) is not an allowed host on this node: see --allow-host")
    }

    private func namesOwnHost(_ request: Request) -> Bool {
        let authority: ArraySlice<UInt8> = request.authority
        return request.isHostVerified || OwnHosts.isAddress(authority)
            || !alwaysChecksHost && OwnHosts.isPlaceholder(authority)
            || hosts.withLock { $0.containsName(in: authority) }
    }

    /// Whether a peer must prove that it is a node: always where an anonymous client is rejected.
    package func requiresProof(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        keyring.isEnforced || requiresNodeCertificate || awaitsAuthentication
            || policy.isConfined && connectionInfo.isRemote
            || !namesOwnHost(request)
    }

    private func lacksEncryption(_ connectionInfo: ConnectionInfo) -> Bool {
        policy.requiresEncryption && !connectionInfo.isEncrypted
    }

    private func acceptsSecret(from connectionInfo: ConnectionInfo) -> Bool {
        requiresNodeCertificate ? connectionInfo.certificate?.isNode == true : acceptsSecret
    }

    private func admitsPeer(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        if isProvenPeer(request, from: connectionInfo) { return true }
        guard acceptsSecret(from: connectionInfo) else { return false }
        guard requiresProof(request, from: connectionInfo) else { return true }
        // Two routes are open to unauthenticated peers: the peer secret route reveals nothing to its caller,
        // and the cluster view route checks the caller's token itself.
        return request.path.elementsEqual(PeerKeyring.path.utf8)
            || request.path.elementsEqual(ClusterView.path.utf8) && request.field("authorization") != nil
    }

    /// Whether a request is admitted because it proves that it comes from a restored copy of this cluster.
    /// That proof is no substitute for required cluster keys or certificates, which survive a restore and can
    /// be revoked.
    private func admitsRestoredPeer(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        acceptsSecret(from: connectionInfo)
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
        if let node = connectionInfo.certificate, node.isNode, hasSecret || !node.needsPeerSecret {
            return true
        }
        if hasKeys, keyring.presentsKey(request) { return true }
        if requiresNodeCertificate { return false }
        // The generated peer secret cannot replace configured cluster keys or certificates, because the
        // operator must be able to revoke those.
        guard hasKeys || identifiesPeers else {
            return hasSecret || !requiresProof(request, from: connectionInfo)
        }
        return allowsInsecure && hasSecret
    }

    /// Whether a peer may relay requests. The routes that are open to any peer give no such right.
    package func admitsRelay(_ request: Request, from connectionInfo: ConnectionInfo) -> Bool {
        isProvenPeer(request, from: connectionInfo)
            || allowsInsecure && !requiresProof(request, from: connectionInfo)
    }

    /// Whether this is a health probe. Orchestrators send those without certificates.
    private func isProbe(_ request: Request) -> Bool {
        let path = NamespacePath(request.path)?.rest ?? request.path[...]
        return ["/livez", "/readyz", "/startupz"].contains { path.starts(with: $0.utf8) }
    }

    /// What the node does for other machines; nil if none can reach it, or it is protected.
    package var exposure: ExposureStats.Effect? {
        guard !exposedAddresses.isEmpty else { return nil }
        guard allowsInsecure else {
            return policy.isConfined && authState == false && !awaitsAuthentication ? .servesNobody : nil
        }
        return !requiresUsers ? .servesAnyone : usesTLS || hasKeys ? .servesPlainText : .servesUsers
    }

    /// Security warnings for a node that is reachable from other machines.
    package var securityWarnings: [String] {
        guard !exposedAddresses.isEmpty else { return [] }
        var warnings: [String] = usesTLS ? [] : ["requests are not encrypted: see /help/security"]
        switch exposure {
        case .servesAnyone?:
            let list: String = exposedAddresses.joined(separator: ", ")
            warnings.append(
                "--allow-insecure: any client that reaches \(list) can read and change everything: see "
                    + "/help/security")
        case .servesPlainText?: warnings.append("--allow-insecure: TLS and the cluster key are optional")
        case .servesNobody?: warnings.append("authentication is off, so only this machine is served")
        case .servesUsers?, nil: break
        }
        return warnings
    }
}
