// Blocking HTTP requests, for the command line and for tests.

import CCurl
public import Primitives

/// A request for an ``HTTPClient``.
public struct CurlRequest: Sendable {
    /// The method, in upper case.
    public var method: String
    /// The absolute `http` or `https` URL.
    public var url: String
    /// The header fields to send in addition to those that libcurl generates.
    public var headers: [(name: String, value: String)] = []
    /// The body, or nil to send none.
    public var body: [UInt8]?
    /// The timeout for connecting.
    public var connectTimeout = Instant.TimeAmount.seconds(2)
    /// The timeout for the whole transfer, or nil for none.
    public var timeout: Instant.TimeAmount? = .seconds(30)
    /// The longest time for which no byte may be sent or received, or nil for no limit.
    package var stallTimeout: Instant.TimeAmount?
    /// The maximum size of the response body, in bytes.
    public var responseLimit = 64 * 1024 * 1024

    /// Creates a request without custom header fields.
    public init(_ method: String, _ url: String, body: [UInt8]? = nil) {
        self.method = method
        self.url = url
        self.body = body
    }
}

/// A response received by an ``HTTPClient``.
public struct CurlResponse: Sendable {
    /// The status code.
    public var status: Int
    /// The header fields of the final response, in order, with their names in the server's letter case.
    public var headers: [(name: String, value: String)]
    package var body: [UInt8]

    /// Returns the value of the first field with this name, compared case-insensitively.
    public func field(_ name: String) -> String? {
        headers.first { $0.name.lowercased() == name.lowercased() }?.value
    }
}

/// A blocking HTTP client that sends one request at a time and reuses its connections. It must be used from a
/// single thread.
///
/// A non-idempotent request is sent at most once. By default, libcurl resends any request if a reused
/// connection closes without a response, even though the server may have processed it. This client reports an
/// error instead, unless the method is GET or HEAD.
public struct HTTPClient: ~Copyable {
    private let easy = EasyHandle()
    // Allocated manually, because libcurl's callbacks keep a pointer to this state and its address must not
    // change.
    private let state: UnsafeMutablePointer<TransferState>

    /// Creates a client without open connections.
    public init(files: ClientFiles = ClientFiles()) {
        state = .allocate(capacity: 1)
        state.initialize(to: TransferState())
        easy.set(CURLOPT_WRITEFUNCTION, receiveBody)
        easy.set(CURLOPT_WRITEDATA, UnsafeRawPointer(state))
        easy.set(CURLOPT_HEADERFUNCTION, receiveHeader)
        easy.set(CURLOPT_HEADERDATA, UnsafeRawPointer(state))
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer(state.pointee.errorText))
        easy.set(CURLOPT_PREREQDATA, UnsafeRawPointer(state))
        easy.setPrerequest(allowRequest)
        easy.set(CURLOPT_XFERINFODATA, UnsafeRawPointer(state))
        easy.set(CURLOPT_SOCKOPTDATA, UnsafeRawPointer(state))
        _ = parley_curl_set_progress(easy.pointer, checkProgress)
        _ = parley_curl_set_socket_observer(easy.pointer, recordSocket)
        state.pointee.tls = easy.use(files)
    }

    deinit {
        // Detach the error buffer first, because cleaning up the handle may still write to it.
        easy.set(CURLOPT_ERRORBUFFER, UnsafeRawPointer?.none)
        easy.set(CURLOPT_NOPROGRESS, 1)
        state.pointee.sink.free()
        state.pointee.errorText.deallocate()
        state.deinitialize(count: 1)
        state.deallocate()
    }

    /// Replaces the system's certificate authorities with these PEM certificates.
    package func trust(only authorities: String) {
        var bytes: [UInt8] = Array(authorities.utf8)
        bytes.withUnsafeMutableBytes { bytes in
            let blob = curl_blob(data: bytes.baseAddress, len: bytes.count, flags: UInt32(CURL_BLOB_COPY))
            withUnsafePointer(to: blob) { easy.set(CURLOPT_CAINFO_BLOB, UnsafeRawPointer($0)) }
        }
        easy.set(CURLOPT_CAINFO, UnsafeRawPointer?.none)
        easy.set(CURLOPT_CAPATH, UnsafeRawPointer?.none)
    }

    /// Verifies no server. Only for a request without credentials, whose response the caller verifies.
    package func acceptAnyServer() {
        easy.set(CURLOPT_SSL_VERIFYPEER, 0)
        easy.set(CURLOPT_SSL_VERIFYHOST, 0)
    }

    /// Connects through an HTTP proxy, except to these hosts, domains and networks.
    package func useProxy(_ url: String, except hosts: [String]) {
        easy.set(CURLOPT_PROXY, url)
        // Even an empty list replaces the environment's.
        easy.set(CURLOPT_NOPROXY, hosts.joined(separator: ","))
    }

    /// Sends a request and waits for the whole response.
    public mutating func perform(_ request: CurlRequest) throws(CurlError) -> CurlResponse {
        // An idle client must not keep the buffer of a large response.
        defer { state.pointee.sink.clear() }
        try run(request, consume: nil)
        return CurlResponse(
            status: easy.status, headers: state.pointee.headers, body: Array(state.pointee.sink.bytes))
    }

    /// Sends a request and streams the response body to `consume`, which also gets the status and returns
    /// whether to continue. `consume` must not keep the bytes. The returned response has an empty body.
    public mutating func perform(
        _ request: CurlRequest, consume: (_ status: Int, _ piece: UnsafeRawBufferPointer) -> Bool
    ) throws(CurlError) -> CurlResponse {
        var failure: CurlError?
        withoutActuallyEscaping(consume) { consume in
            do throws(CurlError) { try run(request, consume: consume) } catch { failure = error }
            state.pointee.consume = nil
        }
        if let failure { throw failure }
        return CurlResponse(status: easy.status, headers: state.pointee.headers, body: [])
    }

    /// Like ``perform(_:consume:)``, but also passes the value of a response header, named in lower case.
    package mutating func perform(
        _ request: CurlRequest, header name: String, consume: (Int, String?, UnsafeRawBufferPointer) -> Bool
    ) throws(CurlError) -> CurlResponse {
        let state: UnsafeMutablePointer<TransferState> = state
        return try perform(request) { status, piece in
            consume(status, state.pointee.headers.first { $0.name.lowercased() == name }?.value, piece)
        }
    }

    private func run(_ request: CurlRequest, consume: TransferState.Consumer?) throws(CurlError) {
        let validationError = Self.validationError(in: request)
        guard validationError == nil else {
            throw CurlError(kind: .badRequest, code: 0, reason: validationError ?? "", reached: false)
        }
        state.pointee.begin(limit: request.responseLimit, consume: consume, handle: easy.pointer)
        state.pointee.mayResend = request.method == "GET" || request.method == "HEAD"
        state.pointee.stall.begin(timeout: request.stallTimeout)
        easy.set(CURLOPT_NOPROGRESS, request.stallTimeout == nil ? 1 : 0)
        easy.set(CURLOPT_URL, request.url)
        easy.set(CURLOPT_CONNECTTIMEOUT_MS, Int(request.connectTimeout.milliseconds))
        easy.set(CURLOPT_TIMEOUT_MS, request.timeout.map { max(1, Int($0.milliseconds)) } ?? 0)
        easy.set(CURLOPT_NOBODY, request.method == "HEAD" ? 1 : 0)
        let headers = HeaderList(Self.lines(of: request))
        easy.set(CURLOPT_HTTPHEADER, headers)
        var code = send(request)
        if code == CURLE_ABORTED_BY_CALLBACK, state.pointee.tls?.failure != nil, !easy.hasSent {
            // The server certificate of a reused connection is no longer accepted, and nothing was sent.
            // Retry on a new connection, because the server may have a new certificate.
            state.pointee.begin(limit: request.responseLimit, consume: consume, handle: easy.pointer)
            code = send(request)
        }
        easy.set(CURLOPT_HTTPHEADER, UnsafeRawPointer?.none)
        if code != CURLE_OK, state.pointee.stall.hasStalled, let timeout = request.stallTimeout {
            throw CurlError(
                CURLE_OPERATION_TIMEDOUT,
                detail: "timed out after \(timeout.milliseconds / 1_000) s of silence",
                reached: easy.hasSent)
        }
        // libcurl reconnects before it asks whether to resend. If that fails, the cause is still the lost
        // response, and "cannot connect" would suggest that the write was not applied.
        if code == CURLE_COULDNT_CONNECT, easy.hasSent, !state.pointee.mayResend {
            (code, state.pointee.blockedResend) = (CURLE_ABORTED_BY_CALLBACK, true)
        }
        let sink = state.pointee.sink
        guard code == CURLE_OK else {
            throw CurlError(
                code, detail: state.pointee.detail,
                tooLarge: sink.isOverLimit || state.pointee.hasTooManyHeaders ? request.responseLimit : nil,
                cancelled: state.pointee.isCancelled, reached: easy.hasSent)
        }
    }

    /// Formats the header lines for libcurl. If the request has a body but no content type, suppresses
    /// libcurl's default form content type.
    static func lines(of request: CurlRequest) -> [String] {
        let lines = request.headers.map { $0.value.isEmpty ? "\($0.name);" : "\($0.name): \($0.value)" }
        let hasType = request.headers.contains { $0.name.lowercased() == "content-type" }
        return hasType || request.body == nil ? lines : lines + ["Content-Type:"]
    }

    private func send(_ request: CurlRequest) -> CURLcode {
        if let body = request.body {
            return body.withUnsafeBytes { bytes in
                easy.set(CURLOPT_POST, 1)
                easy.set(CURLOPT_CUSTOMREQUEST, request.method)
                _ = parley_curl_set_offset(easy.pointer, CURLOPT_POSTFIELDSIZE_LARGE, Int64(bytes.count))
                // For an empty body, pass a pointer to an empty string. An empty buffer's address is nil, and
                // nil would make libcurl use a read callback.
                let nothing: StaticString = ""
                easy.set(CURLOPT_POSTFIELDS, bytes.baseAddress ?? UnsafeRawPointer(nothing.utf8Start))
                return curl_easy_perform(easy.pointer)
            }
        }
        if request.method == "HEAD" {
            easy.set(CURLOPT_NOBODY, 1)
        } else {
            easy.set(CURLOPT_HTTPGET, 1)
        }
        easy.set(CURLOPT_CUSTOMREQUEST, request.method)
        return curl_easy_perform(easy.pointer)
    }

    /// Returns why a request is invalid, or nil if it is valid. The checks prevent header and request-line
    /// injection.
    static func validationError(in request: CurlRequest) -> String? {
        func isClean(_ text: String) -> Bool { !text.utf8.contains { $0 < 0x20 && $0 != 0x09 || $0 == 0x7f } }
        guard !request.method.isEmpty, request.method.utf8.allSatisfy({ (65...90).contains($0) }) else {
            return "\"\(request.method)\" is not a valid HTTP method"
        }
        for header in request.headers {
            guard isClean(header.name), isClean(header.value), !header.name.isEmpty,
                !header.name.utf8.contains(where: { $0 == 0x3a || $0 == 0x20 || $0 == 0x3b })
            else { return "the header \"\(header.name)\" has an invalid name or value" }
        }
        guard request.url.utf8.count <= 64 * 1024 else { return "the URL is too long" }
        return isClean(request.url) ? nil : "the URL has control characters"
    }
}

/// The state that one client's callbacks share.
private struct TransferState {
    typealias Consumer = (Int, UnsafeRawBufferPointer) -> Bool

    static let headerLimit = 256 * 1024

    var sink = ByteSink(limit: 0)
    var headers: [(name: String, value: String)] = []
    var headerBytes = 0
    var hasTooManyHeaders = false
    var isCancelled = false
    /// Whether libcurl may resend the request.
    var mayResend = true
    var blockedResend = false
    /// The bytes sent before the first attempt, which are a proxy's CONNECT.
    var tunnelBytes: Int?
    var tls: TLSHookState?
    var stall: StallDetector = StallDetector()
    var consume: Consumer?
    var handle: UnsafeMutableRawPointer?
    let errorText: UnsafeMutablePointer<CChar>

    init() {
        errorText = .allocate(capacity: Int(CURL_ERROR_SIZE))
        errorText.pointee = 0
    }

    mutating func begin(limit: Int, consume: Consumer?, handle: UnsafeMutableRawPointer) {
        sink.clear()
        sink.limit = limit
        headers = []
        headerBytes = 0
        hasTooManyHeaders = false
        isCancelled = false
        blockedResend = false
        tunnelBytes = nil
        tls?.failure = nil
        self.consume = consume
        self.handle = handle
        errorText.pointee = 0
    }

    /// The details of the failure.
    var detail: String {
        blockedResend
            ? "the connection closed without a response" : tls?.failure ?? String(cString: errorText)
    }

    mutating func receiveLine(_ line: UnsafeRawBufferPointer) -> Bool {
        headerBytes += line.count
        guard headerBytes <= Self.headerLimit else {
            hasTooManyHeaders = true
            return false
        }
        // Each 1xx response starts a new set of header fields.
        if line.starts(with: "HTTP/".utf8) { headers = [] }
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { return true }
        func text(_ part: some Sequence<UInt8>) -> String {
            let blank: (UInt8) -> Bool = { $0 == 0x20 || $0 == 0x09 || $0 == 0x0d || $0 == 0x0a }
            let trimmed = Array(part.drop(while: blank).reversed().drop(while: blank).reversed())
            return String(decoding: trimmed, as: UTF8.self)
        }
        headers.append((text(line[..<colon]), text(line[(colon + 1)...])))
        return true
    }
}

private let receiveBody: parley_curl_data_function = { data, size, count, context in
    guard let data, let context else { return 0 }
    let state = context.assumingMemoryBound(to: TransferState.self)
    let length = size * count
    guard let consume = state.pointee.consume else {
        return state.pointee.sink.append(data, length) ? length : 0
    }
    // Recheck the server's certificate as data arrives, because it may expire or be revoked during a long
    // stream.
    guard state.pointee.tls?.acceptsServer() != false else { return 0 }
    var status = 0
    if let handle = state.pointee.handle { _ = parley_curl_get_long(handle, CURLINFO_RESPONSE_CODE, &status) }
    if consume(status, UnsafeRawBufferPointer(start: data, count: length)) { return length }
    state.pointee.isCancelled = true
    return 0
}

private let receiveHeader: parley_curl_data_function = { data, size, count, context in
    guard let data, let context else { return 0 }
    let length = size * count
    let line = UnsafeRawBufferPointer(start: data, count: length)
    return context.assumingMemoryBound(to: TransferState.self).pointee.receiveLine(line) ? length : 0
}

/// libcurl calls this at least once a second.
private let checkProgress: curl_xferinfo_callback = { context, _, received, _, sent in
    guard let state = context?.assumingMemoryBound(to: TransferState.self) else { return 0 }
    let headerBytes: Int = state.pointee.headerBytes
    state.pointee.stall.update(sent: Int64(sent), received: Int64(received) + Int64(headerBytes))
    return state.pointee.stall.hasStalled ? 1 : 0
}

private let recordSocket: curl_sockopt_callback = { context, socket, _ in
    context?.assumingMemoryBound(to: TransferState.self).pointee.stall.add(socket: socket)
    return CURL_SOCKOPT_OK
}

/// libcurl calls this before each attempt to send the request.
private let allowRequest: curl_prereq_callback = { context, _, _, _, localPort in
    guard let state = context?.assumingMemoryBound(to: TransferState.self) else { return parley_curl_go_on() }
    state.pointee.stall.localPort = localPort
    guard state.pointee.tls?.acceptsServer() != false else { return parley_curl_abort() }
    guard !state.pointee.mayResend, let handle = state.pointee.handle else { return parley_curl_go_on() }
    var sent = 0
    _ = parley_curl_get_long(handle, CURLINFO_REQUEST_SIZE, &sent)
    let tunnelBytes: Int = state.pointee.tunnelBytes ?? sent
    state.pointee.tunnelBytes = tunnelBytes
    guard sent > tunnelBytes else { return parley_curl_go_on() }
    state.pointee.blockedResend = true
    return parley_curl_abort()
}
