import API

/// A response body that is sent in chunks.
struct ChunkedBody: Sendable {
    enum Source: Sendable {
        /// Lines that are rendered as the client reads them.
        case lines(RangeLines)
        /// An already rendered body, and the number of bytes sent.
        case bytes([UInt8], sent: Int)
    }

    private var source: Source
    /// A chunk that the connection could not accept yet.
    private(set) var pendingChunk: [UInt8]?

    init(_ source: Source) { self.source = source }

    /// Bodies larger than this many bytes are sent in chunks, even if they are already rendered.
    static var threshold: Int { 4 << 20 }
    /// The chunk size in bytes.
    static var chunkBytes: Int { 128 << 10 }

    /// The memory that the body occupies, in bytes.
    var byteCount: Int {
        if case .bytes(let bytes, _) = source { bytes.count } else { pendingChunk?.count ?? 0 }
    }

    /// Whether the next chunk has to be rendered, which takes more memory.
    var needsMemory: Bool {
        if case .lines = source { pendingChunk == nil } else { false }
    }

    /// Whether the next chunk must be rendered on another thread.
    var isSlow: Bool { if case .lines(let lines) = source { needsMemory && lines.isSlow } else { false } }

    func withNextChunkRendered() -> ChunkedBody {
        var body: ChunkedBody = self
        body.pendingChunk = body.next()
        return body
    }

    /// Returns the next chunk; nil at the end.
    mutating func next() -> [UInt8]? {
        if let pendingChunk = pendingChunk.take() { return pendingChunk }
        switch source {
        case .lines(var lines):
            let chunk = lines.next()
            source = .lines(lines)
            return chunk
        case .bytes(let bytes, let sent):
            guard sent < bytes.count else { return nil }
            let end = min(sent + Self.chunkBytes, bytes.count)
            source = .bytes(bytes, sent: end)
            return Array(bytes[sent..<end])
        }
    }

    /// Keeps a chunk until the connection has sent everything before it.
    mutating func putBack(_ chunk: [UInt8]) { pendingChunk = chunk }
}
