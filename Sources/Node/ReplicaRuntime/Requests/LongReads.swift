// Responses that are slow to render, such as listings of many megabytes, are rendered on a separate thread
// from a copy of the state, so that the node loop is not blocked.
import API
import NodeServices
import Platform
import Primitives
import Store
import Workers

/// A read to be rendered off the node loop.
struct LongRead: Sendable {
    let handle: RequestHandle
    let plan: ReadPlan
    let keyspace: Keyspace
    var context: ResponseContext
    /// Until when the read may wait for a change, and whether that time has passed.
    let deadline: Instant
    let isFinal: Bool
}

package struct LongReadResult: Sendable {
    let handle: RequestHandle
    let plan: ReadPlan
    let response: ReadResult
    let deadline: Instant
}

/// Renders one replica's large responses, one at a time.
struct LongReadWorker: PoolWorker {
    private let api: HTTPAPI
    /// The queue of reads to render. A nil element stops the worker.
    private let inbox: WorkQueue<LongRead?>
    private let reports: Mailbox<ReplicaInput>

    init(api: HTTPAPI, inbox: WorkQueue<LongRead?>, reports: Mailbox<ReplicaInput>) {
        self.api = api
        self.inbox = inbox
        self.reports = reports
    }

    func step() -> Instant? {
        var batch: [LongRead?] = []
        inbox.drain(into: &batch)
        for index in batch.indices {
            // Take the read out of the array, so that its copy of the state is freed right after rendering.
            // Until then, writes to the store incur copy-on-write.
            guard let read = batch[index].take() else { return nil }
            let response = api.render(
                read: read.plan, keyspace: read.keyspace, context: read.context, isFinal: read.isFinal)
            reports.deliver(
                .read(
                    LongReadResult(
                        handle: read.handle, plan: read.plan, response: response, deadline: read.deadline)))
        }
        return .never
    }
}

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
