import CNghttp2

/// The client side of a gRPC connection. It does no I/O.
///
/// It has one current call, like an HTTP/1.1 connection, and any number of calls with a completion handler.
final class GRPCSession {
    /// Receives the response message.
    typealias Completion = (Result<ArraySlice<UInt8>, Failure>) -> Void

    struct Failure: Error {
        let message: String
    }

    private final class Call {
        var unsent: ArraySlice<UInt8> = []
        var staysOpen: Bool = false
        var completion: Completion?
        var body: [UInt8] = []
        var isOK: Bool = false
        var message: String?
        var hasEnded: Bool = false

        var failure: Failure? { isOK ? nil : Failure(message: message ?? "the gRPC call failed") }
    }

    struct Settings {
        /// etcd's authentication token.
        var token: String?
    }

    private static let bodyLimit = 64 << 20
    /// Large enough that flow control never slows the server.
    private static let window: Int32 = 1 << 30

    private var current: Call = Call()
    private var calls: [Int32: Call] = [:]
    private var completed: [Call] = []
    private var session: OpaquePointer?
    private let commonHeaders: [(name: StaticString, value: String)]
    private var headerValues: [UInt8] = []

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

    /// The length-prefixed messages of the current call's response.
    var body: [UInt8] { current.body }

    func discardBody(first count: Int) { current.body.removeFirst(count) }

    /// Starts a call, which becomes the current one unless it has a completion handler.
    func start(_ request: BenchRequest, completion: Completion? = nil) {
        let call: Call = Call()
        call.unsent = request.body[...]
        call.staysOpen = request.staysOpen
        call.completion = completion
        if completion == nil { current = call }
        let headers: [(name: StaticString, value: String)] = [(":path", request.path)] + commonHeaders
        headerValues.removeAll(keepingCapacity: true)
        for header in headers { headerValues += header.value.utf8 }
        var provider = nghttp2_data_provider(source: nghttp2_data_source()) {
            _, id, buffer, count, flags, _, owner in
            GRPCSession.from(owner).readRequest(
                of: id, into: .init(start: buffer, count: count), flags: flags)
        }
        headerValues.withUnsafeMutableBufferPointer { values in
            var next = values.baseAddress
            let fields = headers.map { name, value in
                defer { next = next?.advanced(by: value.utf8.count) }
                return nghttp2_nv(
                    name: UnsafeMutablePointer(mutating: name.utf8Start), value: next,
                    namelen: name.utf8CodeUnitCount, valuelen: value.utf8.count, flags: 0)
            }
            calls[nghttp2_submit_request(session, nil, fields, fields.count, &provider, nil)] = call
        }
    }

    func appendFrames(to output: inout [UInt8]) {
        var data: UnsafePointer<UInt8>?
        while case let count = nghttp2_session_mem_send(session, &data), count > 0 {
            output += UnsafeBufferPointer(start: data, count: count)
        }
    }

    /// Parses received bytes. A current call that ends with an error counts as malformed.
    func feed(_ bytes: ArraySlice<UInt8>) -> ResponseParser.Progress {
        let count = bytes.withUnsafeBufferPointer {
            nghttp2_session_mem_recv(session, $0.baseAddress, $0.count)
        }
        for call in exchange(&completed, with: []) {
            call.completion?(
                call.failure.map { .failure($0) } ?? .success(Protobuf.firstMessage(in: call.body[...]) ?? [])
            )
        }
        guard body.count <= Self.bodyLimit else { return .malformed("the response is too large") }
        guard exchange(&current.hasEnded, with: false) else {
            let isOpen = count >= 0 && nghttp2_session_want_read(session) != 0
            return isOpen ? .incomplete : .malformed("not a gRPC server, or it has closed the connection")
        }
        return current.failure.map { .malformed($0.message) } ?? .complete(status: 200, closes: false)
    }

    private func readRequest(
        of id: Int32, into buffer: UnsafeMutableRawBufferPointer, flags: UnsafeMutablePointer<UInt32>?
    ) -> Int {
        guard let call = calls[id] else { return Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue) }
        let part = call.unsent.prefix(buffer.count)
        if part.isEmpty && call.staysOpen { return Int(NGHTTP2_ERR_DEFERRED.rawValue) }
        part.withUnsafeBytes { buffer.copyMemory(from: $0) }
        call.unsent = call.unsent.dropFirst(part.count)
        if call.unsent.isEmpty && !call.staysOpen { flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
        return part.count
    }

    private func receiveHeader(
        _ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>, of id: Int32
    ) {
        if name.elementsEqual("grpc-status".utf8) {
            calls[id]?.isOK = value.elementsEqual("0".utf8)
        } else if !value.isEmpty, name.elementsEqual("grpc-message".utf8) {
            calls[id]?.message = String(decoding: value, as: UTF8.self)
        }
    }

    private func end(_ id: Int32) {
        guard let call = calls.removeValue(forKey: id) else { return }
        call.hasEnded = true
        if call.completion != nil { completed.append(call) }
    }

    private static func from(_ owner: UnsafeMutableRawPointer?) -> GRPCSession {
        guard let owner else { preconditionFailure("the HTTP/2 session has no owner") }
        return Unmanaged<GRPCSession>.fromOpaque(owner).takeUnretainedValue()
    }

    private static func register(_ callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, frame, name, nameCount, value, valueCount, _, owner in
            GRPCSession.from(owner).receiveHeader(
                .init(start: name, count: nameCount), .init(start: value, count: valueCount),
                of: frame?.pointee.hd.stream_id ?? 0)
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, id, data, count, owner in
            GRPCSession.from(owner).calls[id]?.body += UnsafeBufferPointer(start: data, count: count)
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, id, _, owner in
            GRPCSession.from(owner).end(id)
            return 0
        }
    }
}
