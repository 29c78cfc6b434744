import COpenSSL
import Primitives

/// The reason why a certificate chain was rejected.
struct VerificationError: Error, Equatable, CustomStringConvertible {
    /// An `X509_V_ERR_` constant, which also selects the TLS alert.
    let code: Int32
    /// The subject of the certificate that failed verification.
    let subject: String

    var description: String { "\(String(cString: X509_verify_cert_error_string(Int(code)))) (\(subject))" }

    /// Whether the chain leads to none of the authorities.
    var isUnknownIssuer: Bool {
        [
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
            X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
            X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
        ].contains(code)
    }

    var isOutOfDate: Bool { code == X509_V_ERR_CERT_HAS_EXPIRED || code == X509_V_ERR_CERT_NOT_YET_VALID }
}

/// The content of a file of certificate authorities.
struct AuthorityBundle: Sendable, Equatable {
    let certificates: [Certificate]
    let revocationLists: [RevocationList]

    init(_ file: inout PEMFile, force: Bool = false) throws(TLSError) {
        try self.init(try file.read(force: force))
    }

    init(_ pem: PEM) throws(TLSError) {
        (certificates, revocationLists) = (try pem.certificates(), try pem.revocationLists())
    }
}

/// Verifies certificate chains, for inbound and outbound connections, during the handshake and later.
///
/// This class checks revocation itself. OpenSSL's `X509_V_FLAG_CRL_CHECK_ALL` rejects every certificate of a
/// CA whose CRL is missing or outdated, which would make the nodes reject each other.
///
/// The store is immutable after `init`, and OpenSSL locks it for lookups, so threads may share it.
final class TrustStore: @unchecked Sendable {
    enum Purpose: String {
        case client = "ssl_client"
        case server = "ssl_server"
        case any = "default"
    }

    /// The system's minimum strength of keys and signatures, which libssl would apply in a handshake.
    private static let securityLevel: Int32 = {
        guard let context = SSL_CTX_new(TLS_method()) else { return 2 }
        defer { SSL_CTX_free(context) }
        return SSL_CTX_get_security_level(context)
    }()

    private let store: OpaquePointer
    private let revocationLists: [RevocationList]

    /// The authorities that are derived from a cluster's secret.
    let clusterAuthorities: [Certificate]

    init(_ authorities: [Certificate], revocationLists: [RevocationList], trustsSystem: Bool = false)
        throws(TLSError)
    {
        guard let store = X509_STORE_new() else { throw TLSError("cannot load the authorities") }
        (self.store, self.revocationLists) = (store, revocationLists)
        clusterAuthorities = authorities.filter(\.namesClusterAuthority)
        if trustsSystem, X509_STORE_set_default_paths(store) != 1 {
            throw TLSError("cannot load the system's authorities")
        }
        for authority in authorities where X509_STORE_add_cert(store, authority.pointer) != 1 {
            throw TLSError("cannot load the authority \(authority.displayName)")
        }
    }

    deinit { X509_STORE_free(store) }

    /// Verifies a certificate chain, given leaf first. Returns the earliest expiry time of any certificate
    /// between the leaf and its trusted CA.
    func verify(_ chain: [Certificate], for purpose: Purpose) throws(VerificationError) -> WallTime {
        let path: [Certificate]
        do throws(VerificationError) {
            path = try buildPath(chain, purpose, allowsPartial: false)
        } catch {
            // Use an intermediate CA from the file as a trust anchor only if its root CA is not in the file.
            // If the root is present, the full chain must be checked, because the root may have revoked the
            // intermediate.
            guard error.isUnknownIssuer else { throw error }
            path = try buildPath(chain, purpose, allowsPartial: true)
        }
        for (index, certificate) in path.enumerated() {
            let isRoot = X509_self_signed(certificate.pointer, 0) == 1
            let issuer = index + 1 < path.count ? path[index + 1] : isRoot ? certificate : nil
            if isRevoked(certificate, by: issuer) {
                throw VerificationError(code: X509_V_ERR_CERT_REVOKED, subject: certificate.displayName)
            }
        }
        return path.map(\.notAfter).min() ?? WallTime(milliseconds: 0)
    }

    /// Makes an `SSL_CTX` complete its certificate chain with intermediates from this store.
    func completeChains(in context: OpaquePointer) { parley_tls_complete_chains(context, store) }

    /// Returns whether a certificate is revoked. Only the issuer's newest CRL counts, so that a temporary
    /// revocation (certificateHold) can be lifted.
    private func isRevoked(_ certificate: Certificate, by issuer: Certificate?) -> Bool {
        func isAuthentic(_ list: RevocationList) -> Bool { issuer.map(list.isSigned) ?? true }
        return revocationLists.contains { list in
            list.lists(certificate) && isAuthentic(list)
                && !revocationLists.contains { $0.supersedes(list) && isAuthentic($0) }
        }
    }

    private func buildPath(
        _ chain: [Certificate], _ purpose: Purpose, allowsPartial: Bool
    ) throws(VerificationError) -> [Certificate] {
        let unspecified = VerificationError(code: X509_V_ERR_UNSPECIFIED, subject: "")
        guard let leaf = chain.first, let context = X509_STORE_CTX_new() else { throw unspecified }
        defer {
            X509_STORE_CTX_free(context)
            // Clear OpenSSL's error queue, or libcurl and SSL_get_error would mistake a leftover error for a
            // handshake failure.
            ERR_clear_error()
        }
        let result: Result<[Certificate], VerificationError> = Certificate.withStack(of: chain) { stack in
            guard X509_STORE_CTX_init(context, store, leaf.pointer, stack) == 1,
                X509_STORE_CTX_set_default(context, purpose.rawValue) == 1
            else { return .failure(unspecified) }
            X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), Self.securityLevel)
            if allowsPartial { X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_PARTIAL_CHAIN)) }
            let isValid = X509_verify_cert(context) == 1
            let path = Certificate.all(in: X509_STORE_CTX_get0_chain(context))
            if isValid { return .success(path) }
            let error = VerificationError(code: X509_STORE_CTX_get_error(context), subject: leaf.displayName)
            let depth = Int(X509_STORE_CTX_get_error_depth(context))
            guard !error.isUnknownIssuer, path.indices.contains(depth) else { return .failure(error) }
            return .failure(VerificationError(code: error.code, subject: path[depth].displayName))
        }
        return try result.get()
    }
}
