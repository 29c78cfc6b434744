import CCurl
import Glibc

/// The TLS files that a client uses to verify servers and to authenticate itself. libcurl reads them for each
/// new connection, so changes apply to later connections.
public struct ClientFiles: Sendable, Equatable {
    /// The PEM file with the trusted certificate authorities, or nil for the system's.
    public var authorities: String?
    /// The PEM file with the client certificate, or nil to present none.
    public var certificate: String?
    /// The PEM file with the certificate's private key.
    public var key: String?
    /// Callbacks that load the TLS files and verify servers in place of libcurl's built-in handling.
    public var hooks: TLSHooks?

    /// Creates the TLS callbacks for the configuration that ``ofProcess`` returns. A program sets this once,
    /// before it starts any threads.
    nonisolated(unsafe) public static var makeProcessHooks: (@Sendable (ClientFiles) -> TLSHooks)?

    /// Creates a configuration with the system's authorities and no client certificate.
    public init() {}

    /// The files named by the environment variables `PARLEY_CA`, `PARLEY_CLIENT_CERT` and
    /// `PARLEY_CLIENT_KEY`.
    public static var ofProcess: ClientFiles {
        var files = ClientFiles()
        files.authorities = variable("PARLEY_CA")
        files.certificate = variable("PARLEY_CLIENT_CERT")
        files.key = variable("PARLEY_CLIENT_KEY")
        files.hooks = makeProcessHooks?(files)
        return files
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}

extension EasyHandle {
    /// Configures this handle with the TLS files. Returns the state of the TLS callbacks, if any, which the
    /// caller must keep alive as long as the handle.
    func use(_ files: ClientFiles) -> TLSHookState? {
        let state = files.hooks.map { TLSHookState($0, for: self) }
        let hasHookAuthorities: Bool = files.hooks?.hasAuthorities == true
        if files.authorities != nil || hasHookAuthorities {
            if let authorities = files.authorities, !hasHookAuthorities {
                set(CURLOPT_CAINFO, authorities)
            } else {
                set(CURLOPT_CAINFO, UnsafeRawPointer?.none)
            }
            // Clear the CA path, or libcurl would also trust the system's CA directory.
            set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
            // Disable the CA cache, or libcurl would keep using the old CA file for a day.
            set(CURLOPT_CA_CACHE_TIMEOUT, 0)
        }
        guard files.hooks?.hasIdentity != true else { return state }
        if let certificate = files.certificate { set(CURLOPT_SSLCERT, certificate) }
        if let key = files.key { set(CURLOPT_SSLKEY, key) }
        return state
    }
}
