import CNghttp2
public import Primitives
import Reservations

/// The server side of a gRPC connection, without the socket. nghttp2 does the HTTP/2 framing, header
/// compression and flow control. Proxies also send plain HTTP requests on such a connection.
///
/// The owner passes in received bytes, handles the events, writes the output, and must call ``close()``.
public final class GRPCConnection {
    /// What the client did.
    public enum Event {
        /// A call has begun.
        case opened(GRPCStream)
        /// A request message is complete.
        case message(GRPCStream, [UInt8])
        /// The client has sent its last message.
        case halfClosed(GRPCStream)
        /// A request that is not a gRPC call is complete.
        case request(GRPCStream, PlainRequest)
        /// A call has ended before the application finished it. The value is the stream's context.
        case cancelled(AnyObject)
    }

    private static let maxConcurrentStreams: UInt32 = 4_096
    private static let streamWindow: UInt32 = 1 << 20, connectionWindow: Int32 = 4 << 20
    /// While calls are limited, the input is parsed in such parts. The rejected streams of one part are freed
    /// before the next, so that their memory is reused while it is in the CPU's cache.
    private static let limitedInputBytes: Int = 1 << 10
    private static let maxEarlyOutputBytes: Int = 64 << 10
    /// More queued frames than this mean that the client sends without reading.
    private static let maxQueuedFrames = 20_000
    private static let stallTimeout = Instant.TimeAmount.seconds(30)
    /// A message is preceded by a compression flag and its length.
    static let prefixBytes = 5
    /// Requests such as `GET /metrics` pass no admission, so only this limits their unread responses.
    private static let maxProbes: Int = 64

    /// Called when there may be new output or events.
    public var onActivity: () -> Void = {}
    private var session: OpaquePointer?
    private let budget: GRPCBudget
    private var streams: [Int32: GRPCStream] = [:]
    /// The stream that was used last. The frames of a call mostly follow each other.
    private var recent: GRPCStream?
    /// The stream whose request headers are arriving.
    private var openingID: Int32?
    private var headers: RequestHeaders
    private var lastAcceptedID: Int32 = 0
    /// The frames that were taken from the session between parts of the input.
    private var earlyOutput: [UInt8] = []
    /// The open streams whose method is not POST.
    private var probes: Set<Int32> = []
    private var events: [Event] = []
    private var input: InputMemory
    private var outputMemory: Reservation = Reservation()
    private var unsentBytes: Int = 0 {
        didSet { outputMemory.hold(unsentBytes, in: budget.buffers.responses) }
    }
    private var isBroken = false
    private let callerHeaders: Int
    private var limits: [CallLimit] = []
    private var lastInput: Instant = .zero

    /// Creates a connection that keeps the request headers with these lowercase names. The first
    /// `callerHeaders` of them identify the caller. Connections with the same `owner` have one share of the
    /// memory.
    public init(budget: GRPCBudget, keptHeaders: [StaticString], callerHeaders: Int, owner: Int = 0) {
        input = InputMemory(budget: budget, owner: owner)
        self.callerHeaders = callerHeaders
        self.budget = budget
        headers = RequestHeaders(keeping: keptHeaders)
        session = SessionCallbacks.makeSession(for: self)
        isBroken = session == nil
        guard let session else { return }
        let settings = [
            (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, Self.maxConcurrentStreams),
            (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, Self.streamWindow),
        ].map { nghttp2_settings_entry(settings_id: Int32($0.rawValue), value: $1) }
        nghttp2_submit_settings(session, 0, settings, settings.count)
        nghttp2_session_set_local_window_size(session, 0, 0, Self.connectionWindow)
    }

    deinit { nghttp2_session_del(session) }

    // MARK: Driving the connection

    /// Handles bytes from the socket.
    public func receive(_ bytes: [UInt8], at now: Instant) {
        guard !isBroken else { return }
        if !limits.isEmpty { limits.removeAll { $0.hasEnded(at: now, lastInput: lastInput) } }
        lastInput = now
        // A unary call has three events.
        events.reserveCapacity(3)
        var rest: ArraySlice<UInt8> = bytes[...]
        while !rest.isEmpty, !isBroken {
            let count: Int = limits.isEmpty ? rest.count : min(rest.count, Self.limitedInputBytes)
            isBroken =
                rest.withUnsafeBufferPointer { nghttp2_session_mem_recv(session, $0.baseAddress, count) } < 0
                || nghttp2_session_get_outbound_queue_size(session) > Self.maxQueuedFrames
            rest = rest.dropFirst(count)
            if !rest.isEmpty { _ = takeFrames(into: &earlyOutput, limit: Self.maxEarlyOutputBytes) }
        }
        onActivity()
    }

    /// Removes and returns the events so far.
    public func takeEvents() -> [Event] {
        defer { events = [] }
        return events
    }

    /// Appends frames to `output` until it has about `limit` bytes. Returns whether more may be ready.
    public func takeOutput(into output: inout [UInt8], limit: Int) -> Bool {
        if !earlyOutput.isEmpty, output.count < limit { output += exchange(&earlyOutput, with: []) }
        return takeFrames(into: &output, limit: limit)
    }

    private func takeFrames(into output: inout [UInt8], limit: Int) -> Bool {
        while !isBroken {
            guard output.count < limit else { return true }
            var data: UnsafePointer<UInt8>?
            let count = nghttp2_session_mem_send(session, &data)
            isBroken = count < 0
            guard count > 0 else { break }
            output.append(contentsOf: UnsafeBufferPointer(start: data, count: count))
        }
        return false
    }

    /// Whether the socket should be closed after the output.
    public var hasEnded: Bool {
        if isBroken { return true }
        return earlyOutput.isEmpty && nghttp2_session_want_read(session) == 0
            && nghttp2_session_want_write(session) == 0
    }

    /// Asks the client to start no more calls here. The open calls continue.
    public func beginShutdown() {
        guard !isBroken else { return }
        let last = nghttp2_session_get_last_proc_stream_id(session)
        nghttp2_submit_goaway(session, 0, last, NGHTTP2_NO_ERROR.rawValue, nil, 0)
        onActivity()
    }

    /// Resets the streams whose request or last response has not advanced for 30 s, or whose request is too
    /// slow while others need its memory. Call it every second.
    public func resetStalledStreams(at now: Instant) {
        for stream in streams.values {
            let isIncomplete: Bool = !stream.partial.isEmpty && stream.withheldBytes == nil
            guard stream.expectsMessage || isIncomplete || stream.status != nil else { continue }
            let yields: Bool = isIncomplete && input.mustYield(stream, at: now)
            reset(stream, with: NGHTTP2_CANCEL, ifStalledFor: yields ? .zero : Self.stallTimeout, at: now)
        }
    }

    /// Resets the streams whose clients do not read, with an error after which etcd's clients resume.
    public func resetReaders(stalledFor timeout: Instant.TimeAmount, at now: Instant) {
        for stream in streams.values where stream.unsentBytes > 0 {
            reset(stream, with: NGHTTP2_INTERNAL_ERROR, ifStalledFor: timeout, at: now)
        }
    }

    private func reset(
        _ stream: GRPCStream, with error: nghttp2_error_code, ifStalledFor timeout: Instant.TimeAmount,
        at now: Instant
    ) {
        let since: Instant = stream.stalledSince ?? now
        stream.stalledSince = since
        guard now - since >= timeout else { return }
        nghttp2_submit_rst_stream(session, 0, stream.id, error.rawValue)
        closeStream(stream.id)
        onActivity()
    }

    /// Cancels all calls, because the socket has closed.
    public func close() {
        isBroken = true
        onActivity = {}
        for id in Array(streams.keys) { closeStream(id) }
    }

    // MARK: Requests

    func beginStream(_ id: Int32) {
        openingID = id
        headers.begin()
    }

    private func findStream(_ id: Int32) -> GRPCStream? {
        guard id <= lastAcceptedID else { return nil }
        if recent?.id != id { recent = streams[id] }
        return recent
    }

    func receiveHeader(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>) {
        headers.append(name, value)
    }

    func endHeaders() {
        guard let id = openingID.take() else { return }
        headers.end()
        let limit: CallLimit? =
            headers.isGRPC ? limits.first { $0.covers(headers.path, headers.metadata) } : nil
        if let limit, !limit.hasRoom { return rejectExcess(id, over: limit) }
        guard budget.addStream(after: streams.count, hasUnreadOutput: outputMemory.bytes > 0) else {
            nghttp2_submit_rst_stream(session, 0, id, NGHTTP2_REFUSED_STREAM.rawValue)
            return
        }
        let stream: GRPCStream = GRPCStream(id: id, headers, connection: self)
        streams[id] = stream
        recent = stream
        lastAcceptedID = id
        guard stream.isGRPC else { return beginPlain(stream) }
        limit?.add(stream)
        events.append(.opened(stream))
    }

    func receiveData(_ data: UnsafeBufferPointer<UInt8>, on id: Int32) {
        nghttp2_session_consume_connection(session, data.count)
        guard let stream = findStream(id) else { return }
        guard stream.status == nil else {
            if !stream.isGRPC { nghttp2_session_consume_stream(session, id, data.count) }
            return
        }
        if let withheld = stream.withheldBytes {
            stream.withheldBytes = withheld + data.count
        } else {
            nghttp2_session_consume_stream(session, id, data.count)
        }
        stream.stalledSince = nil
        stream.pace?.record(bytes: data.count, at: lastInput)
        guard stream.isGRPC else { return receivePlain(data, on: stream) }
        let before = stream.partial.count
        let failure: GRPCStatus?
        if before == 0 {
            let result = split(data, on: stream)
            (stream.partial, failure) = (Array(data[result.used...]), result.failure)
        } else {
            stream.partial.append(contentsOf: data)
            let result = stream.partial.withUnsafeBufferPointer { split($0, on: stream) }
            if result.used > 0 { stream.partial = Array(stream.partial[result.used...]) }
            failure = result.failure
        }
        if let failure { return reject(stream, failure) }
        if !input.update(stream) { reject(stream, Self.noMemory) }
    }

    private static let noMemory: GRPCStatus = GRPCStatus(
        code: 8, message: "too many large requests at a time")

    func setReceiving(_ isReceiving: Bool, on stream: GRPCStream) {
        guard isReceiving, let withheld = stream.withheldBytes.take() else { return stream.withheldBytes = 0 }
        input.update(stream)
        nghttp2_session_consume_stream(session, stream.id, withheld)
        stream.stalledSince = nil
        onActivity()
    }

    /// Reports the complete messages in `data`, and returns their total size.
    private func split(_ data: UnsafeBufferPointer<UInt8>, on stream: GRPCStream) -> (
        used: Int, failure: GRPCStatus?
    ) {
        var offset = 0
        while data.count - offset >= Self.prefixBytes {
            guard data[offset] == 0 else {
                return (offset, GRPCStatus(code: 12, message: "grpc: compression is not supported"))
            }
            let start = offset + Self.prefixBytes
            let length = data[(offset + 1)..<start].reduce(0) { $0 << 8 | Int($1) }
            guard length <= budget.maxMessageBytes else {
                let text =
                    "grpc: received message larger than max (\(length) vs. \(budget.maxMessageBytes))"
                return (offset, GRPCStatus(code: 8, message: text))
            }
            guard input.reserveMessage(of: length, on: stream) else { return (offset, Self.noMemory) }
            guard data.count - start >= length else { break }
            events.append(
                .message(stream, Array(UnsafeBufferPointer(rebasing: data[start..<start + length]))))
            offset = start + length
        }
        return (offset, nil)
    }

    func endRequest(on id: Int32) {
        guard let stream = findStream(id), stream.status == nil else { return }
        guard stream.isGRPC else { return endPlain(stream) }
        guard stream.partial.isEmpty else {
            return reject(stream, GRPCStatus(code: 13, message: "grpc: the request ends inside a message"))
        }
        events.append(.halfClosed(stream))
    }

    private func reject(_ stream: GRPCStream, _ status: GRPCStatus) {
        cancel(stream)
        finish(stream, status)
    }

    private func cancel(_ stream: GRPCStream) {
        if let context = stream.context.take(), stream.status == nil { events.append(.cancelled(context)) }
    }

    func closeStream(_ id: Int32) {
        guard id <= lastAcceptedID, let stream = streams.removeValue(forKey: id) else { return }
        recent = nil
        cancel(stream)
        budget.removeStream()
        stream.limit?.remove(stream)
        if !stream.isPost { probes.remove(id) }
        unsentBytes -= stream.unsentBytes
        stream.partial = []
        stream.withheldBytes = nil
        input.finishMessage(of: stream)
        stream.output = OutputQueue()
        stream.connection = nil
    }

    // MARK: Overload

    private func limitCalls(like stream: GRPCStream) {
        if let limit = limits.first(where: { $0.covers(stream.path, stream.metadata) }) {
            return limit.extend(at: lastInput)
        }
        guard limits.count < CallLimit.maxPerConnection else { return }
        let limit: CallLimit = CallLimit(like: stream, callerHeaders: callerHeaders)
        limit.extend(at: lastInput)
        for other in streams.values where limit.covers(other.path, other.metadata) { limit.add(other) }
        limits.append(limit)
    }

    private func rejectExcess(_ id: Int32, over limit: CallLimit) {
        limit.rejectedCount += 1
        nghttp2_submit_response(session, id, Self.excessHeaders, Self.excessHeaders.count, nil)
    }

    // MARK: Plain requests

    private func beginPlain(_ stream: GRPCStream) {
        guard !headers.block.isTooLarge else {
            return rejectPlain(stream, 431, "the request's header is too large")
        }
        if !stream.isPost {
            guard probes.count < Self.maxProbes else {
                return rejectPlain(stream, 503, "too many requests at a time on this connection")
            }
            probes.insert(stream.id)
        }
        stream.expectsMessage = true
        stream.fields = headers.block.fields
        let head: [UInt8] = headers.block.bytes
        head.withUnsafeBufferPointer { receivePlain($0, on: stream) }
    }

    private func receivePlain(_ data: UnsafeBufferPointer<UInt8>, on stream: GRPCStream) {
        stream.partial.append(contentsOf: data)
        if stream.partial.count - (stream.fields.last?.valueEnd ?? 0) > budget.maxBodyBytes {
            rejectPlain(stream, 413, "the body must be at most \(budget.maxBodyBytes) bytes")
        } else if !input.reserveMessage(of: stream.partial.count, on: stream) || !input.update(stream) {
            rejectPlain(stream, 503, "too many large requests at a time")
        }
    }

    private func endPlain(_ stream: GRPCStream) {
        events.append(.request(stream, PlainRequest(stream.partial, fields: stream.fields)))
        stream.partial = []
        input.update(stream)
        stream.fields = []
        stream.expectsMessage = false
    }

    private func rejectPlain(_ stream: GRPCStream, _ status: Int, _ reason: String) {
        sendHead(status: status, fields: [(Array("content-type".utf8), Array("text/plain".utf8))], on: stream)
        if stream.isPost { send(Array("\(reason)\n".utf8), on: stream) }
        finish(stream, GRPCStatus())
    }

    func sendHead(status: Int, fields: [(name: [UInt8], value: [UInt8])], on stream: GRPCStream) {
        var all: [(name: [UInt8], value: [UInt8])] = fields
        all.insert((Array(":status".utf8), Array(String(status).utf8)), at: 0)
        var bytes: [UInt8] = all.flatMap { $0.name + $0.value }
        var provider: nghttp2_data_provider = SessionCallbacks.dataProvider
        bytes.withUnsafeMutableBufferPointer { buffer in
            guard var start = buffer.baseAddress else { return }
            var pairs: [nghttp2_nv] = []
            for (name, value) in all {
                pairs.append(
                    nghttp2_nv(
                        name: start, value: start + name.count, namelen: name.count, valuelen: value.count,
                        flags: 0))
                start += name.count + value.count
            }
            nghttp2_submit_response(session, stream.id, pairs, pairs.count, &provider)
        }
        stream.hasSentHeaders = true
        onActivity()
    }

    // MARK: Responses

    /// Sharing these is safe, because they point only to literals.
    nonisolated(unsafe) private static let responseHeaders: [nghttp2_nv] = [
        nghttp2_nv(":status", "200"), nghttp2_nv("content-type", "application/grpc"),
    ]
    /// Safe for the same reason.
    nonisolated(unsafe) private static let successTrailers: [nghttp2_nv] = [nghttp2_nv("grpc-status", "0")]
    /// Safe for the same reason.
    nonisolated(unsafe) private static let excessHeaders: [nghttp2_nv] =
        responseHeaders + [
            nghttp2_nv("grpc-status", "14"),
            nghttp2_nv(
                "grpc-message", "the node is overloaded, and this client has too many calls in progress"),
        ]

    func send(_ message: [UInt8], on stream: GRPCStream) {
        let before: Int = stream.unsentBytes
        stream.output.append(message: message, isFramed: stream.isGRPC)
        unsentBytes += stream.unsentBytes - before
        input.finishMessage(of: stream)
        if !stream.hasSentHeaders {
            stream.hasSentHeaders = true
            var provider = SessionCallbacks.dataProvider
            nghttp2_submit_response(session, stream.id, Self.responseHeaders, 2, &provider)
        }
        resume(stream)
    }

    func finish(_ stream: GRPCStream, _ status: GRPCStatus) {
        if status.isExcess { limitCalls(like: stream) }
        (stream.status, stream.partial, stream.stalledSince) = (status, [], nil)
        input.finishMessage(of: stream)
        if !stream.hasSentHeaders {
            withTrailers(status) { trailers in
                let headers = Self.responseHeaders + trailers
                nghttp2_submit_response(session, stream.id, headers, headers.count, nil)
            }
        }
        resume(stream)
    }

    private func resume(_ stream: GRPCStream) {
        if stream.isDeferred { nghttp2_session_resume_data(session, stream.id) }
        stream.isDeferred = false
        onActivity()
    }

    /// Copies queued output into a DATA frame. Returns nil if there is none yet.
    func readOutput(of id: Int32, into buffer: UnsafeMutableRawBufferPointer) -> (count: Int, flags: UInt32)?
    {
        guard let stream = findStream(id) else { return nil }
        let count: Int = stream.output.read(into: buffer)
        guard count > 0 || stream.status != nil else {
            stream.isDeferred = true
            return nil
        }
        stream.stalledSince = nil
        unsentBytes -= count
        guard stream.unsentBytes == 0, let status = stream.status else { return (count, 0) }
        guard stream.isGRPC else { return (count, NGHTTP2_DATA_FLAG_EOF.rawValue) }
        withTrailers(status) { nghttp2_submit_trailer(session, id, $0, $0.count) }
        return (count, NGHTTP2_DATA_FLAG_EOF.rawValue | NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue)
    }

    private func withTrailers(_ status: GRPCStatus, _ body: ([nghttp2_nv]) -> Void) {
        guard status.code != 0 else { return body(Self.successTrailers) }
        Array("\(status.code)".utf8).withUnsafeBufferPointer { code in
            status.percentEncodedMessage.withUnsafeBufferPointer { message in
                body([nghttp2_nv("grpc-status", code), nghttp2_nv("grpc-message", message)])
            }
        }
    }
}
