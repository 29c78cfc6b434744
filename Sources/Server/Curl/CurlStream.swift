import CCurl

/// A byte stream to a server, which libcurl connects, verifies and encrypts (`CURLOPT_CONNECT_ONLY`). It
/// never blocks, and closes when it is released.
package final class CurlStream {
    /// The multi handle that owns the connections of several streams. It must be used from a single thread.
    package final class Group {
        fileprivate let multi: UnsafeMutableRawPointer
        fileprivate let files: ClientFiles

        package init(files: ClientFiles) {
            _ = prepareLibrary
            guard let multi = curl_multi_init() else { fatalError("libcurl could not allocate a handle") }
            (self.multi, self.files) = (multi, files)
        }

        deinit { curl_multi_cleanup(multi) }

        /// Advances the streams that are connecting.
        package func advance() {
            var count: Int32 = 0
            _ = curl_multi_perform(multi, &count)
            while let message = curl_multi_info_read(multi, &count) {
                var owner: UnsafeMutableRawPointer?
                _ = parley_curl_get_pointer(message.pointee.easy_handle, CURLINFO_PRIVATE, &owner)
                guard message.pointee.msg == CURLMSG_DONE, let owner else { continue }
                Unmanaged<CurlStream>.fromOpaque(owner).takeUnretainedValue()
                    .finishConnecting(parley_curl_message_result(message))
            }
        }
    }

    package enum State: Equatable {
        case connecting, failed
        case open(socket: Int32)
    }

    package private(set) var state = State.connecting
    private let group: Group
    private let easy = EasyHandle()
    private let tls: TLSHookState?
    private let route: UnsafeMutablePointer<curl_slist>?

    /// Starts connecting to `address`, a numeric `host:port`, or else to the numeric host of `url`.
    package init(url: String, via address: String?, in group: Group) {
        self.group = group
        route = address.flatMap { curl_slist_append(nil, "::\($0)") }
        tls = url.hasPrefix("http:") ? nil : easy.use(group.files)
        easy.set(CURLOPT_URL, url)
        easy.set(CURLOPT_CONNECT_TO, UnsafeRawPointer(route))
        easy.set(CURLOPT_CONNECT_ONLY, 1)
        easy.set(CURLOPT_PRIVATE, UnsafeRawPointer(Unmanaged.passUnretained(self).toOpaque()))
        if curl_multi_add_handle(group.multi, easy.pointer) != CURLM_OK { state = .failed }
    }

    deinit {
        curl_multi_remove_handle(group.multi, easy.pointer)
        easy.set(CURLOPT_CONNECT_TO, UnsafeRawPointer?.none)
        curl_slist_free_all(route)
    }

    private func finishConnecting(_ result: CURLcode) {
        // The read attaches the connection to the handle. Until then libcurl considers it idle, may close
        // it, and does not reveal its certificate.
        state =
            result == CURLE_OK && isIdle() ? .open(socket: parley_curl_active_socket(easy.pointer)) : .failed
    }

    /// Whether the stream is open and has nothing to read. If not, it is no longer usable.
    package func isIdle() -> Bool {
        var byte: UInt8 = 0
        return withUnsafeMutableBytes(of: &byte) { receive(into: $0) } == 0
    }

    /// Rechecks the server's certificate, which may have expired or been revoked since the handshake.
    package func acceptsServer() -> Bool {
        guard let tls else { return true }
        return parley_curl_tls_connection(easy.pointer) != nil && tls.acceptsServer()
    }

    /// Returns how many bytes were written, or nil if the stream is broken. After a result of 0, TLS
    /// requires the same buffer to be passed again.
    package func send(_ bytes: UnsafeRawBufferPointer) -> Int? {
        var count: Int = 0
        let code: CURLcode = curl_easy_send(easy.pointer, bytes.baseAddress, bytes.count, &count)
        return code == CURLE_AGAIN ? 0 : code == CURLE_OK ? count : nil
    }

    /// Returns how many bytes were read, or nil if the stream is broken or has ended.
    package func receive(into buffer: UnsafeMutableRawBufferPointer) -> Int? {
        var count: Int = 0
        let code: CURLcode = curl_easy_recv(easy.pointer, buffer.baseAddress, buffer.count, &count)
        return code == CURLE_AGAIN ? 0 : code == CURLE_OK && count > 0 ? count : nil
    }

    /// The number of written bytes that the server has not acknowledged.
    package var unacknowledgedBytes: Int64 {
        if case .open(let socket) = state { parley_unacknowledged(socket) } else { 0 }
    }
}
