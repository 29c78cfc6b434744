// Connects libcurl to the TLS module, so that all outbound connections verify servers by the same rules.
package import Curl
package import NodeSettings
package import Security

/// Enables CRL checks and the rechecking of open connections for client commands and for a joining node. Call
/// it before any thread starts. Beside a node, as in its container, `secretFile` is that node's setting: a
/// command without TLS files of its own then trusts the secret's CA, and acts as an administrator.
public func enableOutboundCertificateChecks(secretFile: String?) {
    ClientFiles.makeProcessHooks = { files in
        let path: String? = files.authorities == nil && files.certificate == nil ? secretFile : nil
        return TLSHooks(
            OutboundTLS(
                authorities: files.authorities, certificate: files.certificate, key: files.key,
                cluster: path.flatMap { try? ClusterSecret(file: $0) }.flatMap(administrator(of:))))
    }
}

private func administrator(of secret: ClusterSecret) -> ClusterCertificate? {
    try? ClusterCertificate(
        secret.makeAdministratorKeyPair(validFor: 86_400), authorities: secret.authorities)
}

extension TLSFiles {
    /// The TLS settings for requests to peers before the node runs. The certificate files are read from disk.
    package var clientFiles: ClientFiles {
        clientFiles(
            OutboundTLS(
                authorities: nodeAuthorities, revocations: authorities == nil ? nil : clientAuthorities,
                certificate: hasOwnCertificate ? certificate : nil, key: hasOwnCertificate ? key : nil,
                cluster: cluster)
        )
    }

    /// Returns the TLS settings for a running node's requests to peers. They use only certificates that were
    /// validated when loaded.
    package func clientFiles(_ secrets: TLSCredentials) -> ClientFiles { clientFiles(OutboundTLS(secrets)) }

    private func clientFiles(_ outbound: OutboundTLS) -> ClientFiles {
        var files = ClientFiles()
        if hasOwnCertificate { (files.certificate, files.key) = (certificate, key) }
        (files.authorities, files.hooks) = (nodeAuthorities, TLSHooks(outbound))
        return files
    }

    /// Makes the requests with which this process joins a cluster use the secret's authorities and, on a node
    /// with the secret, an administrator's certificate. Call it before the node starts.
    package func useClusterCertificateForJoining() {
        guard let cluster else { return }
        ClientFiles.makeProcessHooks = { files in
            TLSHooks(
                OutboundTLS(
                    authorities: files.authorities, certificate: files.certificate, key: files.key,
                    cluster: cluster.secret.flatMap(administrator(of:)) ?? cluster))
        }
    }

    private var nodeAuthorities: String? { authorities ?? (hasOwnCertificate ? clientAuthorities : nil) }
}

extension TLSCredentials {
    /// Sets the current members, against which reloaded certificates are validated.
    package func updateMembers(_ memberList: MemberList) {
        setMembership(
            url: memberList.localMember.committedURL ?? memberList.localMember.url,
            hasPeers: !memberList.peers.isEmpty)
    }
}

extension TLSHooks {
    fileprivate convenience init(_ outbound: OutboundTLS) {
        self.init(
            hasAuthorities: outbound.hasAuthorities, hasIdentity: outbound.hasIdentity,
            configure: { outbound.configure($0) }, recheck: { outbound.recheck($0) })
    }
}
