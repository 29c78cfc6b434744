import CNghttp2

/// The client side of a gRPC connection, with one call at a time. It does no I/O.
final class GRPCSession {
    struct Settings {
        /// etcd's authentication token.
        var token: String?
    }

    private static let bodyLimit = 64 << 20
    /// Large enough that flow control never slows the server.
    private static let window: Int32 = 1 << 30

    /// The length-prefixed messages of the response.
    var body: [UInt8] = []
    private var session: OpaquePointer?
    private let commonHeaders: [(name: StaticString, value: String)]
    private var headerValues: [UInt8] = []
    private var unsent: ArraySlice<UInt8> = []
    private var staysOpen = false
    private var isOK = false
    private var message: String?
    private var hasEnded = false

    init(_ settings: Settings, authority: String, isEncrypted: Bool) {
        var headers: [(name: StaticString, value: String)] = [
            (":method", "POST"), (":scheme", isEncrypted ? "https" : "http"), (":authority", authority),
            ("content-type", "application/grpc"), ("te", "trailers"),
        ]
        if let token = settings.token { headers.append(("token", token)) }
        commonHeaders = headers
        var callbacks: OpaquePointer?
        guard nghttp2_session_callbacks_new(&callbacks) == 0 else { preconditionFailure("out of memory") }
        defer { nghttp2_session_callbacks_del(callbacks) }
        Self.register(callbacks)
        guard nghttp2_session_client_new(&session, callbacks, Unmanaged.passUnretained(self).toOpaque()) == 0
        else { preconditionFailure("out of memory") }
        var window = nghttp2_settings_entry(
            settings_id: Int32(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE.rawValue), value: UInt32(Self.window))
        nghttp2_submit_settings(session, 0, &window, 1)
        nghttp2_session_set_local_window_size(session, 0, 0, Self.window)
    }

    deinit { nghttp2_session_del(session) }

    func start(_ request: BenchRequest) {
        (unsent, staysOpen, isOK, message) = (request.body[...], request.staysOpen, false, nil)
        body.removeAll(keepingCapacity: true)
        let headers: [(name: StaticString, value: String)] = [(":path", request.path)] + commonHeaders
        headerValues.removeAll(keepingCapacity: true)
        for header in headers { headerValues += header.value.utf8 }
        var provider = nghttp2_data_provider(source: nghttp2_data_source()) {
            _, _, buffer, count, flags, _, owner in
            GRPCSession.from(owner).readRequest(into: .init(start: buffer, count: count), flags: flags)
        }
        headerValues.withUnsafeMutableBufferPointer { values in
            var next = values.baseAddress
            let fields = headers.map { name, value in
                defer { next = next?.advanced(by: value.utf8.count) }
                return nghttp2_nv(
                    name: UnsafeMutablePointer(mutating: name.utf8Start), value: next,
                    namelen: name.utf8CodeUnitCount, valuelen: value.utf8.count, flags: 0)
            }
            nghttp2_submit_request(session, nil, fields, fields.count, &provider, nil)
        }
    }

    func appendFrames(to output: inout [UInt8]) {
        var data: UnsafePointer<UInt8>?
        while case let count = nghttp2_session_mem_send(session, &data), count > 0 {
            output += UnsafeBufferPointer(start: data, count: count)
        }
    }

    /// Parses received bytes. A call that ends with an error counts as malformed.
    func feed(_ bytes: ArraySlice<UInt8>) -> ResponseParser.Progress {
        let count = bytes.withUnsafeBufferPointer {
            nghttp2_session_mem_recv(session, $0.baseAddress, $0.count)
        }
        guard body.count <= Self.bodyLimit else { return .malformed("the response is too large") }
        guard hasEnded else {
            let isOpen = count >= 0 && nghttp2_session_want_read(session) != 0
            return isOpen ? .incomplete : .malformed("not a gRPC server, or it has closed the connection")
        }
        hasEnded = false
        return isOK ? .complete(status: 200, closes: false) : .malformed(message ?? "the gRPC call failed")
    }

    private func readRequest(into buffer: UnsafeMutableRawBufferPointer, flags: UnsafeMutablePointer<UInt32>?)
        -> Int
    {
        let part = unsent.prefix(buffer.count)
        if part.isEmpty && staysOpen { return Int(NGHTTP2_ERR_DEFERRED.rawValue) }
        part.withUnsafeBytes { buffer.copyMemory(from: $0) }
        unsent = unsent.dropFirst(part.count)
        if unsent.isEmpty && !staysOpen { flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
        return part.count
    }

    private func receiveHeader(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>) {
        if name.elementsEqual("grpc-status".utf8) {
            isOK = value.elementsEqual("0".utf8)
        } else if !value.isEmpty, name.elementsEqual("grpc-message".utf8) {
            message = String(decoding: value, as: UTF8.self)
        }
    }

    private static func from(_ owner: UnsafeMutableRawPointer?) -> GRPCSession {
        guard let owner else { preconditionFailure("the HTTP/2 session has no owner") }
        return Unmanaged<GRPCSession>.fromOpaque(owner).takeUnretainedValue()
    }

    private static func register(_ callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, _, name, nameCount, value, valueCount, _, owner in
            GRPCSession.from(owner).receiveHeader(
                .init(start: name, count: nameCount), .init(start: value, count: valueCount))
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, _, data, count, owner in
            GRPCSession.from(owner).body += UnsafeBufferPointer(start: data, count: count)
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, _, _, owner in
            GRPCSession.from(owner).hasEnded = true
            return 0
        }
    }
}
