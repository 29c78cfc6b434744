// Streams of inbox messages.
import API
import NodeServices
import NodeSettings
import ReplicaRuntime
import Store
import WatchProtocol

/// Streams each message that arrives in a local inbox.
final class InboxSource: StreamSource {
    let topic: StreamTopic
    private let inbox: String
    private let query: InboxQuery
    private let format: WatchFormat
    private let handle: RequestHandle
    private let core: ReplicaCore
    private let directory: ParticipantDirectory
    // Unowned to avoid a retain cycle: the reader and the long poll manager retain the table of streams,
    // which retains this source.
    private unowned let reader: InboxReader
    private unowned let longPolls: LongPollManager
    private unowned let responder: Responder
    private var cursor = InboxCursor()
    private var pending = InboxBatch()

    init(
        _ query: InboxQuery, _ format: WatchFormat, on handle: RequestHandle, reader: InboxReader,
        longPolls: LongPollManager, responder: Responder
    ) {
        self.query = query
        self.format = format
        self.handle = handle
        self.reader = reader
        self.longPolls = longPolls
        self.responder = responder
        core = reader.core
        directory = reader.directory
        inbox = directory.inboxName(query.participant)
        topic = .inbox(inbox)
    }

    func next(limit: Int) -> StreamChunk {
        // A dead client must not consume messages, because no other client would get them.
        if query.consumes, longPolls.dropIfSilent(handle) { return StreamChunk() }
        guard directory.home(of: inbox) == core.memberList.localID else {
            let gone = responder.api.inboxGone(inbox, format, context: core.responseContext())
            return StreamChunk(lines: gone, isLast: true)
        }
        pending = reader.next(in: inbox, query, after: cursor, limit: min(16, limit))
        var chunk = StreamChunk(count: pending.items.count, hasMore: !pending.items.isEmpty)
        for item in pending.items { chunk.lines += responder.api.line(of: item, format) }
        return chunk
    }

    /// Removes the messages just sent from the inbox. Doing so only after a successful write leaves unsent
    /// messages available to other clients.
    func didSend() {
        guard !pending.items.isEmpty else { return }
        cursor.number = pending.logged.last?.number ?? cursor.number
        cursor.order = pending.inMemory.last?.order ?? cursor.order
        if query.consumes { reader.remove(pending, from: inbox) }
        pending = InboxBatch()
    }

    func heartbeat() -> [UInt8] { responder.api.heartbeatLine(format) }
    func trailer(isStopping: Bool) -> [UInt8] { isStopping ? responder.api.byeLine(format) : [] }
}
