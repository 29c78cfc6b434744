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

    /// The system's authorities, and no certificate.
    public init() {}

    /// What the environment says: `PARLEY_CA`, `PARLEY_CLIENT_CERT` and `PARLEY_CLIENT_KEY`.
    public static var ofProcess: ClientFiles {
        var files = ClientFiles()
        files.authorities = variable("PARLEY_CA")
        files.certificate = variable("PARLEY_CLIENT_CERT")
        files.key = variable("PARLEY_CLIENT_KEY")
        return files
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}

extension EasyHandle {
    func use(_ files: ClientFiles) {
        if let authorities = files.authorities {
            set(CURLOPT_CAINFO, authorities)
            // Beside the file, libcurl would believe the system's folder of authorities.
            set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
            // Else libcurl goes by what it has read for a day.
            set(CURLOPT_CA_CACHE_TIMEOUT, 0)
        }
        if let certificate = files.certificate { set(CURLOPT_SSLCERT, certificate) }
        if let key = files.key { set(CURLOPT_SSLKEY, key) }
    }
}
