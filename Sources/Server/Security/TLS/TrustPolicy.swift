import COpenSSL
import Primitives

/// Decides whether a certificate is valid, and whether it identifies a node or a user. Reloading the TLS
/// files creates a new policy.
final class TrustPolicy: Sendable {
    /// An accepted client certificate.
    struct Verdict {
        /// The node or user that the certificate identifies. If nil, the client is treated as if it had sent
        /// no certificate.
        var identity: ClientCertificate?
        /// When the certificate has to be verified again.
        var expiry = WallTime(milliseconds: .max)
    }

    /// The content of `--tls-ca` and of `--tls-client-ca`.
    let nodeBundle, clientBundle: AuthorityBundle?
    /// The trust store for the operator's node certificates. If nil, none is accepted as a node's.
    let nodes: TrustStore?
    /// The trust store for outbound connections. If nil, the system's authorities are used.
    let servers: TrustStore?
    /// The certificate and the authorities from the cluster's secret.
    let cluster: ClusterCertificate.Current?
    private let issued: TrustStore?
    private let clients: TrustStore?
    private let peerNames: [String]

    init(
        nodes: AuthorityBundle?, clients: AuthorityBundle?, peerNames: [String] = [],
        cluster: ClusterCertificate.Current? = nil, hasOwnCertificate: Bool = true
    ) throws(TLSError) {
        (nodeBundle, clientBundle, self.peerNames) = (nodes, clients, peerNames)
        // A CRL in either the `--tls-ca` or the `--tls-client-ca` file applies to both node and client
        // certificates.
        let lists = (nodes?.revocationLists ?? []) + (clients?.revocationLists ?? [])
        func store(_ bundle: AuthorityBundle?) throws(TLSError) -> TrustStore? {
            guard let bundle else { return nil }
            return try TrustStore(bundle.certificates, revocationLists: lists)
        }
        let clientStore = try store(clients)
        // The users' authority also vouches for nodes only where nodes have certificates of the operator.
        let nodeStore: TrustStore? = try store(nodes) ?? (hasOwnCertificate ? clientStore : nil)
        (self.clients, self.nodes, self.cluster) = (clientStore, nodeStore, cluster)
        guard let authorities = cluster?.authorities else {
            (servers, issued) = (nodeStore, nil)
            return
        }
        let own: [Certificate] = nodeStore == nil ? [] : (nodes ?? clients)?.certificates ?? []
        issued = try TrustStore(authorities, revocationLists: lists)
        servers = try TrustStore(
            authorities + own, revocationLists: lists, trustsSystem: hasOwnCertificate && own.isEmpty)
    }

    /// Whether certificates identify nodes or users.
    var identifiesClients: Bool { clients != nil || !peerNames.isEmpty }

    /// Whether the TLS handshake asks clients for a certificate. It does if certificates identify clients, or
    /// if a CRL is loaded so that revoked nodes can be rejected.
    var requestsCertificates: Bool {
        identifiesClients || cluster != nil || nodeBundle?.revocationLists.isEmpty == false
    }

    /// Whether a later CRL of the same authority, in the `--tls-ca` or `--tls-client-ca` file, replaces this
    /// one.
    func isSuperseded(_ list: RevocationList) -> Bool {
        let signers = namedIssuers(of: list).filter(list.isSigned)
        return allBundles.flatMap(\.revocationLists).contains {
            $0.supersedes(list) && namedIssuers(of: $0).filter($0.isSigned) == signers
        }
    }

    /// Whether the CRL's issuer name matches one or more configured CAs, but none of those CAs signed the
    /// CRL.
    func hasBadSignature(_ list: RevocationList) -> Bool {
        let issuers = namedIssuers(of: list)
        return !issuers.isEmpty && !issuers.contains(where: list.isSigned)
    }

    /// Returns the content of each configured CA file, with its command-line option and path.
    func bundles(in files: TLSFiles) -> [(option: String, path: String, bundle: AuthorityBundle)] {
        [("tls-ca", files.authorities, nodeBundle), ("tls-client-ca", files.clientAuthorities, clientBundle)]
            .compactMap { option, path, bundle in
                guard let path, let bundle else { return nil }
                return (option, path, bundle)
            }
    }

    private var allBundles: [AuthorityBundle] { [nodeBundle, clientBundle].compactMap { $0 } }

    private func namedIssuers(of list: RevocationList) -> [Certificate] {
        allBundles.flatMap(\.certificates).filter(list.hasIssuerName)
    }

    /// Verifies a client's chain, leaf first.
    func verifyClient(_ chain: [Certificate]) throws(VerificationError) -> Verdict {
        guard let leaf = chain.first else { return Verdict() }
        if cluster != nil, leaf.namesClusterAuthority { return verifyIssued(chain) }
        guard identifiesClients else { return try rejectIfWithdrawn(chain) }
        guard !(leaf.subject(NID_commonName) + leaf.alternativeNames).contains(ClientCertificate.secretHolder)
        else { return Verdict() }
        let name = leaf.subject(NID_commonName).last
        let asNode = verify(chain, by: nodes)
        if hasNodeName(leaf), case .success(let expiry) = asNode {
            let node = ClientCertificate(name: name ?? leaf.alternativeNames.first ?? "", isNode: true)
            return Verdict(identity: node, expiry: expiry)
        }
        switch (clients === nodes ? asNode : verify(chain, by: clients), asNode) {
        case (.success(let expiry), _):
            let user = ClientCertificate(name: name ?? "", isNode: false, issuedAt: leaf.issuedAt)
            return Verdict(identity: Self.hasNodeUnit(leaf) ? nil : user, expiry: expiry)
        case (_, .success(let expiry)): return Verdict(expiry: expiry)
        case (.failure(let asClient), .failure(let asNode)):
            throw asClient.isUnknownIssuer ? asNode : asClient
        }
    }

    /// Verifies a certificate that claims to be from the cluster's secret. An invalid one counts as none, so
    /// that its owner can read an error, or ask for a new one.
    private func verifyIssued(_ chain: [Certificate]) -> Verdict {
        let leaf: Certificate = chain[0]
        let isNode: Bool = Self.hasNodeUnit(leaf)
        // A holder must have one of this node's secrets, and not only one that they have certified.
        if leaf.subject(NID_organizationalUnitName).contains(ClientCertificate.holderUnit),
            case .success(let expiry) = verify([leaf], by: issued)
        {
            let holder = ClientCertificate(name: ClientCertificate.secretHolder, isNode: isNode)
            return Verdict(identity: holder, expiry: expiry)
        }
        guard isNode, case .success(let expiry) = verify(chain, by: issued),
            let name = leaf.subject(NID_commonName).last, name != ClientCertificate.secretHolder
        else { return Verdict() }
        var node: ClientCertificate = ClientCertificate(name: name, isNode: true)
        node.needsPeerSecret = true
        return Verdict(identity: node, expiry: expiry)
    }

    /// Whether the certificate's names are those of a node, regardless of its issuer.
    func hasNodeName(_ leaf: Certificate) -> Bool {
        guard !peerNames.isEmpty else { return Self.hasNodeUnit(leaf) }
        let names = leaf.subject(NID_commonName) + leaf.alternativeNames
        defer { ERR_clear_error() }
        return peerNames.contains { pattern in
            names.contains { Self.matches($0, pattern) } || X509_check_ip_asc(leaf.pointer, pattern, 0) == 1
        }
    }

    /// Returns whether a certificate name matches a pattern. `*.` in the pattern matches one DNS label. A
    /// wildcard in the certificate has no special meaning.
    private static func matches(_ name: String, _ pattern: String) -> Bool {
        guard pattern.hasPrefix("*.") else { return name.utf8.elementsEqual(pattern.utf8) }
        let suffix = name.utf8.drop { $0 != UInt8(ascii: ".") && $0 != UInt8(ascii: "/") }
        return suffix.count < name.utf8.count && suffix.elementsEqual(pattern.utf8.dropFirst())
    }

    private static func hasNodeUnit(_ leaf: Certificate) -> Bool {
        leaf.subject(NID_organizationalUnitName).contains(ClientCertificate.nodeUnit)
    }

    /// Verifies a client's chain when no client CA is configured. Rejects a node certificate that is revoked
    /// or expired, and ignores certificates from unknown issuers.
    private func rejectIfWithdrawn(_ chain: [Certificate]) throws(VerificationError) -> Verdict {
        switch verify(chain, by: nodes, for: .any) {
        case .success(let expiry): return Verdict(expiry: expiry)
        case .failure(let error) where error.isUnknownIssuer: return Verdict()
        case .failure(let error): throw error
        }
    }

    private func verify(
        _ chain: [Certificate], by store: TrustStore?, for purpose: TrustStore.Purpose = .client
    ) -> Result<WallTime, VerificationError> {
        Result { () throws(VerificationError) in
            guard let store else {
                let code = X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
                throw VerificationError(code: code, subject: chain[0].displayName)
            }
            return try store.verify(chain, for: purpose)
        }
    }
}
