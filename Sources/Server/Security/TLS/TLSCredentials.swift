import COpenSSL
import Platform
import Primitives
import Synchronization
import Text

/// A node's TLS settings.
public struct TLSFiles: Sendable, Equatable {
    /// The PEM file with the node's certificate and any intermediates.
    public var certificate: String
    /// The PEM file with the certificate's private key.
    public var key: String
    /// The PEM file with the authorities that issue user certificates, and their CRLs. If nil, users need no
    /// certificate.
    public var clientAuthorities: String?
    /// The PEM file with the authorities that issue node certificates, and their CRLs. If nil,
    /// ``clientAuthorities`` or the system's authorities are used.
    public var authorities: String?
    /// The common names or subject alternative names that mark a certificate as a node's. If empty, node
    /// certificates are recognised by the organizational unit `parley-node`.
    public var peerNames: [String] = []
    /// Whether nodes can identify themselves by a cluster key instead of a certificate.
    public var hasClusterKey = false
    /// The certificate from the cluster's secret, if the node has one.
    public var cluster: ClusterCertificate?

    /// Creates settings from the paths of a certificate and its key.
    public init(certificate: String, key: String) { (self.certificate, self.key) = (certificate, key) }

    /// Creates the settings of a node that has only a certificate from the cluster's secret.
    public init(cluster: ClusterCertificate) {
        self.init(certificate: "", key: "")
        self.cluster = cluster
    }

    /// Whether the operator has provided a certificate.
    public var hasOwnCertificate: Bool { cluster == nil || !certificate.isEmpty }

    /// Whether nodes are recognised by the operator's certificates.
    public var identifiesPeers: Bool { clientAuthorities != nil || !peerNames.isEmpty }

    /// Names the certificate that clients see, in messages.
    var certificateName: String { hasOwnCertificate ? certificate : "from the cluster's secret" }
}

/// A node's certificate and authorities, for inbound and outbound connections. Changed files are validated
/// before they replace what is in use.
public final class TLSCredentials: Sendable {
    /// The result of ``refresh(force:)``.
    public struct Reload: Sendable {
        /// Whether a new certificate or new authorities are in use.
        public var hasChanged = false
        /// The reason why changed files were rejected.
        public var failure: String?
    }

    private struct Sources {
        var own: (certificate: PEMFile, key: PEMFile)?
        var nodes, clients: PEMFile?

        var hasChanged: Bool {
            [own?.certificate, own?.key, nodes, clients].contains { $0?.hasChanged == true }
        }

        /// Returns the operator's certificate, if there is one.
        mutating func identity(force: Bool) throws(TLSError) -> Identity? {
            guard var certificate = own?.certificate, var key = own?.key else { return nil }
            defer { own = (certificate, key) }
            return try Identity(certificate: &certificate, key: &key, force: force)
        }

        mutating func policy(_ peerNames: [String], _ cluster: ClusterCertificate.Current?, force: Bool)
            throws(TLSError) -> TrustPolicy
        {
            try TrustPolicy(
                nodes: try AuthorityBundle(ifAny: &nodes, force: force),
                clients: try AuthorityBundle(ifAny: &clients, force: force), peerNames: peerNames,
                cluster: cluster, hasOwnCertificate: own != nil)
        }
    }

    let files: TLSFiles
    /// The PEM files on disk. Their mutex is held during file I/O and could block other callers, so only
    /// ``refresh(force:)`` may take it.
    private let sources: Mutex<Sources>
    private let state: Mutex<(context: TLSContext, failure: String?)>
    private let membership = Mutex<(host: String?, hasPeers: Bool)>((nil, false))

    /// Reads the files, and throws if they are unusable. See also ``problems(hasPeers:)``.
    public init(_ files: TLSFiles) throws(TLSError) {
        guard files.peerNames.isEmpty || files.authorities ?? files.clientAuthorities != nil else {
            throw TLSError(line: "--tls-peer-name needs --tls-ca or --tls-client-ca")
        }
        var sources = Sources(
            own: files.hasOwnCertificate
                ? (PEMFile("certificate", files.certificate), PEMFile("key", files.key)) : nil,
            nodes: files.authorities.map { PEMFile("list of authorities", $0) },
            clients: files.clientAuthorities.map { PEMFile("list of authorities", $0) })
        let issued: ClusterCertificate.Current? = files.cluster?.current
        guard let identity = try sources.identity(force: false) ?? issued?.identity else {
            throw TLSError(line: "TLS needs a certificate")
        }
        let context = try TLSContext(
            identity, try sources.policy(files.peerNames, issued, force: false), files)
        self.files = files
        self.sources = Mutex(sources)
        state = Mutex((context, nil))
    }

    var context: TLSContext { state.withLock { $0.context } }

    /// Records this node's member URL and whether the cluster has other members. Reloaded TLS files are
    /// validated against both.
    public func setMembership(url: String, hasPeers: Bool) {
        let host: String? = URLParts(url).flatMap { $0.isEncrypted ? $0.host : nil }
        membership.withLock { $0 = (host, hasPeers) }
        files.cluster?.setMemberHost(URLParts(url)?.host)
    }

    /// Creates the session for a new connection on a non-blocking socket.
    func makeSession() -> TLSSession? { TLSSession(context) }

    /// When the certificates and CRLs in use expire.
    public var expiries: [Expiry] { context.expiries }

    /// A value that changes when the node's own certificate is replaced.
    public var identityHash: Int {
        let context: TLSContext = context
        return (context.identity.chain + (context.policy.cluster?.identity.chain ?? [])).hashValue
    }

    /// The certificate from the cluster's secret, if the node has one.
    public var cluster: ClusterCertificate? { files.cluster }

    /// The log line for a change of the certificates.
    public var summary: String {
        guard let cluster = files.cluster else {
            return "the TLS files have changed: new connections use them"
        }
        let authorities: String = cluster.fingerprints.joined(separator: ", and also trusts ")
        return "the TLS certificates were renewed or changed: this node uses the CA \(authorities)"
    }

    /// The authorities of the nodes' certificates in PEM: the secret's, and then those of `--tls-ca`.
    public var authorities: [UInt8] {
        let policy: TrustPolicy = context.policy
        let own: [Certificate] = policy.nodeBundle?.certificates ?? []
        return (policy.cluster?.pem ?? []) + own.flatMap { (try? $0.pem()) ?? [] }
    }

    /// Returns the reasons why peers or clients would currently reject the certificate in use.
    public func problems(hasPeers: Bool) -> [CertificateProblem] {
        let context = context
        return CertificateProblem.all(of: context.identity, context.policy, files)
            .filter { hasPeers || $0.affectsClients }
    }

    /// A warning for each loaded CRL that is ignored because its signature does not verify.
    public var ignoredRevocationLists: [String] { context.ignoredRevocationLists }

    /// The lines to log when the files have been loaded.
    public func warnings(hasPeers: Bool) -> [String] {
        problems(hasPeers: hasPeers).map(\.description) + ignoredRevocationLists
    }

    /// The reason why the operator's files on disk were rejected, or nil if they are in use.
    public var fileFailure: String? { state.withLock { $0.failure } }

    /// The reason why any files were rejected or a renewal has failed, or nil if neither happened.
    public var reloadFailure: String? {
        let failures: [String] = [fileFailure, files.cluster?.failure].compactMap(\.self)
        return failures.isEmpty ? nil : failures.joined(separator: "; ")
    }

    /// Reloads the changed files that are valid. The certificate and the authorities are reloaded
    /// independently, so that a bad certificate does not delay a revocation.
    public func refresh(force: Bool = false) -> Reload {
        sources.withLock { sources in
            let isRenewed: Bool = renew()
            // After a failed reload, retry even if the files are unchanged, because the rejected certificate
            // may have become valid meanwhile.
            guard force || fileFailure != nil || sources.hasChanged else {
                return Reload(hasChanged: isRenewed, failure: reloadFailure)
            }
            let old = context
            var (identity, policy, failures) = (old.identity, old.policy, [String]())
            do throws(TLSError) {
                identity = try sources.identity(force: force) ?? identity
            } catch {
                failures.append(error.description)
            }
            do throws(TLSError) {
                let new = try sources.policy(files.peerNames, policy.cluster, force: force)
                if new.nodeBundle != policy.nodeBundle || new.clientBundle != policy.clientBundle {
                    policy = new
                }
            } catch {
                failures.append(error.description)
            }
            var new = old
            for (identity, policy) in [(identity, policy), (old.identity, policy), (identity, old.policy)]
            where identity != old.identity || policy !== old.policy {
                do throws(TLSError) {
                    try validate(identity, policy, replacing: old)
                    new = try TLSContext(identity, policy, files)
                    break
                } catch {
                    if !failures.contains(error.description) { failures.append(error.description) }
                }
            }
            let failure = failures.isEmpty ? nil : failures.joined(separator: "; ")
            state.withLock { $0 = (new, failure) }
            return Reload(hasChanged: isRenewed || new !== old, failure: reloadFailure)
        }
    }

    /// Puts the latest certificate and authorities from the cluster's secret in use, whatever the state of
    /// the operator's files. Returns whether they have changed.
    private func renew() -> Bool {
        guard let cluster = files.cluster else { return false }
        cluster.refresh(at: Clock.wallTime())
        let (old, issued): (TLSContext, ClusterCertificate.Current) = (context, cluster.current)
        guard issued !== old.policy.cluster else { return false }
        do throws(TLSError) {
            let policy: TrustPolicy = try TrustPolicy(
                nodes: old.policy.nodeBundle, clients: old.policy.clientBundle, peerNames: files.peerNames,
                cluster: issued, hasOwnCertificate: files.hasOwnCertificate)
            let new: TLSContext = try TLSContext(
                files.hasOwnCertificate ? old.identity : issued.identity, policy, files)
            state.withLock { $0.context = new }
            return true
        } catch {
            cluster.failure = error.description
            return false
        }
    }

    /// Throws if the reloaded certificate or CAs have a problem that those currently in use do not have.
    private func validate(_ identity: Identity, _ policy: TrustPolicy, replacing old: TLSContext)
        throws(TLSError)
    {
        let now = Clock.wallTime()
        for (path, bundle, previous) in [
            (files.authorities, policy.nodeBundle, old.policy.nodeBundle),
            (files.clientAuthorities, policy.clientBundle, old.policy.clientBundle),
        ] {
            guard let path, let bundle, bundle.certificates != previous?.certificates else { continue }
            if bundle.certificates.allSatisfy({ $0.notAfter <= now }) {
                throw TLSError(line: "all authorities in \(path) have expired")
            }
        }
        let (host, hasPeers) = membership.withLock { $0 }
        let existing = CertificateProblem.all(of: old.identity, old.policy, files).map(\.kind)
        let added = CertificateProblem.all(of: identity, policy, files).first { problem in
            guard problem.affectsClients || hasPeers else { return false }
            guard identity == old.identity else {
                // The certificate changed. Reject it if it is out of date or has a new problem, but tolerate
                // other problems if the current certificate is itself out of date.
                return problem.kind == .outOfDate
                    || !existing.contains(problem.kind) && !existing.contains(.outOfDate)
            }
            // Only the CA files changed. Accept them even if a CRL revokes this node's certificate. Reject
            // any other new problem if the node has peers, because removing the node's own CA, for example,
            // would cut it off from them.
            return problem.kind != .revoked && !existing.contains(problem.kind) && hasPeers
        }
        if let added { throw TLSError(line: added.description) }
        // Require the new certificate to cover the host in this node's URL only if the current certificate
        // does. The URL may be a guessed default that no peer actually uses.
        if let host, !existing.contains(.outOfDate), old.identity.leaf.isValid(forHost: host),
            !identity.leaf.isValid(forHost: host)
        {
            throw TLSError(
                line: "the certificate \(files.certificate) is not valid for \(host), the host of this "
                    + "node's URL")
        }
    }
}

extension AuthorityBundle {
    init?(ifAny file: inout PEMFile?, force: Bool = false) throws(TLSError) {
        guard var present = file else { return nil }
        defer { file = present }
        try self.init(&present, force: force)
    }
}

/// An OpenSSL `SSL_CTX`, with the node's certificate and trust policy. It is immutable after `init` and
/// reference-counted by OpenSSL, so threads may share it.
final class TLSContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let identity: Identity
    let policy: TrustPolicy
    let expiries: [Expiry]
    let ignoredRevocationLists: [String]

    init(_ identity: Identity, _ policy: TrustPolicy, _ files: TLSFiles) throws(TLSError) {
        ERR_clear_error()
        guard let pointer = SSL_CTX_new(TLS_server_method()) else { throw TLSError("TLS") }
        (self.pointer, self.identity, self.policy) = (pointer, identity, policy)
        expiries = Expiry.all(of: identity, policy, files)
        ignoredRevocationLists = policy.bundles(in: files).flatMap { _, path, bundle in
            bundle.revocationLists.filter(policy.hasBadSignature).map {
                "the CRL of \($0.issuerName) in \(path) is ignored: its signature does not match "
                    + "that authority"
            }
        }
        parley_tls_prepare(pointer)
        SSL_CTX_set_alpn_select_cb(
            pointer,
            { session, selected, length, offered, count, _ in
                TLSSession.selectProtocol(session, selected, length, offered, count)
            }, nil)
        guard identity.install(in: pointer) else {
            throw TLSError("cannot use the certificate \(files.certificateName)")
        }
        if policy.cluster != nil, files.hasOwnCertificate {
            SSL_CTX_set_cert_cb(pointer, { session, _ in TLSSession.selectCertificate(session) }, nil)
        }
        guard policy.requestsCertificates else { return }
        // Disable TLS session resumption. A resumed session skips certificate verification, and its ticket
        // lacks the intermediate certificates needed to verify the client later.
        parley_tls_disable_resumption(pointer)
        let authorities = [policy.clientBundle, policy.nodeBundle].flatMap { $0?.certificates ?? [] }
        for authority in Set(authorities + (policy.cluster?.authorities ?? [])) {
            SSL_CTX_add_client_CA(pointer, authority.pointer)
        }
        // Request a client certificate, but don't require one. A client that sends none is accepted without
        // an identity.
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER, nil)
        SSL_CTX_set_cert_verify_callback(pointer, { context, _ in TLSSession.verifyClient(context) }, nil)
    }

    deinit { SSL_CTX_free(pointer) }
}
