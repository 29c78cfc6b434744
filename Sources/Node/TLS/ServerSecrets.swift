import COpenSSL
import Glibc
public import Primitives
import Synchronization

/// The files that a node's encryption needs.
public struct TLSFiles: Sendable, Equatable {
    /// Its certificate, and those between that and the authority's, in PEM.
    public var certificate: String
    /// The certificate's private key, in PEM.
    public var key: String
    /// The authorities that sign clients' certificates, and what they have revoked, in PEM; nil: clients are
    /// asked for none.
    public var clientAuthorities: String?
    /// The authorities that sign the other nodes' certificates, in PEM; nil: those of the system.
    public var authorities: String?

    /// Files with a certificate and its key.
    public init(certificate: String, key: String) { (self.certificate, self.key) = (certificate, key) }

    var all: [String] { [certificate, key, clientAuthorities].compactMap { $0 } }
}

/// What a server shows and believes, as its files say. They are read again when they change; connections that
/// are open keep what they had.
public final class ServerSecrets: Sendable {
    private let files: TLSFiles
    private let current: Mutex<Context>
    private let seen: Mutex<[FileMark?]>

    /// Reads the files.
    public init(_ files: TLSFiles) throws(TLSError) {
        self.files = files
        // Before the files are read: a change in between is seen later.
        seen = Mutex(files.all.map(FileMark.init))
        current = Mutex(try Context(files))
    }

    /// A new connection, on a socket that does not block.
    func makeSession() -> TLSSession? { current.withLock { TLSSession($0) } }

    /// Until when the certificate is good.
    public var certificateEnd: WallTime? { current.withLock { $0.certificateEnd } }

    /// Whether clients are asked for certificates.
    public var asksClients: Bool { files.clientAuthorities != nil }

    /// Takes up what has changed. True: something has; an error: what was there before goes on.
    public func refresh(force: Bool = false) throws(TLSError) -> Bool {
        let marks = files.all.map(FileMark.init)
        let hasChanged = seen.withLock { $0 != marks }
        guard hasChanged || force else { return false }
        // Certificate and key are two files: while they don't fit, the next look finds them again.
        let context = try Context(files)
        seen.withLock { $0 = marks }
        current.withLock { $0 = context }
        return hasChanged
    }
}

/// How a file looked: another one has another mark.
private struct FileMark: Equatable {
    let device, inode: UInt
    let size, seconds, nanoseconds: Int

    init?(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        (device, inode, size) = (UInt(status.st_dev), UInt(status.st_ino), Int(status.st_size))
        (seconds, nanoseconds) = (status.st_mtim.tv_sec, status.st_mtim.tv_nsec)
    }
}

/// OpenSSL's settings of connections. They are not changed once they are made, and OpenSSL counts who uses
/// them, so threads may share them.
final class Context: @unchecked Sendable {
    let pointer: OpaquePointer

    init(_ files: TLSFiles) throws(TLSError) {
        guard let pointer = SSL_CTX_new(TLS_server_method()) else { throw TLSError("TLS") }
        self.pointer = pointer
        parley_tls_prepare(pointer)
        ERR_clear_error()
        // Nobody can type a passphrase into a service, and OpenSSL would ask at the terminal.
        SSL_CTX_set_default_passwd_cb(pointer) { _, _, _, _ in -1 }
        guard SSL_CTX_use_certificate_chain_file(pointer, files.certificate) == 1 else {
            throw Self.fault("certificate", files.certificate)
        }
        guard SSL_CTX_use_PrivateKey_file(pointer, files.key, SSL_FILETYPE_PEM) == 1 else {
            throw Self.fault("key", files.key)
        }
        // Sessions are only taken up again where the same clients are let in.
        let name: StaticString = "parley"
        _ = SSL_CTX_set_session_id_context(pointer, name.utf8Start, UInt32(name.utf8CodeUnitCount))
        if let path = files.clientAuthorities { try ask(for: path) }
    }

    deinit { SSL_CTX_free(pointer) }

    /// Until when the server's certificate is good.
    var certificateEnd: WallTime? {
        var time = tm()
        guard let certificate = SSL_CTX_get0_certificate(pointer),
            ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &time) == 1
        else { return nil }
        return WallTime(milliseconds: Int64(timegm(&time)) * 1_000)
    }

    /// Asks clients for certificates of the authorities in a file. Who shows none is let in, and known not to
    /// have shown one.
    private func ask(for path: String) throws(TLSError) {
        guard let names = SSL_load_client_CA_file(path), let store = SSL_CTX_get_cert_store(pointer),
            X509_STORE_load_file(store, path) == 1
        else { throw Self.fault("list of authorities", path) }
        SSL_CTX_set_client_CA_list(pointer, names)
        if parley_has_revocations(store) == 1 {
            _ = X509_STORE_set_flags(store, UInt(X509_V_FLAG_CRL_CHECK))
        }
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER, parley_without_revocations)
    }

    private static func fault(_ what: String, _ path: String) -> TLSError {
        if access(path, R_OK) != 0 {
            let reason = String(cString: strerror(errno))
            ERR_clear_error()
            return TLSError("cannot read the \(what) \(path): \(reason)")
        }
        return TLSError("cannot use the \(what) \(path)", fallback: "it is not PEM")
    }
}
