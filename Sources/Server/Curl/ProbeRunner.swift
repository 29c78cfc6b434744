import CCurl

/// One connection to an address that a client chose.
package struct Probe: Sendable {
    package enum Result: Sendable, Equatable {
        case connected
        case responded(status: Int)
        /// A gRPC call has ended with this `grpc-status`, and with these bytes at the start of its body.
        case called(status: Int, body: [UInt8])
        case failed(String)
        /// None of the target's addresses is allowed.
        case blocked
        /// This process had no descriptor, memory or CA file for the probe.
        case aborted
    }

    package let id: UInt64, url: String, timeoutMilliseconds: Int
    /// The HTTP method; nil only to connect.
    package var method: String?
    package var headers: [String] = []
    package var skipsTLSVerification = false
    package var body: [UInt8] = []
    package var followsRedirects: Bool = false
    package var isGRPC: Bool = false
    /// Where to connect in place of the URL's host, in the syntax of `CURLOPT_CONNECT_TO`.
    package var route: String?
    /// A PEM file with authorities to trust besides the system's.
    package var authorities: String?

    package init(id: UInt64, url: String, timeoutMilliseconds: Int) {
        (self.id, self.url, self.timeoutMilliseconds) = (id, url, timeoutMilliseconds)
    }

    /// Some servers answer 411 to a POST or PUT without a length.
    fileprivate var sendsBody: Bool { method == "POST" || method == "PUT" || !body.isEmpty }

    package func hasHeader(_ name: String) -> Bool {
        headers.contains { $0.lowercased().hasPrefix(name + ":") }
    }

    /// The headers in the syntax of `CURLOPT_HTTPHEADER`.
    package var headerLines: [String] {
        if isGRPC { return ["Content-Type: application/grpc", "TE: trailers"] }
        // libcurl would otherwise declare every body to be a form.
        let suppressed: [String] = sendsBody && !hasHeader("content-type") ? ["Content-Type:"] : []
        return ["Connection: close"] + headers + suppressed
    }
}

/// Runs probes concurrently on one thread, without proxies or the node's own certificate.
package final class ProbeRunner {
    /// Decides whether an address of 4 or 16 bytes may be connected to.
    package typealias AddressFilter = ([UInt8]) -> Bool

    private final class Transfer {
        /// Short bodies are read to their end, so that the target sees no reset.
        private static let maxBytes = 64 << 10
        private static let maxKeptBytes: Int = 64
        private static let maxRedirects: Int = 10

        let probe: Probe
        let easy = EasyHandle()
        private let headers: HeaderList
        private let routes: HeaderList
        private let allows: AddressFilter
        private var receivedBytes = 0
        private var wasBlocked = false, wasAllowed = false, lackedSocket = false
        /// Whether the headers of the last response, which is no redirect to follow, are complete.
        private var hasHeaders = false
        private var hasLocation: Bool = false
        private var wasRedirected: Bool = false
        private var callStatus: Int?
        private var body: [UInt8] = []
        private var upload: UnsafeMutablePointer<FILE>?

        init(_ probe: Probe, allows: @escaping AddressFilter) {
            (self.probe, self.allows) = (probe, allows)
            headers = HeaderList(probe.headerLines)
            routes = HeaderList(verbatim: probe.route.map { [$0] } ?? [])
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
            easy.set(CURLOPT_HEADERFUNCTION, Self.onHeader)
            easy.set(CURLOPT_HEADERDATA, context)
            easy.set(CURLOPT_HTTPHEADER, headers)
            easy.set(CURLOPT_USERAGENT, "parley-health-check")
            easy.set(CURLOPT_CONNECT_TO, routes)
            easy.set(CURLOPT_FOLLOWLOCATION, probe.followsRedirects ? 1 : 0)
            easy.set(CURLOPT_MAXREDIRS, Self.maxRedirects)
            if let authorities = probe.authorities {
                easy.set(CURLOPT_CAINFO, authorities)
            } else {
                // With a CA directory, libcurl parses the system's bundle again for every connection.
                easy.set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
            }
            if probe.isGRPC {
                // If libcurl lacks HTTP/2, the probe fails instead of the process.
                _ = parley_curl_set_long(
                    easy.pointer, CURLOPT_HTTP_VERSION, Int(CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE))
            }
            if probe.method == "PUT", let file = fmemopen(nil, probe.body.count + 1, "w+") {
                // Unlike a custom method, an upload becomes a GET after a 303.
                upload = file
                fwrite(probe.body, 1, probe.body.count, file)
                rewind(file)
                easy.set(CURLOPT_UPLOAD, 1)
                easy.set(CURLOPT_READDATA, UnsafeRawPointer(file))
                easy.set(CURLOPT_INFILESIZE, probe.body.count)
            } else if probe.sendsBody {
                easy.set(CURLOPT_POSTFIELDSIZE, probe.body.count)
                // The extra byte gives an empty body an address. With null, libcurl reads standard input.
                (probe.body + [0]).withUnsafeBytes { easy.set(CURLOPT_COPYPOSTFIELDS, $0.baseAddress) }
            }
            if probe.skipsTLSVerification {
                easy.set(CURLOPT_SSL_VERIFYPEER, 0)
                easy.set(CURLOPT_SSL_VERIFYHOST, 0)
            }
            switch probe.method {
            case nil: easy.set(CURLOPT_CONNECT_ONLY, 1)
            case "HEAD": easy.set(CURLOPT_NOBODY, 1)
            case "POST": break
            case "PUT" where upload != nil: break
            case let method?: easy.set(CURLOPT_CUSTOMREQUEST, method)
            }
        }

        deinit { if let upload { fclose(upload) } }

        /// libcurl calls this with each resolved address, so no name or redirect can lead past the filter.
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
                let bytes: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: data, count: size * count)
                transfer.body += bytes.prefix(Transfer.maxKeptBytes - transfer.body.count)
                return transfer.accept(bytes.count)
            }
        }

        /// libcurl passes each header and trailer separately, and an empty line after the headers.
        private static var onHeader: parley_curl_data_function {
            { data, size, count, context in
                guard let context else { return 0 }
                let transfer = Unmanaged<Transfer>.fromOpaque(context).takeUnretainedValue()
                let bytes: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: data, count: size * count)
                transfer.readHeader(String(decoding: bytes.prefix(Transfer.maxKeptBytes), as: UTF8.self))
                return transfer.accept(bytes.count)
            }
        }

        /// Returns zero to end the transfer.
        private func accept(_ count: Int) -> Int {
            receivedBytes += count
            return receivedBytes > Self.maxBytes ? 0 : count
        }

        private func readHeader(_ line: String) {
            if line.hasPrefix("grpc-status:") { callStatus = Int(line.filter(\.isNumber)) }
            if probe.followsRedirects, line.lowercased().hasPrefix("location:") { hasLocation = true }
            guard line.first?.isNewline == true, easy.status >= 200 else { return }
            if hasLocation, 300..<400 ~= easy.status {
                wasRedirected = true
                hasLocation = false
                wasAllowed = false
                wasBlocked = false
            } else {
                hasHeaders = true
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
            if probe.isGRPC, let callStatus { return .called(status: callStatus, body: body) }
            // The status decides, even if the body is slow, endless or cut short.
            if hasHeaders, !probe.isGRPC { return .responded(status: easy.status) }
            if hasHeaders { return .failed("HTTP \(easy.status) without a gRPC status") }
            if receivedBytes > Self.maxBytes { return .failed("the response's headers are too large") }
            if code == CURLE_OK { return .failed("the response is incomplete") }
            if lackedSocket || code == CURLE_OUT_OF_MEMORY { return .aborted }
            if code == CURLE_SSL_CACERT_BADFILE, probe.authorities != nil { return .aborted }
            guard wasBlocked, !wasAllowed else { return .failed(String(cString: curl_easy_strerror(code))) }
            return wasRedirected ? .failed("a redirect leads outside --check-networks") : .blocked
        }
    }

    private let multi: CurlMulti = CurlMulti()
    private let allows: AddressFilter
    private var running: [UnsafeMutableRawPointer: Transfer] = [:]

    package init(allows: @escaping AddressFilter) {
        self.allows = allows
        // Each probe must make its own connection, also with HTTP/2.
        multi.set(CURLMOPT_PIPELINING, 0)
    }

    deinit {
        cancel { _ in true }
        multi.close()
    }

    package func start(_ probe: Probe) {
        let transfer = Transfer(probe, allows: allows)
        running[transfer.easy.pointer] = transfer
        multi.add(transfer.easy)
    }

    /// Ends the probes with the selected IDs, without results.
    package func cancel(where isSelected: (UInt64) -> Bool) {
        let selected: [Transfer] = running.values.filter { isSelected($0.probe.id) }
        for transfer in selected.sorted(by: { $0.probe.id < $1.probe.id }) {
            multi.remove(transfer.easy)
            running[transfer.easy.pointer] = nil
        }
    }

    /// Waits up to a second for network activity or for `wakeup` to be readable. Returns the ended probes.
    package func poll(wakeup: Int32) -> [(id: UInt64, result: Probe.Result)] {
        multi.wait(milliseconds: 1_000, wakeup: wakeup)
        multi.perform()
        var ended: [(id: UInt64, result: Probe.Result)] = []
        while let (easy, code) = multi.nextFinished() {
            guard let transfer = running[easy] else { continue }
            ended.append((transfer.probe.id, transfer.result(code)))
            multi.remove(transfer.easy)
            running[easy] = nil
        }
        return ended
    }
}
