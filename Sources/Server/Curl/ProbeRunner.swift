import CCurl

/// One connection to an address that a client chose.
package struct Probe: Sendable {
    package enum Result: Sendable, Equatable {
        case connected
        case responded(status: Int)
        case failed(String)
        /// None of the target's addresses is allowed.
        case blocked
        /// This process had no descriptor or memory for the probe.
        case aborted
    }

    package let id: UInt64, url: String, timeoutMilliseconds: Int
    /// The HTTP method; nil only to connect.
    package var method: String?
    package var headers: [String] = []
    package var skipsTLSVerification = false

    package init(id: UInt64, url: String, timeoutMilliseconds: Int) {
        (self.id, self.url, self.timeoutMilliseconds) = (id, url, timeoutMilliseconds)
    }

    /// The headers in the syntax of `CURLOPT_HTTPHEADER`.
    package var headerLines: [String] {
        // Some servers answer 411 to a POST or PUT without a length.
        let needsLength =
            (method == "POST" || method == "PUT")
            && !headers.contains { $0.lowercased().hasPrefix("content-length:") }
        return ["Connection: close"] + headers + (needsLength ? ["Content-Length: 0"] : [])
    }
}

/// Runs probes concurrently on one thread, without proxies, redirects or the node's own certificate.
package final class ProbeRunner {
    /// Decides whether an address of 4 or 16 bytes may be connected to.
    package typealias AddressFilter = ([UInt8]) -> Bool

    private final class Transfer {
        /// Short bodies are read to their end, so that the target sees no reset. All are discarded.
        private static let maxBytes = 64 << 10

        let probe: Probe
        let easy = EasyHandle()
        private let headers: HeaderList
        private let allows: AddressFilter
        private var receivedBytes = 0
        private var wasBlocked = false, wasAllowed = false, lackedSocket = false
        private var hasHeaders = false

        init(_ probe: Probe, allows: @escaping AddressFilter) {
            (self.probe, self.allows) = (probe, allows)
            headers = HeaderList(probe.headerLines)
            let context = UnsafeRawPointer(Unmanaged.passUnretained(self).toOpaque())
            easy.set(CURLOPT_URL, probe.url)
            easy.set(CURLOPT_TIMEOUT_MS, probe.timeoutMilliseconds)
            easy.set(CURLOPT_FORBID_REUSE, 1)
            easy.set(CURLOPT_DNS_CACHE_TIMEOUT, 5)
            // Otherwise a timeout waits for its DNS lookup, which stalls all other probes.
            easy.set(CURLOPT_QUICK_EXIT, 1)
            // A C function pointer has the same layout as the raw pointer that libcurl takes.
            easy.set(CURLOPT_OPENSOCKETFUNCTION, unsafeBitCast(Self.onSocket, to: UnsafeRawPointer.self))
            easy.set(CURLOPT_OPENSOCKETDATA, context)
            easy.set(CURLOPT_WRITEFUNCTION, Self.onData)
            easy.set(CURLOPT_WRITEDATA, context)
            easy.set(CURLOPT_HEADERDATA, context)
            easy.set(CURLOPT_HTTPHEADER, headers)
            easy.set(CURLOPT_USERAGENT, "parley-health-check")
            // With a CA directory, libcurl parses the system's bundle again for every connection.
            easy.set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
            if probe.skipsTLSVerification {
                easy.set(CURLOPT_SSL_VERIFYPEER, 0)
                easy.set(CURLOPT_SSL_VERIFYHOST, 0)
            }
            switch probe.method {
            case nil: easy.set(CURLOPT_CONNECT_ONLY, 1)
            case "HEAD": easy.set(CURLOPT_NOBODY, 1)
            case let method?: easy.set(CURLOPT_CUSTOMREQUEST, method)
            }
        }

        /// libcurl calls this with each resolved address, so no name can lead past the filter.
        private static var onSocket: curl_opensocket_callback {
            { context, _, address in
                guard let context, let address else { return CURL_SOCKET_BAD }
                return Unmanaged<Transfer>.fromOpaque(context).takeUnretainedValue().openSocket(to: address)
            }
        }

        private static var onData: parley_curl_data_function {
            { data, size, count, context in
                guard let context else { return 0 }
                let transfer = Unmanaged<Transfer>.fromOpaque(context).takeUnretainedValue()
                transfer.receivedBytes += size * count
                // libcurl passes each header line separately, and the empty line last.
                if 1...2 ~= size * count, data?.pointee == 13 || data?.pointee == 10,
                    transfer.easy.status >= 200
                {
                    transfer.hasHeaders = true
                }
                return transfer.receivedBytes > Transfer.maxBytes ? 0 : size * count
            }
        }

        private func openSocket(to address: UnsafeMutablePointer<curl_sockaddr>) -> Int32 {
            var bytes = [UInt8](repeating: 0, count: 16)
            let count = Int(parley_curl_copy_address(address, &bytes))
            guard allows(Array(bytes.prefix(count))) else {
                wasBlocked = true
                return CURL_SOCKET_BAD
            }
            wasAllowed = true
            return parley_curl_open_socket(address, &lackedSocket)
        }

        func result(_ code: CURLcode) -> Probe.Result {
            if code == CURLE_OK, probe.method == nil { return .connected }
            // The status decides, even if the body is slow, endless or cut short.
            if hasHeaders { return .responded(status: easy.status) }
            if receivedBytes > Self.maxBytes { return .failed("the response's headers are too large") }
            if code == CURLE_OK { return .failed("the response is incomplete") }
            if lackedSocket || code == CURLE_OUT_OF_MEMORY { return .aborted }
            return wasBlocked && !wasAllowed ? .blocked : .failed(String(cString: curl_easy_strerror(code)))
        }
    }

    private let multi: UnsafeMutableRawPointer
    private let allows: AddressFilter
    private var running: [UnsafeMutableRawPointer: Transfer] = [:]

    package init(allows: @escaping AddressFilter) {
        _ = prepareLibrary
        guard let multi = curl_multi_init() else { fatalError("libcurl could not allocate a handle") }
        (self.multi, self.allows) = (multi, allows)
    }

    deinit {
        cancel { _ in true }
        curl_multi_cleanup(multi)
    }

    package func start(_ probe: Probe) {
        let transfer = Transfer(probe, allows: allows)
        running[transfer.easy.pointer] = transfer
        let code = curl_multi_add_handle(multi, transfer.easy.pointer)
        precondition(code == CURLM_OK, "curl_multi_add_handle failed with code \(code.rawValue)")
    }

    /// Ends the probes with the selected IDs, without results.
    package func cancel(where isSelected: (UInt64) -> Bool) {
        let selected: [Transfer] = running.values.filter { isSelected($0.probe.id) }
        for transfer in selected.sorted(by: { $0.probe.id < $1.probe.id }) {
            curl_multi_remove_handle(multi, transfer.easy.pointer)
            running[transfer.easy.pointer] = nil
        }
    }

    /// Waits up to a second for network activity or for `wakeup` to be readable. Returns the ended probes.
    package func poll(wakeup: Int32) -> [(id: UInt64, result: Probe.Result)] {
        var extra = curl_waitfd(fd: wakeup, events: Int16(CURL_WAIT_POLLIN), revents: 0)
        var remaining: Int32 = 0
        curl_multi_poll(multi, &extra, 1, 1_000, nil)
        curl_multi_perform(multi, &remaining)
        var ended: [(id: UInt64, result: Probe.Result)] = []
        while let message = curl_multi_info_read(multi, &remaining) {
            guard let easy = message.pointee.easy_handle, let transfer = running[easy] else { continue }
            ended.append((transfer.probe.id, transfer.result(parley_curl_message_result(message))))
            curl_multi_remove_handle(multi, easy)
            running[easy] = nil
        }
        return ended
    }
}
