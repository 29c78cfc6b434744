import CNghttp2

/// Connects an nghttp2 session to its ``GRPCConnection``, which is the session's user data.
enum SessionCallbacks {
    private static func connection(_ userData: UnsafeMutableRawPointer?) -> GRPCConnection {
        guard let userData else { preconditionFailure("the HTTP/2 session has no connection") }
        return Unmanaged<GRPCConnection>.fromOpaque(userData).takeUnretainedValue()
    }

    static func makeSession(for owner: GRPCConnection) -> OpaquePointer? {
        var (callbacks, options, session): (OpaquePointer?, OpaquePointer?, OpaquePointer?)
        defer {
            nghttp2_session_callbacks_del(callbacks)
            nghttp2_option_del(options)
        }
        guard nghttp2_session_callbacks_new(&callbacks) == 0, nghttp2_option_new(&options) == 0 else {
            return nil
        }
        register(callbacks)
        nghttp2_option_set_no_closed_streams(options, 1)
        nghttp2_option_set_no_auto_window_update(options, 1)
        // etcd's 3.4 client sends a whole URL as `:authority`, which nghttp2's HTTP checks would reject.
        nghttp2_option_set_no_http_messaging(options, 1)
        // Every cancelled call is a reset, so the default of 33 a second is too low.
        nghttp2_option_set_stream_reset_rate_limit(options, 20_000, 5_000)
        nghttp2_session_server_new2(&session, callbacks, Unmanaged.passUnretained(owner).toOpaque(), options)
        return session
    }

    private static func register(_ callbacks: OpaquePointer?) {
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks) { _, frame, userData in
            guard let frame, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST else { return 0 }
            SessionCallbacks.connection(userData).beginStream(frame.pointee.hd.stream_id)
            return 0
        }
        nghttp2_session_callbacks_set_on_header_callback(callbacks) {
            _, frame, name, nameCount, value, valueCount, _, userData in
            guard let frame, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST else { return 0 }
            SessionCallbacks.connection(userData).receiveHeader(
                UnsafeBufferPointer(start: name, count: nameCount),
                UnsafeBufferPointer(start: value, count: valueCount))
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) {
            _, _, id, data, count, userData in
            SessionCallbacks.connection(userData).receiveData(
                UnsafeBufferPointer(start: data, count: count), on: id)
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, userData in
            guard let frame, frame.pointee.hd.hasStreamContent else { return 0 }
            let (header, connection) = (frame.pointee.hd, SessionCallbacks.connection(userData))
            if header.isHeaders, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST { connection.endHeaders() }
            if header.endsStream { connection.endRequest(on: header.stream_id) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_send_callback(callbacks) { session, frame, _ in
            guard let header = frame?.pointee.hd, header.isHeaders, header.endsStream,
                nghttp2_session_get_stream_remote_close(session, header.stream_id) == 0
            else { return 0 }
            // The call is complete, so the client can stop sending (RFC 9113, section 8.1). A plain response,
            // which ends with data, gets no reset, because curl would discard it.
            nghttp2_submit_rst_stream(session, 0, header.stream_id, NGHTTP2_NO_ERROR.rawValue)
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, id, _, userData in
            SessionCallbacks.connection(userData).closeStream(id)
            return 0
        }
    }

    /// Supplies the DATA frames of a response.
    static var dataProvider: nghttp2_data_provider {
        nghttp2_data_provider(source: nghttp2_data_source()) { _, id, buffer, count, flags, _, userData in
            let buffer = UnsafeMutableRawBufferPointer(start: buffer, count: count)
            guard let result = SessionCallbacks.connection(userData).readOutput(of: id, into: buffer) else {
                return Int(NGHTTP2_ERR_DEFERRED.rawValue)
            }
            flags?.pointee |= result.flags
            return result.count
        }
    }
}

extension nghttp2_frame_hd {
    fileprivate var isHeaders: Bool { type == NGHTTP2_HEADERS.rawValue }
    fileprivate var hasStreamContent: Bool { isHeaders || type == NGHTTP2_DATA.rawValue }
    fileprivate var endsStream: Bool { UInt32(flags) & NGHTTP2_FLAG_END_STREAM.rawValue != 0 }
}

extension nghttp2_nv {
    init(_ name: StaticString, _ value: StaticString) {
        self.init(name, UnsafeBufferPointer(start: value.utf8Start, count: value.utf8CodeUnitCount))
        flags |= UInt8(NGHTTP2_NV_FLAG_NO_COPY_VALUE.rawValue)
    }

    /// nghttp2 copies the value when the header is submitted.
    init(_ name: StaticString, _ value: UnsafeBufferPointer<UInt8>) {
        self.init(
            name: UnsafeMutablePointer(mutating: name.utf8Start),
            value: UnsafeMutablePointer(mutating: value.baseAddress), namelen: name.utf8CodeUnitCount,
            valuelen: value.count, flags: UInt8(NGHTTP2_NV_FLAG_NO_COPY_NAME.rawValue))
    }
}
