// Streams of inbox messages.
import API
import Primitives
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
    // Unowned, because these retain the table of streams, which retains this source.
    private unowned let reader: InboxReader
    private unowned let longPolls: LongPollManager
    private unowned let responder: Responder
    private var place = InboxPlace()
    private var shown = NextMessages()

    init(
        _ inbox: String, _ query: InboxQuery, _ format: WatchFormat, on handle: RequestHandle,
        reader: InboxReader, directory: ParticipantDirectory, longPolls: LongPollManager,
        responder: Responder, core: ReplicaCore
    ) {
        (self.inbox, self.query, self.format) = (inbox, query, format)
        (self.handle, self.reader, self.directory) = (handle, reader, directory)
        (self.longPolls, self.responder, self.core) = (longPolls, responder, core)
        topic = .inbox(inbox)
    }

    func next(most: Int) -> StreamPiece {
        // A dead client must not consume messages, because no other client would get them.
        if query.takes, longPolls.dropIfSilent(handle) { return StreamPiece() }
        guard directory.home(of: inbox) == core.roster.own else {
            let gone = responder.nativeAPI.inboxGone(inbox, format, context: core.responseContext())
            return StreamPiece(lines: gone, isLast: true)
        }
        shown = reader.next(in: inbox, query, after: place, limit: min(16, most))
        var piece = StreamPiece(count: shown.items.count, isBehind: !shown.items.isEmpty)
        for item in shown.items { piece.lines += responder.nativeAPI.line(of: item, format) }
        return piece
    }

    /// Messages are consumed only after the write succeeded, so that unsent ones stay available to other
    /// clients.
    func wasTold() {
        guard !shown.items.isEmpty else { return }
        place.number = shown.logged.last?.number ?? place.number
        place.order = shown.others.last?.order ?? place.order
        if query.takes { reader.remove(shown, from: inbox) }
        shown = NextMessages()
    }

    func signOfLife() -> [UInt8] { responder.nativeAPI.signOfLife(format) }
}
