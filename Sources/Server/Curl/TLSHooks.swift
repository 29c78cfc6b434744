import CCurl

/// Lets a program that links OpenSSL verify servers and present a certificate itself. libcurl alone checks
/// revocation only if every authority has a CRL, and never checks an open connection again.
public final class TLSHooks: Sendable, Equatable {
    /// Receives an OpenSSL object. Returns nil, or the reason why the transfer must fail.
    public typealias Hook = @Sendable (UnsafeMutableRawPointer) -> String?

    let hasAuthorities, hasIdentity: Bool
    fileprivate let configure, recheck: Hook

    /// `configure` receives the `SSL_CTX` of each new connection, and sets up the authorities and the client
    /// identity as indicated by the flags. `recheck` receives the `SSL` before each request.
    public init(hasAuthorities: Bool, hasIdentity: Bool, configure: @escaping Hook, recheck: @escaping Hook) {
        (self.hasAuthorities, self.hasIdentity) = (hasAuthorities, hasIdentity)
        (self.configure, self.recheck) = (configure, recheck)
    }

    /// Compares by identity.
    public static func == (left: TLSHooks, right: TLSHooks) -> Bool { left === right }
}

/// The hooks of one easy handle.
final class TLSHookState {
    /// The reason why a hook aborted the current transfer.
    var failure: String?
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
            state.failure = state.hooks.configure(context)
            return state.failure == nil ? CURLE_OK : CURLE_SSL_CERTPROBLEM
        }
    }

    /// Whether the server of the current transfer is still accepted. An aborted transfer closes its
    /// connection.
    func acceptsServer() -> Bool {
        guard let connection = parley_curl_tls_connection(handle) else { return true }
        failure = hooks.recheck(connection)
        return failure == nil
    }
}
