// Response serialization: status line, header fields and body framing (RFC 9112, section 6).

import Primitives

extension Connection {
    /// How the body of a streamed response is delimited.
    enum StreamFraming: Sendable, Equatable {
        /// There is no body (HEAD, 204, 304), so written data is dropped.
        case none
        case length(left: Int)
        case chunked
        /// HTTP/1.0: the body ends when the connection closes.
        case untilClose
    }

    /// Whether a request was handed to the handler and its response is not yet complete.
    public var isResponding: Bool { phase == .responding || phase == .streaming }

    /// Whether the current response is a stream.
    public var isStreaming: Bool { phase == .streaming }

    /// Whether the current response is a stream that a half-close by the client ends.
    public var isStreamingEndlessly: Bool { phase == .streaming && !isFinite }

    /// Whether the connection carries another protocol, which the caller parses.
    public var isTunnel: Bool { phase == .tunnel }

    /// Whether the head of a request has arrived, and its body has not.
    public var isReceivingBody: Bool { if case .length = phase { true } else { phase == .chunks } }

    /// Sends the response to the current request. Does nothing if the connection has ended. Traps if no
    /// request is awaiting a response.
    public mutating func respond(_ response: Response, at context: TickContext) {
        guard phase != .ended else { return }
        precondition(phase == .responding, "no request is awaiting a response")
        willOutput(at: context)
        // Close the connection after a 421 (Misdirected Request), so that the client reconnects and can reach
        // the right server.
        var isMisdirected = response.status == 421
        if isPlanted(.keepsMisdirected) { isMisdirected = false }
        let closes = response.closes || isMisdirected || willClose
        let hasBody: Bool = response.status != 204 && response.status != 304
        appendHead(response, hasBody ? .length(left: response.body.count) : .none, closes: closes, context)
        if method != .head, hasBody { outgoing.append(contentsOf: response.body) }
        completeResponse(closes: closes, at: context)
    }

    /// Starts a streamed response whose body begins with `head.body`. The body is delimited by
    /// `Content-Length` if `length` is given, and otherwise by chunked coding or, in HTTP/1.0, by closing.
    /// Does nothing if the connection has ended. Traps if no request is awaiting a response.
    ///
    /// A half-close by the client ends the stream, unless `length` is given or `isFinite` is true.
    public mutating func beginStream(
        _ head: Response, length: Int? = nil, isFinite: Bool = false, at context: TickContext
    ) {
        guard phase != .ended else { return }
        precondition(phase == .responding, "no request is awaiting a response")
        willOutput(at: context)
        phase = .streaming
        self.isFinite = isFinite || length != nil
        let mayHaveBody: Bool = head.status != 204 && head.status != 304
        let hasBody: Bool = method != .head && mayHaveBody
        if let length {
            stream = .length(left: length)
        } else if minorVersion == 1 {
            stream = mayHaveBody ? .chunked : .none
        } else {
            stream = .untilClose
            if hasBody { keepsAlive = false }
        }
        if head.closes { keepsAlive = false }
        appendHead(head, stream, closes: willClose, context)
        if !hasBody { stream = .none }
        appendBody(head.body)
    }

    /// Appends data to the stream. Returns false without writing if the client reads too slowly (more than
    /// ``Limits/outputBuffer`` would be queued) or the connection was abandoned (``shouldClose``).
    ///
    /// A caller that limits the output itself can pass `ignoresLimit`.
    public mutating func writeStream(_ bytes: [UInt8], ignoresLimit: Bool = false, at context: TickContext)
        -> Bool
    {
        guard phase == .streaming else { return false }
        guard ignoresLimit || limits.allowsOutput(bytes.count, after: outputCount) else { return false }
        willOutput(at: context)
        appendBody(bytes)
        return true
    }

    /// Writes the final bytes `last`, even if the buffer is full, and ends the stream. If the stream is
    /// shorter than its declared length, the connection closes so that the client detects the truncation.
    public mutating func endStream(_ last: [UInt8] = [], at context: TickContext) {
        guard phase == .streaming else { return }
        willOutput(at: context)
        appendBody(last)
        var isTruncated = false
        switch stream {
        case .chunked: append("0\r\n\r\n", to: &outgoing)
        case .length(let left): isTruncated = left > 0
        case .none, .untilClose: break
        }
        completeResponse(closes: willClose || isTruncated, at: context)
    }

    private mutating func appendBody(_ bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        switch stream {
        case .none: break
        case .length(let left):
            precondition(bytes.count <= left, "the stream is longer than its declared length")
            stream = .length(left: left - bytes.count)
            outgoing.append(contentsOf: bytes)
        case .chunked:
            // Otherwise the line end after a large chunk could double the buffer.
            if bytes.count > outgoing.capacity {
                outgoing.reserveCapacity(outgoing.count + bytes.count + Self.maxFramingBytes)
            }
            appendHexadecimal(bytes.count, to: &outgoing)
            appendLineEnd(to: &outgoing)
            outgoing.append(contentsOf: bytes)
            appendLineEnd(to: &outgoing)
        case .untilClose: outgoing.append(contentsOf: bytes)
        }
    }

    /// An upper bound on the bytes of a status line and the framing fields.
    private static var maxFramingBytes: Int { 128 }

    private mutating func appendHead(
        _ response: Response, _ framing: StreamFraming, closes: Bool, _ context: TickContext
    ) {
        invariant((200...599).contains(response.status))
        if outgoing.isEmpty { outgoing.reserveCapacity(512) }
        let line: StaticString = statusLine(response.status)
        let (standard, fields, isHTTP10) = (context.standardFields, response.lines, minorVersion == 0)
        outgoing.append(atMost: Self.maxFramingBytes + standard.count + fields.count) { head in
            head.text(line)
            if line.utf8CodeUnitCount == 9 {
                head.decimal(UInt64(response.status))
                head.text(" \r\n")
            }
            head.bytes(standard.span)
            head.bytes(fields.span)
            switch framing {
            case .length(let count):
                head.text("Content-Length: ")
                head.decimal(UInt64(count))
                head.text("\r\n")
            case .chunked: head.text("Transfer-Encoding: chunked\r\n")
            case .none, .untilClose: break
            }
            if closes {
                head.text("Connection: close\r\n")
            } else if isHTTP10 {
                head.text("Connection: keep-alive\r\n")
            }
            head.text("\r\n")
        }
    }
}

/// Returns the status line of a known status, or only `HTTP/1.1 ` for any other.
private func statusLine(_ status: Int) -> StaticString {
    switch status {
    case 200: "HTTP/1.1 200 OK\r\n"
    case 201: "HTTP/1.1 201 Created\r\n"
    case 202: "HTTP/1.1 202 Accepted\r\n"
    case 204: "HTTP/1.1 204 No Content\r\n"
    case 206: "HTTP/1.1 206 Partial Content\r\n"
    case 302: "HTTP/1.1 302 Found\r\n"
    case 304: "HTTP/1.1 304 Not Modified\r\n"
    case 307: "HTTP/1.1 307 Temporary Redirect\r\n"
    case 400: "HTTP/1.1 400 Bad Request\r\n"
    case 401: "HTTP/1.1 401 Unauthorized\r\n"
    case 403: "HTTP/1.1 403 Forbidden\r\n"
    case 404: "HTTP/1.1 404 Not Found\r\n"
    case 405: "HTTP/1.1 405 Method Not Allowed\r\n"
    case 406: "HTTP/1.1 406 Not Acceptable\r\n"
    case 408: "HTTP/1.1 408 Request Timeout\r\n"
    case 409: "HTTP/1.1 409 Conflict\r\n"
    case 410: "HTTP/1.1 410 Gone\r\n"
    case 411: "HTTP/1.1 411 Length Required\r\n"
    case 412: "HTTP/1.1 412 Precondition Failed\r\n"
    case 413: "HTTP/1.1 413 Content Too Large\r\n"
    case 414: "HTTP/1.1 414 URI Too Long\r\n"
    case 415: "HTTP/1.1 415 Unsupported Media Type\r\n"
    case 416: "HTTP/1.1 416 Range Not Satisfiable\r\n"
    case 417: "HTTP/1.1 417 Expectation Failed\r\n"
    case 421: "HTTP/1.1 421 Misdirected Request\r\n"
    case 422: "HTTP/1.1 422 Unprocessable Content\r\n"
    case 428: "HTTP/1.1 428 Precondition Required\r\n"
    case 429: "HTTP/1.1 429 Too Many Requests\r\n"
    case 431: "HTTP/1.1 431 Request Header Fields Too Large\r\n"
    case 500: "HTTP/1.1 500 Internal Server Error\r\n"
    case 501: "HTTP/1.1 501 Not Implemented\r\n"
    case 503: "HTTP/1.1 503 Service Unavailable\r\n"
    case 504: "HTTP/1.1 504 Gateway Timeout\r\n"
    case 505: "HTTP/1.1 505 HTTP Version Not Supported\r\n"
    case 507: "HTTP/1.1 507 Insufficient Storage\r\n"
    default: "HTTP/1.1 "
    }
}
