import CCurl
import Glibc

/// By which files a client knows servers, and shows them who it is. libcurl reads them for each new
/// connection, so what has changed counts from then on.
public struct ClientFiles: Sendable, Equatable {
    /// The authorities that sign servers' certificates, in PEM; nil: those of the system.
    public var authorities: String?
    /// The client's certificate, in PEM; nil: it shows none.
    public var certificate: String?
    /// The certificate's private key, in PEM.
    public var key: String?
    /// Replaces libcurl's own use of the files.
    public var hooks: TLSHooks?

    /// Creates the hooks of ``ofProcess``. A program sets it once, before it starts threads.
    nonisolated(unsafe) public static var makeProcessHooks: (@Sendable (ClientFiles) -> TLSHooks)?

    /// The system's authorities, and no certificate.
    public init() {}

    /// What the environment says: `PARLEY_CA`, `PARLEY_CLIENT_CERT` and `PARLEY_CLIENT_KEY`.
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
    /// Returns the state of the hooks, if there are any. The caller keeps it for as long as the handle.
    func use(_ files: ClientFiles) -> TLSHookState? {
        let state = files.hooks.map { TLSHookState($0, for: self) }
        if let authorities = files.authorities {
            if files.hooks?.hasAuthorities == true {
                set(CURLOPT_CAINFO, UnsafeRawPointer?.none)
            } else {
                set(CURLOPT_CAINFO, authorities)
            }
            // Beside the file, libcurl would believe the system's folder of authorities.
            set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
            // Else libcurl goes by what it has read for a day.
            set(CURLOPT_CA_CACHE_TIMEOUT, 0)
        }
        guard files.hooks?.hasIdentity != true else { return state }
        if let certificate = files.certificate { set(CURLOPT_SSLCERT, certificate) }
        if let key = files.key { set(CURLOPT_SSLKEY, key) }
        return state
    }
}
