// Connects libcurl to the TLS module, so that all outbound connections verify servers by the same rules.
package import Curl
package import NodeSettings
package import TLS

/// Enables CRL checks and the rechecking of open connections for client commands and for a joining node. Call
/// it before any thread starts.
public func enableOutboundCertificateChecks() {
    ClientFiles.makeProcessHooks = {
        TLSHooks(OutboundTLS(authorities: $0.authorities, certificate: $0.certificate, key: $0.key))
    }
}

extension TLSFiles {
    /// The TLS settings for requests to peers before the node runs. The certificate files are read from disk.
    package var clientFiles: ClientFiles {
        clientFiles(
            OutboundTLS(
                authorities: authorities ?? clientAuthorities,
                revocations: authorities == nil ? nil : clientAuthorities, certificate: certificate, key: key)
        )
    }

    /// Returns the TLS settings for a running node's requests to peers. They use only certificates that were
    /// validated when loaded.
    package func clientFiles(_ secrets: TLSCredentials) -> ClientFiles { clientFiles(OutboundTLS(secrets)) }

    private func clientFiles(_ outbound: OutboundTLS) -> ClientFiles {
        var files = ClientFiles()
        (files.certificate, files.key) = (certificate, key)
        (files.authorities, files.hooks) = (authorities ?? clientAuthorities, TLSHooks(outbound))
        return files
    }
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
