import CCurl

/// A multi handle for arbitrary requests, for a thread that has no event loop of its own. Only ``wake()`` may
/// be called from other threads.
package final class PollingMultiHandle {
    /// One request, which is never sent twice. It pauses while its response is not taken.
    package final class Transfer {
        fileprivate let easy = EasyHandle()
        fileprivate let errorText: ErrorBuffer = ErrorBuffer()
        private let headers: HeaderList
        private let ready = StreamSink.ReadySlots()
        fileprivate let sink: StreamSink
        /// How the transfer ended; nil while it runs.
        package fileprivate(set) var result: Result<Void, CurlError>?

        /// Whether any part of the request may have been sent.
        package var hasStarted: Bool { sink.hasStarted }

        private static var openSocket: curl_opensocket_callback {
            { _, _, address in
                guard let address = address?.pointee else { return CURL_SOCKET_BAD }
                return socket(
                    address.family, address.socktype | Int32(SOCK_CLOEXEC.rawValue), address.protocol)
            }
        }

        fileprivate init(_ request: CurlRequest, _ files: ClientFiles) {
            headers = HeaderList(HTTPClient.lines(of: request))
            sink = StreamSink(slot: 0, ready: ready, tls: easy.use(files), for: easy)
            sink.rechecksServer = true
            easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer(errorText.pointer))
            easy.set(CURLOPT_URL, request.url)
            easy.set(CURLOPT_CUSTOMREQUEST, request.method)
            easy.set(CURLOPT_HTTPHEADER, headers)
            // Otherwise removing a transfer waits for its DNS lookup, which stalls all others.
            easy.set(CURLOPT_QUICK_EXIT, 1)
            // Only a new connection reads renewed certificates.
            easy.set(CURLOPT_MAXLIFETIME_CONN, 600)
            // A child process that inherited the socket would keep a cancelled request alive.
            easy.set(CURLOPT_OPENSOCKETFUNCTION, unsafeBitCast(Self.openSocket, to: UnsafeRawPointer.self))
            guard let body = request.body else { return }
            easy.set(CURLOPT_POSTFIELDSIZE, body.count)
            // The extra byte gives an empty body an address.
            (body + [0]).withUnsafeBytes { easy.set(CURLOPT_COPYPOSTFIELDS, $0.baseAddress) }
        }

        deinit { easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer?.none) }

        /// Returns what has arrived since the last call; nil if nothing has.
        package func takePart() -> MultiHandle.Part? {
            guard let (head, body) = sink.take() else { return nil }
            ready.slots.removeAll()
            var part = MultiHandle.Part()
            (part.head, part.body) = (head.map { (easy.status, $0) }, body)
            if sink.acknowledge(body.count) { curl_easy_pause(easy.pointer, 0) }
            return part
        }
    }

    private let multi: CurlMulti = CurlMulti()
    private var running: [UnsafeMutableRawPointer: Transfer] = [:]

    package init() { multi.set(CURLMOPT_MAXCONNECTS, 64) }

    deinit {
        for transfer in running.values { remove(transfer) }
        multi.close()
    }

    /// Returns why a request can't be sent; nil if it can.
    package static func validationError(in request: CurlRequest) -> String? {
        HTTPClient.validationError(in: request)
    }

    /// Starts a valid request. The caller enforces timeouts and size limits.
    package func start(_ request: CurlRequest, files: ClientFiles) -> Transfer {
        let transfer = Transfer(request, files)
        running[transfer.easy.pointer] = transfer
        multi.add(transfer.easy)
        return transfer
    }

    /// Stops a transfer, unless it has ended.
    package func remove(_ transfer: Transfer) {
        guard running.removeValue(forKey: transfer.easy.pointer) != nil else { return }
        multi.remove(transfer.easy)
    }

    /// Waits for network activity or ``wake()``, and then advances all transfers.
    package func poll(milliseconds: Int32) {
        multi.wait(milliseconds: milliseconds)
        multi.perform()
        while let (easy, code) = multi.nextFinished() {
            guard let transfer = running[easy] else { continue }
            let detail =
                code == CURLE_ABORTED_BY_CALLBACK
                ? "the connection closed without a response" : String(cString: transfer.errorText.pointer)
            transfer.result =
                code == CURLE_OK
                ? .success(())
                : .failure(
                    CurlError(
                        code, detail: transfer.sink.tls?.failure ?? detail, reached: transfer.hasStarted))
            remove(transfer)
        }
    }

    /// Ends the wait of the current or next ``poll(milliseconds:)``.
    package func wake() { multi.wake() }
}
