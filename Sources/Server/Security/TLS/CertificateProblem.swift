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
    /// A one-line message that names the file.
    public let description: String

    /// Whether the problem breaks client connections, and so matters even on a node without peers.
    var affectsClients: Bool { [.outOfDate, .notForServers, .revoked].contains(kind) }

    /// Checks the node's own certificate as a peer with the same authorities would.
    static func all(of identity: Identity, _ policy: TrustPolicy, _ files: TLSFiles) -> [CertificateProblem] {
        var problems: [CertificateProblem] = []
        func add(_ kind: Kind, _ text: String) {
            problems.append(
                .init(kind: kind, description: "the certificate \(files.certificateName) \(text)"))
        }
        do throws(VerificationError) {
            if files.hasOwnCertificate { _ = try policy.nodes?.verify(identity.chain, for: .any) }
        } catch {
            let authorities = files.authorities ?? files.clientAuthorities ?? ""
            let kind: Kind =
                error.isOutOfDate ? .outOfDate : error.code == X509_V_ERR_CERT_REVOKED ? .revoked : .untrusted
            add(kind, "fails verification against \(authorities): \(error)")
        }
        // Check the validity period of the leaf certificate only, because a chain file may hold expired
        // cross-certificates that no client needs.
        let (now, leaf) = (Clock.wallTime(), identity.leaf)
        if problems.first?.kind != .outOfDate, leaf.notAfter <= now || leaf.notBefore > now {
            let state = leaf.notBefore > now ? "is not yet valid" : "has expired"
            add(.outOfDate, "\(state) (\(leaf.displayName))")
        }
        if X509_check_purpose(identity.leaf.pointer, X509_PURPOSE_SSL_SERVER, 0) != 1 {
            add(.notForServers, "is not valid for server authentication: it needs the key usage serverAuth")
        }
        // Peers that have the secret's authority see the secret's certificate.
        guard policy.cluster == nil else { return problems.filter(\.affectsClients) }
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

/// An upcoming expiry in the TLS files. There is one for each CRL in use, and one for the earliest-expiring
/// certificate of each kind (leaf, intermediate or CA) in each file.
public struct Expiry: Sendable, Equatable {
    /// The kinds of objects that expire.
    public enum Kind: String, Sendable {
        case certificate, intermediate, authority, crl
    }

    /// The command-line option that names the file, without the leading dashes.
    public let option: String
    /// The file's path; empty for the certificate from the cluster's secret.
    public let path: String
    /// The kind of object that expires.
    public let kind: Kind
    /// The certificate's subject, or the CRL's issuer.
    public let subject: String
    /// The end of the validity period, or the CRL's next update.
    public let time: WallTime
    /// When to start warning about the expiry: 14 days ahead for a certificate. For a CRL, a quarter of its
    /// lifetime ahead, but at most 3 days.
    public let warningTime: WallTime

    /// Returns all expiries, with the earliest first within each file and kind.
    static func all(of identity: Identity, _ policy: TrustPolicy, _ files: TLSFiles) -> [Expiry] {
        let day: Int64 = 86_400_000
        var expiries: [Expiry] = []
        func add(_ option: String, _ path: String, _ kind: Kind, _ certificates: some Sequence<Certificate>) {
            // If several certificates have the same subject, count only the one that expires last, because it
            // is the renewal of the others.
            let latest = Dictionary(certificates.map { ($0.displayName, $0.notAfter) }) { max($0, $1) }
            guard let (subject, time) = latest.min(by: { ($0.value, $0.key) < ($1.value, $1.key) }) else {
                return
            }
            expiries.append(
                Expiry(
                    option: option, path: path, kind: kind, subject: subject, time: time,
                    warningTime: WallTime(milliseconds: time.milliseconds - 14 * day)))
        }
        if files.hasOwnCertificate {
            add("tls-cert", files.certificate, .certificate, [identity.leaf])
            add("tls-cert", files.certificate, .intermediate, identity.chain.dropFirst())
        }
        // It is renewed with 20 days left, so a warning means that renewals have failed for six days.
        if let leaf = policy.cluster?.identity.leaf {
            let option: String = files.hasOwnCertificate ? "secret-file" : "tls-cert"
            add(option, "", .certificate, [leaf])
        }
        for (option, path, bundle) in policy.bundles(in: files) {
            add(option, path, .authority, bundle.certificates)
            let lists = bundle.revocationLists.compactMap { list -> Expiry? in
                guard let time = list.nextUpdate, !policy.isSuperseded(list) else { return nil }
                let lifetime = max(0, time.milliseconds - list.thisUpdate.milliseconds)
                return Expiry(
                    option: option, path: path, kind: .crl, subject: list.issuerName, time: time,
                    warningTime: WallTime(milliseconds: time.milliseconds - min(3 * day, lifetime / 4)))
            }
            expiries += lists.sorted { $0.time < $1.time }
        }
        return expiries
    }
}
