import CCurl

/// Callbacks with which a program that links OpenSSL verifies servers and presents its certificate, in place
/// of libcurl. libcurl's own verification checks revocation only if every authority has a CRL, and never
/// rechecks an open connection.
public final class TLSHooks: Sendable, Equatable {
    /// A callback that receives an OpenSSL `SSL_CTX` or `SSL` pointer. It returns nil on success, or the
    /// reason why the transfer must fail.
    public typealias Hook = @Sendable (UnsafeMutableRawPointer) -> String?

    let hasAuthorities, hasIdentity: Bool
    fileprivate let configure, recheck: Hook

    /// `configure` receives the `SSL_CTX` of each new connection. It installs the trusted CAs if
    /// `hasAuthorities` is set, and the client certificate if `hasIdentity` is set. `recheck` receives the
    /// connection's `SSL` before each request.
    public init(hasAuthorities: Bool, hasIdentity: Bool, configure: @escaping Hook, recheck: @escaping Hook) {
        (self.hasAuthorities, self.hasIdentity) = (hasAuthorities, hasIdentity)
        (self.configure, self.recheck) = (configure, recheck)
    }

    /// Compares by identity.
    public static func == (left: TLSHooks, right: TLSHooks) -> Bool { left === right }
}

/// The state of the TLS callbacks (``TLSHooks``) for one libcurl easy handle.
final class TLSHookState {
    /// The reason why a hook aborted the current transfer.
    var failure: String?
    /// Whether the current transfer has a TCP connection, and is waiting for the TLS handshake.
    var isHandshaking = false
    private let hooks: TLSHooks
    private let handle: UnsafeMutableRawPointer

    init(_ hooks: TLSHooks, for easy: borrowing EasyHandle) {
        (self.hooks, handle) = (hooks, easy.pointer)
        // Disable TLS session resumption. A resumed session would skip certificate verification and keep the
        // client's previous certificate.
        easy.set(CURLOPT_SSL_SESSIONID_CACHE, 0)
        // If libcurl was built with a TLS library other than OpenSSL, the hooks can't be installed. libcurl
        // then has no authorities and no certificate, so https requests fail.
        guard parley_curl_has_openssl() != 0 else { return }
        easy.set(CURLOPT_SSL_CTX_DATA, UnsafeRawPointer(Unmanaged.passUnretained(self).toOpaque()))
        _ = parley_curl_set_tls_function(handle) { _, context, data in
            guard let context, let data else { return CURLE_SSL_CONNECT_ERROR }
            let state = Unmanaged<TLSHookState>.fromOpaque(data).takeUnretainedValue()
            state.isHandshaking = true
            state.failure = state.hooks.configure(context)
            return state.failure == nil ? CURLE_OK : CURLE_SSL_CERTPROBLEM
        }
    }

    /// Rechecks the server's certificate for the current transfer, and returns whether it is still accepted.
    /// If not, the caller aborts the transfer, which closes the connection.
    func acceptsServer() -> Bool {
        isHandshaking = false
        guard let connection = parley_curl_tls_connection(handle) else { return true }
        failure = hooks.recheck(connection)
        return failure == nil
    }
}
