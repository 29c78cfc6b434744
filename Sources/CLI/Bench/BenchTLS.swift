// The client side of TLS for the load generator, which drives its own sockets instead of using libcurl.

import CLISupport
import COpenSSL
import Glibc
import Platform
import Primitives
import Security

/// The trusted CAs and the client certificate that the environment specifies.
final class BenchTLSContext {
    fileprivate let pointer: OpaquePointer
    /// The certificate checks that OpenSSL calls during handshakes.
    private let trust: OutboundTLS

    init(_ environment: Environment) throws(CommandFailure) {
        guard let pointer = SSL_CTX_new(TLS_client_method()) else {
            throw CommandFailure(.failure, "cannot set up TLS: \(lastTLSError())")
        }
        self.pointer = pointer
        trust = OutboundTLS(
            authorities: environment["PARLEY_CA"], certificate: environment["PARLEY_CLIENT_CERT"],
            key: environment["PARLEY_CLIENT_KEY"])
        parley_tls_prepare(pointer)
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER, nil)
        func check(_ result: Int32, _ file: String) throws(CommandFailure) {
            guard result == 1 else { throw CommandFailure(.failure, "cannot use \(file): \(lastTLSError())") }
        }
        if let failure = trust.configure(UnsafeMutableRawPointer(pointer)) {
            throw CommandFailure(.failure, failure)
        }
        if !trust.hasAuthorities {
            try check(SSL_CTX_set_default_verify_paths(pointer), "the system's CA certificates")
        }
        guard !trust.hasIdentity, let certificate = environment["PARLEY_CLIENT_CERT"] else { return }
        try check(SSL_CTX_use_certificate_chain_file(pointer, certificate), certificate)
        let key = environment["PARLEY_CLIENT_KEY"] ?? certificate
        try check(SSL_CTX_use_PrivateKey_file(pointer, key, SSL_FILETYPE_PEM), key)
    }

    deinit { SSL_CTX_free(pointer) }
}

/// TLS on a non-blocking socket that the caller owns.
final class BenchTLSSession {
    private let pointer: OpaquePointer

    /// Completes the handshake, and verifies that the server's certificate names `host`.
    init(
        _ context: BenchTLSContext, socket: Int32, host: String, usesHTTP2: Bool, timeout: Instant.TimeAmount
    ) throws(CommandFailure) {
        guard let pointer = SSL_new(context.pointer) else {
            throw CommandFailure(.failure, "cannot set up TLS: \(lastTLSError())")
        }
        self.pointer = pointer
        var isReady = SSL_set_fd(pointer, socket) == 1
        if usesHTTP2 { isReady = isReady && SSL_set_alpn_protos(pointer, "\u{2}h2", 3) == 0 }
        if X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(pointer), host) != 1 {
            // Sets the server name (SNI). This is the expansion of the macro SSL_set_tlsext_host_name, which
            // Swift can't call. OpenSSL copies the name.
            let named = host.withCString { name in
                SSL_ctrl(pointer, SSL_CTRL_SET_TLSEXT_HOSTNAME, 0, UnsafeMutableRawPointer(mutating: name))
            }
            isReady = isReady && named == 1
        }
        guard isReady else { throw CommandFailure(.failure, "cannot set up TLS: \(lastTLSError())") }
        ERR_clear_error()
        try performHandshake(on: socket, until: Clock.now() + timeout)
        guard OutboundTLS.server(of: UnsafeMutableRawPointer(pointer), isValidFor: host) else {
            throw CommandFailure(.unavailable, "the server's certificate is not valid for \(host)")
        }
    }

    deinit { SSL_free(pointer) }

    private func performHandshake(on socket: Int32, until deadline: Instant) throws(CommandFailure) {
        while case let result = SSL_connect(pointer), result != 1 {
            let error = SSL_get_error(pointer, result)
            guard error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE else {
                let verdict = SSL_get_verify_result(pointer)
                let detail =
                    verdict == 0 ? "" : ": " + String(cString: X509_verify_cert_error_string(verdict))
                throw CommandFailure(.unavailable, "the TLS handshake failed: \(lastTLSError())\(detail)")
            }
            let remaining = (deadline - Clock.now()).milliseconds
            guard remaining > 0 else { throw CommandFailure(.unavailable, "the TLS handshake timed out") }
            let events = error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT
            var entry = pollfd(fd: socket, events: Int16(events), revents: 0)
            poll(&entry, 1, Int32(clamping: remaining))
        }
    }

    func send(_ bytes: UnsafeRawBufferPointer) -> IOResult {
        transfer(SSL_write(pointer, bytes.baseAddress, Int32(clamping: bytes.count)))
    }

    /// Reads one TLS record, which must fit in `buffer`. Later records stay in the socket rather than in
    /// OpenSSL's buffer, so that the poller still reports them as readable.
    func receive(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
        transfer(SSL_read(pointer, buffer.baseAddress, Int32(clamping: buffer.count)))
    }

    private func transfer(_ result: Int32) -> IOResult {
        guard result <= 0 else { return .transferred(Int(result)) }
        defer { ERR_clear_error() }
        return switch SSL_get_error(pointer, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: .blocked
        case SSL_ERROR_ZERO_RETURN: .endOfStream
        default: .broken(0)
        }
    }
}

private func lastTLSError() -> String {
    defer { ERR_clear_error() }
    if ERR_reason_error_string(ERR_peek_error()).map({ String(cString: $0) }) == "no start line" {
        return "the file is not PEM, or is saved as UTF-16"
    }
    return ERR_reason_error_string(ERR_peek_last_error()).map { String(cString: $0) } ?? "connection closed"
}
