import CCurl

/// A byte stream to a server, which libcurl connects, verifies and encrypts (`CURLOPT_CONNECT_ONLY`). It
/// never blocks, and closes when it is released.
///
/// It shares nothing with other streams, so one thread may connect it and then leave it to another.
package final class CurlStream: @unchecked Sendable {
    /// Negative until the stream is connected.
    package private(set) var socket: Int32 = -1
    package let isEncrypted: Bool
    private let multi: CurlMulti = CurlMulti()
    private let easy: EasyHandle = EasyHandle()
    private let errorText: ErrorBuffer = ErrorBuffer()
    private let tls: TLSHookState?
    private let route: HeaderList

    /// Starts connecting to `address`, a numeric `host:port`, or else to the numeric host of `url`.
    package init(url: String, via address: String?, files: ClientFiles) {
        route = HeaderList(verbatim: address.map { ["::\($0)"] } ?? [])
        isEncrypted = !url.hasPrefix("http:")
        tls = isEncrypted ? easy.use(files) : nil
        easy.set(CURLOPT_URL, url)
        easy.set(CURLOPT_CONNECT_TO, route)
        easy.set(CURLOPT_CONNECT_ONLY, 1)
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer(errorText.pointer))
        easy.enableKeepalive()
        // If this fails, the stream never connects.
        multi.add(easy, mayFail: true)
    }

    deinit {
        multi.remove(easy)
        multi.close()
        easy.set(CURLOPT_CONNECT_TO, UnsafeRawPointer?.none)
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer?.none)
    }

    /// Whether the TCP handshake is known to be complete.
    package var hasReachedServer: Bool { socket >= 0 || tls?.isHandshaking == true }

    /// Continues to connect, and returns whether the stream is connected.
    package func connect() throws(CurlError) -> Bool {
        guard socket < 0 else { return true }
        multi.perform()
        guard let finished = multi.nextFinished() else { return false }
        try check(finished.code)
        socket = parley_curl_active_socket(easy.pointer)
        if socket < 0 { try check(CURLE_RECV_ERROR) }
        return true
    }

    /// Rechecks the server's certificate, which may have expired or been revoked since the handshake. libcurl
    /// reveals it only after the first read or write.
    package func verifyServer() throws(CurlError) {
        guard let tls, parley_curl_tls_connection(easy.pointer) == nil || !tls.acceptsServer() else { return }
        try check(CURLE_PEER_FAILED_VERIFICATION)
    }

    /// Returns how many bytes were written. After a result of 0, TLS requires the same buffer to be passed
    /// again.
    package func send(_ bytes: UnsafeRawBufferPointer) throws(CurlError) -> Int {
        var count: Int = 0
        let code: CURLcode = curl_easy_send(easy.pointer, bytes.baseAddress, bytes.count, &count)
        guard code != CURLE_AGAIN else { return 0 }
        try check(code)
        return count
    }

    /// Returns how many bytes were read. The end of the stream is an error.
    package func receive(into buffer: UnsafeMutableRawBufferPointer) throws(CurlError) -> Int {
        var count: Int = 0
        let code: CURLcode = curl_easy_recv(easy.pointer, buffer.baseAddress, buffer.count, &count)
        guard code != CURLE_AGAIN else { return 0 }
        try check(code == CURLE_OK && count == 0 ? CURLE_RECV_ERROR : code)
        return count
    }

    /// The number of written bytes that the server has not acknowledged.
    package var unacknowledgedBytes: Int { Int(parley_unacknowledged(socket)) }

    private func check(_ code: CURLcode) throws(CurlError) {
        guard code != CURLE_OK else { return }
        throw CurlError(code, detail: errorText.tlsFailure(code, tls), reached: socket >= 0)
    }
}
