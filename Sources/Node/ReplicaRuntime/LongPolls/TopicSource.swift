import API
import NodeServices
import Store
import Watches

/// Shares the rendered messages among the streams that are at the same offset, for one event loop iteration.
final class TopicChunkCache {
    struct Position: Hashable {
        let row: RowKey
        let offset: UInt64
        let limit: Int
        let format: WatchFormat
    }

    /// The lines of a page, and the offset at which they end.
    typealias Entry = (chunk: StreamChunk, offset: UInt64)

    /// Streams that lag are each at their own offset, and would fill the cache for nothing.
    private static let maxEntries: Int = 16

    private var entries: [Position: Entry] = [:]

    func clear() { if !entries.isEmpty { entries.removeAll(keepingCapacity: true) } }

    func entry(at position: Position, _ render: () -> Entry) -> Entry {
        if let entry = entries[position] { return entry }
        if entries.count == Self.maxEntries { clear() }
        let entry: Entry = render()
        entries[position] = entry
        return entry
    }
}

/// Streams a topic's messages in order. Only the client's acknowledgements move its cursor.
final class TopicSource: StreamSource {
    private static let maxItems: Int = 1_000
    /// A larger chunk may fit only into an empty output buffer.
    private static let maxQueuedChunk: Int = 128 << 10

    let topic: StreamTopic
    private let row: RowKey
    private let stream: TopicStream
    private let chunks: TopicChunkCache
    private let core: ReplicaCore
    private let api: HTTPAPI
    /// The last item that was sent; nil until the topic exists.
    private var offset: UInt64?
    private var generation: UInt64?
    private(set) var needsEmptyBuffer: Bool = false

    init(_ stream: TopicStream, chunks: TopicChunkCache, core: ReplicaCore, api: HTTPAPI) {
        (self.stream, self.chunks, self.core, self.api) = (stream, chunks, core, api)
        row = RowKey(.topic, stream.reader.topic)
        topic = .topic(row)
        let place: TopicReader.Place? = try? stream.reader.locate(in: core.keyspace).get()
        (offset, generation) = (place?.after, place?.cursor?.generation)
    }

    func next(limit: Int) -> StreamChunk {
        switch stream.reader.locate(in: core.keyspace) {
        case .failure(let rejection):
            guard offset != nil else { return StreamChunk() }
            return StreamChunk(lines: api.lastLine(rejection, stream.format), isLast: true)
        case .success(let place):
            let sequence: MessageSequence = place.sequence
            if offset == nil, place.after > sequence.last {
                let line: [UInt8] = api.lastLine(
                    stream.reader.unreached(place.after), stream.format, context: nil)
                return StreamChunk(lines: line, isLast: true)
            }
            if let cursor = place.cursor, cursor.generation != generation {
                (offset, generation) = (cursor.offset, cursor.generation)
            }
            // The stream has waited for the topic, so it must learn of anything that was removed since.
            let after: UInt64 = offset ?? stream.reader.after ?? 0
            let position: TopicChunkCache.Position = .init(
                row: row, offset: after, limit: min(limit, Self.maxItems), format: stream.format)
            let entry: TopicChunkCache.Entry = chunks.entry(at: position) {
                let page: SequencePage = core.keyspace.page(
                    of: sequence, after: after, limit: position.limit, maxBytes: Streams.maxUnsentBytes)
                return (
                    StreamChunk(lines: page.lines(stream.format), count: page.count, hasMore: page.hasMore),
                    page.lastOffset ?? max(after, sequence.floor)
                )
            }
            needsEmptyBuffer = !needsEmptyBuffer && entry.chunk.lines.count > Self.maxQueuedChunk
            guard !needsEmptyBuffer else { return StreamChunk(hasMore: true) }
            offset = entry.offset
            return entry.chunk
        }
    }

    func heartbeat() -> [UInt8] { api.heartbeatLine(stream.format) }
    func trailer(isStopping: Bool) -> [UInt8] { isStopping ? api.byeLine(stream.format) : [] }
}
