import API
import NodeServices
import Store
import Watches

/// Streams each message that arrives in an inbox.
final class InboxSource: StreamSource {
    /// A chunk must fit into the output buffer.
    private static let maxChunkBytes: Int = 256 << 10
    private static let maxItems: Int = 256

    let topic: StreamTopic
    private let query: InboxQuery
    private let format: WatchFormat
    private let handle: RequestHandle
    private let reader: InboxReader
    // Unowned, because the table of streams retains this source.
    private unowned let streams: Streams
    private unowned let longPolls: LongPollManager
    private unowned let responder: Responder
    private var cursor: InboxCursor = InboxCursor()
    /// The messages that were taken for this stream, or are being written to it.
    private var pending: InboxBatch = InboxBatch()
    private var isTaking: Bool = false
    private var failure: Problem?

    init(
        _ query: InboxQuery, _ format: WatchFormat, on handle: RequestHandle, reader: InboxReader,
        streams: Streams, longPolls: LongPollManager, responder: Responder
    ) {
        (self.query, self.format, self.handle, self.reader) = (query, format, handle, reader)
        (self.streams, self.longPolls, self.responder) = (streams, longPolls, responder)
        // The kind of topic decides whether the stream ends when the node loses its quorum.
        topic =
            reader.usesLinks(query.participant)
            ? .inbox(query.participant) : .topic(.inbox(query.participant))
    }

    func next(limit: Int) -> StreamChunk {
        // A dead client must not consume messages, because no other client would get them.
        if query.consumes, longPolls.dropIfSilent(handle) { return StreamChunk() }
        let context: ResponseContext = reader.core.responseContext()
        if let failure {
            return StreamChunk(lines: responder.api.lastLine(failure, format, context: context), isLast: true)
        }
        if pending.count == 0 {
            let location: ParticipantLocation = reader.location(of: query.participant)
            guard location == .local else {
                let line: [UInt8] = responder.api.inboxGone(
                    query.participant, to: location, format, context: context)
                return StreamChunk(lines: line, isLast: true)
            }
            fetch(limit: min(limit, Self.maxItems))
        }
        var chunk: StreamChunk = StreamChunk(count: pending.count, hasMore: pending.count > 0)
        chunk.isPending = isTaking
        for item in reader.show(pending, query) { chunk.lines += responder.api.line(of: item, format) }
        return chunk
    }

    private func fetch(limit: Int) {
        guard !isTaking else { return }
        var batch: InboxBatch = reader.peek(query, after: cursor, limit: limit)
        var bytes: Int = 0
        let fitting: Int = batch.items.prefix {
            // JSON can need six bytes for one.
            bytes += 6 * $0.body.count + 512
            return bytes <= Self.maxChunkBytes
        }.count
        batch.limit(to: max(1, fitting))
        guard query.consumes, !batch.logged.isEmpty, reader.core.keyspace.hasInboxes else {
            return pending = batch
        }
        isTaking = true
        reader.take(query, limit: batch.logged.count, on: nil) { [self] result in finishTake(result) }
        pending = InboxBatch(fromLinks: batch.fromLinks.filter { $0.logOffset < batch.logged[0].offset })
    }

    private func finishTake(_ result: Result<InboxBatch, Problem>) {
        isTaking = false
        switch result {
        case .success(let batch):
            guard streams.format(of: handle) != nil else {
                return reader.giveBack(batch, to: query.participant)
            }
            pending = batch
        case .failure(let problem): failure = problem
        }
        streams.wake(topic)
    }

    /// Consuming only after a successful write leaves unsent messages available to other clients.
    func didSend() {
        guard pending.count > 0 else { return }
        // Taken messages are hidden anyway, and those that return must be found again.
        if pending.hold == 0 { cursor.offset = pending.logged.last?.offset ?? cursor.offset }
        cursor.order = pending.fromLinks.last?.order ?? cursor.order
        if query.consumes { reader.consume(pending, query) }
        pending = InboxBatch()
    }

    func heartbeat() -> [UInt8] { responder.api.heartbeatLine(format) }
    func trailer(isStopping: Bool) -> [UInt8] { isStopping ? responder.api.byeLine(format) : [] }
}
