import COpenSSL
import Platform
import Primitives
import Synchronization

/// The client side of TLS for libcurl's connections. It presents a certificate, and verifies server
/// certificates by the rules that the node applies to client certificates. libcurl still checks the host
/// name.
public final class OutboundTLS: Sendable {
    private enum Source {
        case node(TLSCredentials)
        case files(Files)
    }

    /// The PEM files, which are reread when they change. If a changed file is invalid, its last valid content
    /// stays in use.
    private struct Files {
        var certificate, key, authorities, otherLists: PEMFile?
        var cluster: ClusterCertificate?
        var identity: Identity?
        var policy: TrustPolicy?
        var failure: String?
        var nextRefresh = Instant.zero

        mutating func refreshIdentity() {
            guard var certificate, var key, certificate.hasChanged || key.hasChanged else { return }
            identity = (try? Identity(certificate: &certificate, key: &key)) ?? identity
            (self.certificate, self.key) = (certificate, key)
        }

        mutating func refresh() {
            nextRefresh = Clock.now() + .seconds(1)
            if identity != nil { refreshIdentity() }
            let issued: ClusterCertificate.Current? = cluster?.current
            let hasChanged: Bool = authorities.map { $0.hasChanged || otherLists?.hasChanged == true } == true
            guard hasChanged || issued !== policy?.cluster else { return }
            do throws(TLSError) {
                policy = try TrustPolicy(
                    nodes: try AuthorityBundle(ifAny: &authorities),
                    clients: try AuthorityBundle(ifAny: &otherLists), cluster: issued,
                    hasOwnCertificate: cluster == nil || certificate != nil)
                failure = nil
            } catch {
                failure = error.description
            }
        }
    }

    /// The cached result of verifying a connection's server certificate: the trust store that was used, and
    /// when to verify again.
    private final class Verified {
        weak var store: TrustStore?
        var expiry = WallTime(milliseconds: 0)
    }

    /// The OpenSSL ex_data index under which each `SSL` stores its ``Verified``.
    private static let slot = CRYPTO_get_ex_new_index(CRYPTO_EX_INDEX_SSL, 0, nil, nil, nil) {
        _, data, _, _, _, _ in
        if let data { Unmanaged<AnyObject>.fromOpaque(data).release() }
    }

    /// Whether trusted CAs are configured. If not, libcurl verifies servers against the system's CAs.
    public let hasAuthorities: Bool
    /// Whether this object presents the client certificate. If not, libcurl loads the certificate itself, and
    /// can prompt for a passphrase.
    public let hasIdentity: Bool
    private let source: Mutex<Source>

    /// Uses a node's validated certificate and authorities.
    public init(_ secrets: TLSCredentials) {
        (hasAuthorities, hasIdentity) = (secrets.context.policy.servers != nil, true)
        source = Mutex(.node(secrets))
    }

    /// Trusts these authorities in PEM, and presents no certificate.
    public init(trusting pem: [UInt8]) throws(TLSError) {
        var files: Files = Files()
        files.policy = try TrustPolicy(
            nodes: try AuthorityBundle(try PEM(pem, source: "the CAs")), clients: nil)
        (hasAuthorities, hasIdentity) = (true, false)
        source = Mutex(.files(files))
    }

    /// Uses the PEM files at the given paths. From the `revocations` file, only the CRLs are used, and any
    /// certificates are ignored.
    public init(
        authorities: String?, revocations: String? = nil, certificate: String?, key: String?,
        cluster: ClusterCertificate? = nil
    ) {
        var files = Files(
            certificate: certificate.map { PEMFile("certificate", $0) },
            key: (key ?? certificate).map { PEMFile("key", $0) },
            authorities: authorities.map { PEMFile("list of authorities", $0) },
            otherLists: revocations.map { PEMFile("list of authorities", $0) }, cluster: cluster)
        if files.certificate?.isRegular == true, files.key?.isRegular == true { files.refreshIdentity() }
        (hasAuthorities, hasIdentity) = (
            authorities != nil || cluster != nil, files.identity != nil || cluster != nil
        )
        source = Mutex(.files(files))
    }

    /// Prepares the `SSL_CTX` of a new connection, and returns the reason if that fails. The connection must
    /// not resume a TLS session, and this object must stay alive until the handshake ends.
    public func configure(_ context: UnsafeMutableRawPointer) -> String? {
        let (context, current) = (OpaquePointer(context), current(isConnecting: true))
        if let identity = current.identity ?? current.issued, !identity.install(in: context) {
            return TLSError("cannot use the client certificate").description
        }
        guard hasAuthorities else { return nil }
        guard let store = current.store else {
            return current.failure ?? "no trusted certificate authorities are loaded"
        }
        store.completeChains(in: context)
        // A node that also has the operator's certificate then presents the secret's.
        for authority in store.clusterAuthorities { SSL_CTX_add1_to_CA_list(context, authority.pointer) }
        if current.identity != nil, current.issued != nil {
            SSL_CTX_set_cert_cb(
                context,
                { connection, owner in
                    guard let owner else { return 0 }
                    let outbound = Unmanaged<OutboundTLS>.fromOpaque(owner).takeUnretainedValue()
                    return outbound.current(isConnecting: false).issued?.presentIfRequested(on: connection)
                        ?? 1
                }, Unmanaged.passUnretained(self).toOpaque())
        }
        SSL_CTX_set_cert_verify_callback(
            context,
            { context, owner in
                guard let owner else { return 0 }
                return Unmanaged<OutboundTLS>.fromOpaque(owner).takeUnretainedValue().verifyHandshake(context)
            }, Unmanaged.passUnretained(self).toOpaque())
        return nil
    }

    /// Checks that the server certificate of an open connection (an `SSL`) is still valid. Returns the reason
    /// if it is not, and nil otherwise. The result is cached until a certificate expires or the trusted CAs
    /// change.
    public func recheck(_ connection: UnsafeMutableRawPointer) -> String? {
        let connection = OpaquePointer(connection)
        let (verified, store) = (Self.verified(connection), current(isConnecting: false).store)
        let now = Clock.wallTime()
        if verified.store === store, now < verified.expiry { return nil }
        do throws(VerificationError) {
            if let store {
                verified.expiry = try store.verify(
                    Certificate.all(in: SSL_get_peer_cert_chain(connection)), for: .server)
                verified.store = store
            } else if let first = Certificate.all(in: SSL_get0_verified_chain(connection))
                .min(by: { $0.notAfter < $1.notAfter })
            {
                verified.expiry = first.notAfter
                guard now < first.notAfter else {
                    throw VerificationError(code: X509_V_ERR_CERT_HAS_EXPIRED, subject: first.displayName)
                }
            }
            return nil
        } catch {
            return "SSL certificate problem: \(error)"
        }
    }

    /// Whether the server of a connection (an `SSL`) has a certificate for `host`. Callers other than libcurl
    /// must check this after the handshake.
    public static func server(of connection: UnsafeMutableRawPointer, isValidFor host: String) -> Bool {
        let chain = Certificate.all(in: SSL_get_peer_cert_chain(OpaquePointer(connection)))
        return chain.first?.isValid(forHost: host) == true
    }

    private func verifyHandshake(_ context: OpaquePointer?) -> Int32 {
        guard let store = current(isConnecting: false).store else { return 0 }
        do throws(VerificationError) {
            let expiry = try store.verify(Certificate.presented(in: context), for: .server)
            let verified = Self.verified(TLSSession.connection(verifiedIn: context))
            (verified.store, verified.expiry) = (store, expiry)
            return 1
        } catch {
            // libcurl reports only this code, whose text the Curl module replaces.
            let hasOtherSecret: Bool =
                error.isUnknownIssuer && !store.clusterAuthorities.isEmpty
                && Certificate.presented(in: context).first?.namesClusterAuthority == true
            X509_STORE_CTX_set_error(
                context, hasOtherSecret ? X509_V_ERR_APPLICATION_VERIFICATION : error.code)
            return 0
        }
    }

    private func current(isConnecting: Bool)
        -> (identity: Identity?, issued: Identity?, store: TrustStore?, failure: String?)
    {
        source.withLock { source in
            switch source {
            case .node(let secrets):
                let context = secrets.context
                return (context.identity, context.policy.cluster?.identity, context.policy.servers, nil)
            case .files(var files):
                if isConnecting || files.nextRefresh <= Clock.now() {
                    files.refresh()
                    source = .files(files)
                }
                return (files.identity, files.policy?.cluster?.identity, files.policy?.servers, files.failure)
            }
        }
    }

    private static func verified(_ connection: OpaquePointer?) -> Verified {
        if let data = SSL_get_ex_data(connection, slot) {
            return Unmanaged<Verified>.fromOpaque(data).takeUnretainedValue()
        }
        let verified = Verified()
        SSL_set_ex_data(connection, slot, Unmanaged.passRetained(verified).toOpaque())
        return verified
    }
}
