import CCurl

/// The memory for `CURLOPT_ERRORBUFFER`. The option must be cleared before this is released.
final class ErrorBuffer {
    let pointer: UnsafeMutablePointer<CChar> = .allocate(capacity: Int(CURL_ERROR_SIZE))

    init() { pointer.pointee = 0 }
    deinit { pointer.deallocate() }

    /// Returns a description of the error if it is a TLS failure, and an empty string otherwise. The
    /// description always contains the word "SSL".
    func tlsFailure(_ code: CURLcode, _ tls: TLSHookState?) -> String {
        let (general, detail) = (String(cString: curl_easy_strerror(code)), String(cString: pointer))
        // Also look for a TLS alert in the error text. In TLS 1.3, a server rejects the client's certificate
        // with an alert after the handshake, so the error code may not mention SSL.
        guard tls?.failure != nil || general.contains("SSL") || detail.contains(" alert ") else { return "" }
        let text = tls?.failure ?? detail
        return text.contains("SSL") ? text : "\(general): \(text)"
    }
}
