public import Primitives

/// Size limits and timeouts for HTTP connections.
///
/// Sizes are in bytes.
public struct Limits: Sendable {
    /// The maximum length of the request line, without its line end; longer lines get status 414. It is large
    /// enough for a range query with two maximum-length keys, fully percent-encoded.
    public var requestLine = 28 * 1024
    /// The maximum length of a header line, without its line end (431). At most 65,535.
    public var fieldLine = 8 * 1024
    /// The maximum size of the header section, including line ends (431).
    public var head = 48 * 1024
    /// The maximum number of header lines (431).
    public var fieldCount = 100
    /// The maximum body size, unless ``bodyLimits`` overrides it (413).
    public var body = 2 * 1024 * 1024
    /// Body limits by raw path prefix (without `/api/v1` and `/ns/NAME`). The first match applies.
    public var bodyLimits: [BodyLimit] = []
    /// The maximum length of a chunk size line, including extensions (400).
    public var chunkLine = 256
    /// The maximum total size of a body's chunk extensions (400).
    public var chunkExtensions = 1024
    /// The maximum size of a body's trailers (431).
    public var trailers = 4 * 1024
    /// The timeout for receiving a request head (408). It starts at the head's first byte or, for the first
    /// request, when the connection is accepted.
    public var headTimeout = Instant.TimeAmount.seconds(10)
    /// The maximum pause within a body (408).
    public var bodyIdle = Instant.TimeAmount.seconds(30)
    /// The minimum body rate in bytes per second, after a grace period of ``bodyIdle`` (408). Zero disables
    /// the check.
    public var bodyRate = 1024
    /// How long a connection may be idle between requests before it is closed silently.
    public var keepAliveIdle = Instant.TimeAmount.seconds(75)
    /// How long a connection must be idle before it is closed silently during shutdown. The delay lets a
    /// request that is already in transit arrive.
    public var drainIdle = Instant.TimeAmount.milliseconds(500)
    /// How long the client may accept no queued output before the connection is dropped.
    public var writeTimeout = Instant.TimeAmount.seconds(10)
    /// How long a closing connection keeps reading, so that a TCP reset does not discard the response.
    public var lingerTimeout = Instant.TimeAmount.seconds(1)
    /// The maximum number of bytes that a closing connection reads.
    public var lingerBytes = 16 * 1024 * 1024
    /// The amount of queued output above which a stream rejects writes and the next pipelined request is held
    /// back.
    public var outputBuffer = 256 * 1024
    /// Reading from the socket pauses when this many bytes of pipelined input are buffered behind the current
    /// request.
    public var inputBuffer = 64 * 1024
    /// Whether a connection that begins with the HTTP/2 preface is handed to the application (otherwise 505).
    public var tunnelsHTTP2 = false

    /// Creates the default limits, which a Parley node uses.
    public init() {}

    /// Returns whether a stream that has `queued` bytes of output accepts `count` more. An empty
    /// buffer accepts any number.
    public func allowsOutput(_ count: Int, after queued: Int) -> Bool {
        queued == 0 || count <= max(0, outputBuffer - queued)
    }

    /// A body limit for a path prefix.
    public struct BodyLimit: Sendable {
        /// The prefix of the raw path, such as `/snapshots`.
        public var prefix: [UInt8]
        /// The maximum body size.
        public var bytes: Int
        /// A limit of `bytes` for every path that begins with `prefix`.
        public init(prefix: String, bytes: Int) {
            self.prefix = Array(prefix.utf8)
            self.bytes = bytes
        }
    }

    /// The limit for a request to `path`.
    func bodyLimit(of path: [UInt8]) -> Int {
        if bodyLimits.isEmpty { return body }
        let path = NamespacePath(path)?.rest ?? path[PathTable.prefixLength(of: path)...]
        return bodyLimits.first { path.starts(with: $0.prefix) }?.bytes ?? body
    }
}
