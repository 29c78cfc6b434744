import COpenSSL
import Platform
public import Primitives

/// A reason why clients or other nodes would reject this node's certificate.
public struct CertificateProblem: Sendable, Equatable {
    /// The kinds of problem.
    public enum Kind: Sendable {
        case outOfDate, notForServers, untrusted, revoked, notForClients, notANode
    }

    /// The kind.
    public let kind: Kind
    /// One line that names the file.
    public let description: String

    /// Whether it matters for a node without peers, too.
    var affectsClients: Bool { kind == .outOfDate || kind == .notForServers }

    /// Checks the node's own certificate as a peer with the same authorities would.
    static func all(of identity: Identity, _ policy: TrustPolicy, _ files: TLSFiles) -> [CertificateProblem] {
        var problems: [CertificateProblem] = []
        func add(_ kind: Kind, _ text: String) {
            problems.append(.init(kind: kind, description: "the certificate \(files.certificate) \(text)"))
        }
        var isVerified = false
        do throws(VerificationError) {
            isVerified = try policy.nodes?.verify(identity.chain, for: .any) != nil
        } catch {
            let authorities = files.authorities ?? files.clientAuthorities ?? ""
            let kind: Kind =
                error.isOutOfDate ? .outOfDate : error.code == X509_V_ERR_CERT_REVOKED ? .revoked : .untrusted
            add(kind, "fails verification against \(authorities): \(error)")
        }
        let now = Clock.wallTime()
        if !isVerified, problems.first?.kind != .outOfDate,
            let stale = identity.chain.first(where: { $0.notAfter <= now || $0.notBefore > now })
        {
            add(
                .outOfDate,
                "\(stale.notBefore > now ? "is not yet valid" : "has expired") (\(stale.displayName))")
        }
        if X509_check_purpose(identity.leaf.pointer, X509_PURPOSE_SSL_SERVER, 0) != 1 {
            add(.notForServers, "is not valid for server authentication: it needs the key usage serverAuth")
        }
        guard policy.identifiesClients else { return problems }
        if X509_check_purpose(identity.leaf.pointer, X509_PURPOSE_SSL_CLIENT, 0) != 1 {
            add(
                .notForClients,
                "is not valid for client authentication: connections to other nodes need the extended key "
                    + "usage clientAuth")
        }
        if !files.hasClusterKey, !policy.hasNodeName(identity.leaf) {
            let lack =
                files.peerNames.isEmpty
                ? "lacks the OU \(ClientCertificate.nodeUnit), and no --tls-peer-name is set"
                : "has none of the names in --tls-peer-name"
            add(.notANode, "does not identify a node: it (\(identity.leaf.displayName)) \(lack)")
        }
        return problems
    }
}

/// The earliest expiry among the certificates or CRLs of one kind in one file.
public struct Expiry: Sendable, Equatable {
    /// What can expire.
    public enum Kind: String, Sendable {
        case certificate, intermediate, authority, crl
    }

    /// The option that names the file, without dashes in front.
    public let option: String
    /// The file.
    public let path: String
    /// What expires.
    public let kind: Kind
    /// The certificate's subject, or the CRL's issuer.
    public let subject: String
    /// The end of the validity period, or the CRL's next update.
    public let time: WallTime

    static func all(of identity: Identity, _ policy: TrustPolicy, _ files: TLSFiles) -> [Expiry] {
        var expiries: [Expiry] = []
        func add(_ option: String, _ path: String, _ kind: Kind, _ items: [(String, WallTime)]) {
            guard let (subject, time) = items.min(by: { $0.1 < $1.1 }) else { return }
            expiries.append(Expiry(option: option, path: path, kind: kind, subject: subject, time: time))
        }
        let own = identity.chain.map { ($0.displayName, $0.notAfter) }
        add("tls-cert", files.certificate, .certificate, [own[0]])
        add("tls-cert", files.certificate, .intermediate, Array(own.dropFirst()))
        for (option, path, bundle) in [
            ("tls-ca", files.authorities, policy.nodeBundle),
            ("tls-client-ca", files.clientAuthorities, policy.clientBundle),
        ] {
            guard let path, let bundle else { continue }
            add(option, path, .authority, bundle.certificates.map { ($0.displayName, $0.notAfter) })
            let lists = bundle.revocationLists.compactMap { list in
                list.nextUpdate.map { (list.issuerName, $0) }
            }
            add(option, path, .crl, lists)
        }
        return expiries
    }
}
