// Connects libcurl to the TLS module, so that all outbound connections verify servers by the same rules.

import Curl
import TLS

/// Enables CRL checks and the rechecking of open connections for client commands and for a joining node. Call
/// it before any thread starts.
public func enableOutboundCertificateChecks() {
    ClientFiles.makeProcessHooks = {
        TLSHooks(OutboundTLS(authorities: $0.authorities, certificate: $0.certificate, key: $0.key))
    }
}

extension TLSFiles {
    /// For requests to peers before the node runs. The files are read from disk.
    var clientFiles: ClientFiles {
        clientFiles(
            OutboundTLS(
                authorities: authorities ?? clientAuthorities,
                revocations: authorities == nil ? nil : clientAuthorities, certificate: certificate, key: key)
        )
    }

    /// For a running node, which uses only files that a reload has validated.
    func clientFiles(_ secrets: TLSCredentials) -> ClientFiles { clientFiles(OutboundTLS(secrets)) }

    private func clientFiles(_ outbound: OutboundTLS) -> ClientFiles {
        var files = ClientFiles()
        (files.certificate, files.key) = (certificate, key)
        (files.authorities, files.hooks) = (authorities ?? clientAuthorities, TLSHooks(outbound))
        return files
    }
}

extension TLSCredentials {
    /// Makes reloads validate against the current members.
    func updateMembers(_ memberList: MemberList) {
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
