import Curl
import Security

extension ClientFiles {
    /// Checks each server against the CRLs in the CA file before a request is sent.
    ///
    /// libcurl still loads the files itself, because it would otherwise share a connection between clients
    /// with different certificates.
    func checkingRevocation() -> ClientFiles {
        guard hooks == nil, let authorities else { return self }
        let verifier: OutboundTLS = OutboundTLS(authorities: authorities, certificate: nil, key: nil)
        var files: ClientFiles = self
        files.hooks = TLSHooks(
            hasAuthorities: false, hasIdentity: false, configure: { _ in nil },
            recheck: { verifier.recheck($0) })
        return files
    }
}
