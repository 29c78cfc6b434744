public import Primitives

/// The server side of an HTTP/1.1 connection, without the socket.
///
/// The driver passes in received bytes and polls for the next request. Responses are serialized into
/// ``output``. A pipelined request is parsed only after the previous response. The requests and the output do
/// not depend on how the input is segmented.
///
/// The driver's loop: read while ``wantsRead``; call ``received(_:at:)`` or ``receivedEnd(at:)``; poll
/// ``nextRequest()``; write ``output`` and call ``wrote(_:at:)``; when ``wantsShutdown``, shut down the
/// sending side and call ``didShutdown(at:)``; when ``shouldClose``, close; at ``deadline``, call
/// ``expire(at:)``. Any of these calls may make a request available.
public struct Connection: Sendable {
    /// Checks a request after its head is parsed and before its body is read. Returning a response rejects
    /// the request: the response is sent immediately, without `100 (Continue)`, and the connection is closed.
    public typealias Admission = @Sendable (Request) -> Response?

    /// The state of the current request.
    enum Phase: Sendable, Equatable {
        /// Reading the request head. Next: length, chunks, ready (no body), responding (rejected) or ended.
        case head
        /// Reading a body with a `Content-Length`. Next: ready (body complete) or ended.
        case length(left: Int)
        /// Reading a chunked body. Next: ready (body complete) or ended.
        case chunks
        /// The request is complete. Next: responding, once it is passed to the handler.
        case ready
        /// Waiting for the handler's response. Next: head (response complete), streaming or ended.
        case responding
        /// Sending a streamed response. Next: head (stream complete) or ended.
        case streaming
        /// After the HTTP/2 preface or an upgrade, bytes pass through unparsed. Next: ended.
        case tunnel
        /// No more requests are accepted. The connection flushes its output, briefly discards further input,
        /// and closes.
        case ended
    }

    let limits: Limits
    private var admission: Admission?
    var phase = Phase.head
    private let addressOnly = AddressOnlyMarker()

    // Input buffer. Unread bytes start at `cursor`.
    private var input: [UInt8] = []
    private var cursor = 0
    private var parser = HeadParser()
    private var chunks = ChunkDecoder()
    private var pending: Request?
    private var body: [UInt8] = []
    private var bodyLimit = 0
    /// The memory that the next request will take, as far as it is known; 0 once it has been passed on.
    public private(set) var requestBytes: Int = 0
    private var discardsInput: Bool = false

    // The properties of the current request that affect its response.
    var method = Method.get
    var minorVersion: UInt8 = 1
    var keepsAlive = true
    var stream = StreamFraming.none
    /// Whether the streamed response is finite. A finite stream continues after the client closes its sending
    /// side.
    var isFinite = false

    // Output. Unwritten bytes start at `written`.
    var outgoing: [UInt8] = []
    private var written = 0
    private var outputProgress: Instant
    /// The written bytes that the socket still holds, if the driver reports them.
    private var sendQueue: Int = 0

    // Timeouts and shutdown.
    private var headDeadline: Instant
    private var headBegan = false
    private var isFirst = true
    private var bodyBegan = Instant.zero
    private var bodyProgress = Instant.zero
    private var bodyReceived = 0
    private var lingerDeadline = Instant.never
    private var lingered = 0
    private var hasShutDown = false
    private var isDraining = false
    private var isAbandoned = false

    /// Whether the client has closed its sending side.
    public private(set) var peerHasEnded = false

    /// Creates a newly accepted connection. `admission` checks every request that declares a body.
    public init(limits: Limits = Limits(), at context: TickContext, admission: Admission? = nil) {
        self.limits = limits
        self.admission = admission
        outputProgress = context.now
        headDeadline = context.now + limits.headTimeout
    }

    /// Replaces the admission check for requests that declare a body.
    public mutating func admit(by admission: Admission?) { self.admission = admission }
}

// MARK: - Input

extension Connection {
    /// Handles bytes read from the socket.
    public mutating func received(_ bytes: UnsafeRawBufferPointer, at context: TickContext) {
        guard accepts(bytes.count) else { return }
        unsafe input.append(contentsOf: bytes)
        advance(at: context, fresh: true)
    }

    /// Handles bytes read from the socket.
    public mutating func received(_ bytes: [UInt8], at context: TickContext) {
        guard accepts(bytes.count) else { return }
        input.append(contentsOf: bytes)
        advance(at: context, fresh: true)
    }

    /// Handles a half-close by the client. Complete requests still get responses, but an open-ended stream
    /// ends.
    public mutating func receivedEnd(at context: TickContext) {
        guard !peerHasEnded else { return }
        peerHasEnded = true
        if phase != .streaming { advance(at: context, fresh: false) } else if !isFinite { abandon() }
    }

    /// Whether the caller should read from the socket. False while too much input or output is buffered, and
    /// after the end of input.
    public var wantsRead: Bool {
        if isAbandoned || peerHasEnded { return false }
        switch phase {
        case .ended: return hasShutDown
        case .length, .chunks: return true
        case .tunnel: return outputCount <= limits.outputBuffer
        case .head where outputCount <= limits.outputBuffer: return true
        case .head, .ready, .responding, .streaming: return input.count - cursor < limits.inputBuffer
        }
    }

    /// Returns whether new input should be buffered. After the connection has ended, input is counted and
    /// discarded.
    private mutating func accepts(_ count: Int) -> Bool {
        guard phase != .ended, !isAbandoned, !discardsInput else {
            lingered += count
            return false
        }
        if cursor > 0, cursor * 2 >= input.count {
            input.removeSubrange(..<cursor)
            cursor = 0
        }
        bodyReceived += count
        return true
    }

    /// Parses as much input as possible. `fresh` is whether new bytes have arrived.
    private mutating func advance(at context: TickContext, fresh: Bool) {
        if fresh { bodyProgress = context.now }
        do throws(ProtocolError) {
            while try step(at: context) {}
        } catch {
            reject(error.response, at: context)
        }
        if cursor == input.count, cursor > 0 {
            input.removeAll(keepingCapacity: input.capacity <= 4096)
            cursor = 0
        }
        if peerHasEnded, phase != .ready, !isResponding, outputCount <= limits.outputBuffer { end() }
    }

    /// Parses one part of a request. Returns false if more input or a response is needed first.
    private mutating func step(at context: TickContext) throws(ProtocolError) -> Bool {
        switch phase {
        case .head:
            guard cursor < input.count, outputCount <= limits.outputBuffer else { return false }
            if limits.tunnelsHTTP2, isFirst, mayBeHTTP2() { return false }
            if !headBegan {
                headBegan = true
                if !isFirst { headDeadline = context.now + limits.headTimeout }
            }
            guard try parser.advance(input, from: cursor, limits) else { return false }
            try beginBody(at: context)
        case .length(let left):
            guard cursor < input.count else { return false }
            let count = min(left, input.count - cursor)
            // Doubling would copy a large body more often, and exceed its length.
            let needed: Int = body.count + count
            if needed > body.capacity { body.reserveCapacity(min(body.count + left, 4 * needed)) }
            body.append(contentsOf: input[cursor..<cursor + count])
            cursor += count
            phase = .length(left: left - count)
            if left == count { completeBody() }
        case .chunks:
            let isComplete = try chunks.advance(input, from: &cursor, into: &body, limit: bodyLimit, limits)
            // In steps, so that the driver does not reserve memory for each read.
            if body.count > requestBytes { requestBytes = body.count + min(body.count, 64 * 1024) }
            guard isComplete else { return false }
            completeBody()
        case .ready, .responding, .streaming, .tunnel, .ended: return false
        }
        return true
    }

    private mutating func beginBody(at context: TickContext) throws(ProtocolError) {
        let request = parser.makeRequest(from: input, at: cursor)
        cursor += parser.end
        method = request.method
        minorVersion = request.minorVersion
        keepsAlive = request.keepsAlive
        requestBytes = parser.end
        guard parser.framing != .none else {
            pending = request
            phase = .ready
            return
        }
        bodyLimit = limits.bodyLimit(of: request.path)
        if case .length(let length) = parser.framing, length > bodyLimit {
            throw ProtocolError(.contentTooLarge, "the request body is too long")
        }
        if let rejection = admission?(request) {
            reject(rejection, at: context)
            return
        }
        if parser.expectsContinue {
            willOutput(at: context)
            outgoing += Self.continueResponse
        }
        pending = request
        bodyBegan = context.now
        bodyProgress = context.now
        bodyReceived = input.count - cursor
        if case .length(let length) = parser.framing {
            // Cap the reservation, so that a client can't allocate much memory just by declaring a length.
            body.reserveCapacity(min(length, 64 * 1024))
            requestBytes = max(requestBytes, length)
            phase = .length(left: length)
        } else {
            chunks = ChunkDecoder()
            phase = .chunks
        }
    }

    private static let continueResponse: [UInt8] = Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)

    /// The next request, with its body only if that is complete.
    public var pendingRequest: Request? { pending }

    /// The number of body bytes received so far.
    public var partialBodyBytes: Int { body.count }

    /// The memory of the input that is not parsed yet.
    public var inputBytes: Int { input.isEmpty ? 0 : input.capacity }

    /// Rejects the next request, and ends the connection. A response in progress is completed instead, and
    /// the requests behind it are dropped.
    public mutating func refuseInput(_ response: Response, at context: TickContext) {
        guard phase != .ended, phase != .tunnel else { return }
        guard !isResponding else {
            (input, cursor, discardsInput) = ([], 0, true)
            return keepsAlive = false
        }
        // The client must not be asked for a body that has no memory.
        if bodyBegan == context.now, output.elementsEqual(Self.continueResponse) {
            outgoing.removeLast(outputCount)
        }
        reject(response, at: context)
    }

    private mutating func completeBody() {
        pending?.body = body
        body = []
        phase = .ready
    }

    /// Responds without involving the handler, and ends the connection.
    private mutating func reject(_ response: Response, at context: TickContext) {
        var response = response
        response.closes = true
        if !parser.hasRequestLine { (method, minorVersion) = (.get, 1) } else { method = parser.method }
        phase = .responding
        respond(response, at: context)
    }
}

// MARK: - Requests

extension Connection {
    /// Removes and returns the next request, if it is complete and the previous response has been sent.
    public mutating func nextRequest() -> Request? {
        guard phase == .ready, !isAbandoned else { return nil }
        phase = .responding
        requestBytes = 0
        return pending.take()
    }

    /// Starts a graceful shutdown: at most one more response is sent, with `Connection: close`, for the
    /// current request or one in transit. An idle connection ends after ``Limits/drainIdle`` of inactivity.
    public mutating func drain(at context: TickContext) {
        guard !isDraining else { return }
        isDraining = true
        guard phase == .head, !headBegan else { return }
        let longest = isFirst ? limits.headTimeout : limits.keepAliveIdle
        let idle = longest - (headDeadline - context.now)
        headDeadline = context.now + (limits.drainIdle - idle)
        if headDeadline <= context.now { end() }
    }

    var willClose: Bool { !keepsAlive || isDraining }

    /// Completes the response, then ends the connection or starts on the next request.
    mutating func completeResponse(closes: Bool, at context: TickContext) {
        if closes {
            end()
            return
        }
        phase = .head
        parser = HeadParser()
        headBegan = false
        isFirst = false
        headDeadline = context.now + limits.keepAliveIdle
        advance(at: context, fresh: false)
    }

    private mutating func end() {
        phase = .ended
        input = []
        cursor = 0
        pending = nil
        body = []
        requestBytes = 0
    }

    /// Abandons the connection: nothing more is read or written, and ``shouldClose`` becomes true.
    public mutating func abandon() {
        end()
        isAbandoned = true
        outgoing = []
        written = 0
    }
}

// MARK: - Other protocols

extension Connection {
    /// The first bytes of an HTTP/2 connection (RFC 9113, section 3.4).
    private static let http2Preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)

    /// Returns whether the input is the HTTP/2 preface, or may still become it.
    private mutating func mayBeHTTP2() -> Bool {
        let start = input[cursor...].prefix(Self.http2Preface.count)
        guard Self.http2Preface.starts(with: start) else { return false }
        if start.count == Self.http2Preface.count { phase = .tunnel }
        return true
    }

    /// Responds with `101 Switching Protocols`. Returns false if the client has not waited for the response.
    public mutating func upgrade(to name: String, at context: TickContext) -> Bool {
        guard phase == .responding, input.isEmpty, !peerHasEnded else { return false }
        phase = .tunnel
        let head: String =
            "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: \(name)\r\n\r\n"
        writeTunnel(Array(head.utf8), isLast: false, at: context)
        return true
    }

    /// Removes and returns the bytes of the other protocol. Those of HTTP/2 begin with the preface.
    public mutating func takeTunnelInput() -> [UInt8] {
        defer { input = [] }
        return input
    }

    /// Queues bytes of the other protocol. With `isLast`, the connection then closes gracefully.
    public mutating func writeTunnel(_ bytes: [UInt8], isLast: Bool, at context: TickContext) {
        guard phase == .tunnel else { return }
        willOutput(at: context)
        outgoing.append(contentsOf: bytes)
        if isLast { end() }
    }
}

// MARK: - Output

extension Connection {
    /// The bytes queued for writing.
    public var output: ArraySlice<UInt8> { outgoing[written...] }

    /// The number of bytes queued for writing.
    public var outputCount: Int { outgoing.count - written }

    /// The memory allocated for the output buffer, in bytes, or 0 if the buffer is empty. The buffer shrinks
    /// only when it is empty.
    public var bufferedOutput: Int { outgoing.isEmpty ? 0 : outgoing.capacity }

    /// The time of the last progress in writing queued output to the client; nil if nothing is queued.
    public var stalledSince: Instant? { outputCount > 0 || sendQueue > 0 ? outputProgress : nil }

    /// Records how many written bytes the socket still holds. The connection does not close before they are
    /// gone, so that the driver can account for them.
    public mutating func recordSendQueue(_ count: Int, at context: TickContext) {
        if count < sendQueue { outputProgress = context.now }
        sendQueue = count
    }

    private var awaitsOutput: Bool { outputCount > 0 || phase == .ended && sendQueue > 0 && !isDraining }

    /// Calls `body` with the bytes queued for writing.
    public func withOutput<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        unsafe outgoing.withUnsafeBytes { bytes in
            unsafe body(UnsafeRawBufferPointer(rebasing: bytes[written...]))
        }
    }

    /// Records that the driver has written `count` bytes of ``output``.
    public mutating func wrote(_ count: Int, at context: TickContext) {
        precondition(count >= 0 && count <= outputCount, "more bytes were written than were queued")
        guard count > 0 else { return }
        outputProgress = context.now
        written += count
        if written == outgoing.count {
            outgoing.removeAll(keepingCapacity: outgoing.capacity <= 8192)
            written = 0
        } else if written >= max(limits.outputBuffer, outgoing.count / 2) {
            // Drop the written prefix only when it is at least half the buffer, so that copying is amortized
            // to one move per byte.
            outgoing.removeSubrange(..<written)
            written = 0
        }
        guard phase == .head else { return }
        // Restart the idle timeout, because a client that is still reading the last response is not idle.
        if !headBegan, !isFirst, !isDraining { headDeadline = context.now + limits.keepAliveIdle }
        if cursor < input.count || peerHasEnded { advance(at: context, fresh: false) }
    }

    /// Starts the write timeout, unless it is already running. Called before output is added.
    mutating func willOutput(at context: TickContext) {
        if outputCount == 0 { outputProgress = context.now }
    }
}

// MARK: - Timeouts and shutdown

extension Connection {
    /// Whether the driver should shut down the sending side now. All output is written, but input in transit
    /// must still be read, so that a TCP reset does not discard the response (RFC 9112, section 9.6).
    public var wantsShutdown: Bool {
        phase == .ended && !awaitsOutput && !peerHasEnded && !hasShutDown && !isAbandoned
    }

    /// Records that the caller has shut down the socket's sending side.
    public mutating func didShutdown(at context: TickContext) {
        hasShutDown = true
        lingered = 0
        lingerDeadline = context.now + limits.lingerTimeout
    }

    /// Whether the driver should close the socket now.
    public var shouldClose: Bool {
        if isAbandoned { return true }
        // The half-close has arrived before the stream began.
        if peerHasEnded, isStreamingEndlessly { return true }
        guard phase == .ended, !awaitsOutput else { return false }
        return peerHasEnded || hasShutDown && lingered >= limits.lingerBytes
    }

    /// When ``expire(at:)`` is due; ``Instant/never`` while the connection only waits for the handler.
    public var deadline: Instant {
        if isAbandoned { return .never }
        let write = awaitsOutput ? outputProgress + limits.writeTimeout : .never
        switch phase {
        case .head where outputCount <= limits.outputBuffer: return min(write, headDeadline)
        case .length, .chunks: return min(write, bodyDeadline)
        case .ended: return min(write, lingerDeadline)
        case .head, .ready, .responding, .streaming, .tunnel: return write
        }
    }

    private var bodyDeadline: Instant {
        let idle = bodyProgress + limits.bodyIdle
        guard limits.bodyRate > 0 else { return idle }
        let (milliseconds, overflow) = bodyReceived.multipliedReportingOverflow(by: 1000)
        let allowed = Instant.TimeAmount.milliseconds(overflow ? .max : milliseconds / limits.bodyRate)
        return min(idle, bodyBegan + limits.bodyIdle + allowed)
    }

    /// Handles a timeout. Call it at or after ``deadline``.
    public mutating func expire(at context: TickContext) {
        guard context.now >= deadline, deadline != .never else { return }
        if awaitsOutput, context.now >= outputProgress + limits.writeTimeout {
            abandon()
            return
        }
        switch phase {
        case .head where headBegan, .length, .chunks:
            reject(ProtocolError(.requestTimeout, "the request did not arrive in time").response, at: context)
        // During shutdown, close gracefully: the client may not have read the last response yet, and another
        // request may be in transit.
        case .head where isDraining: end()
        case .head, .ended: abandon()
        case .ready, .responding, .streaming, .tunnel: break
        }
    }
}
