// Streams of what comes to inboxes.
import API
import HTTPServer
import Primitives
import Store
import WatchProtocol

/// A stream that is told of each message that comes to an inbox here.
final class InboxSource: StreamSource {
    let topic: StreamTopic
    private let inbox: String
    private let query: InboxQuery
    private let format: WatchFormat
    private let connection: ConnectionID
    private unowned let loop: NodeLoop
    private var place = InboxPlace()
    private var shown = NextMessages()

    init(
        _ inbox: String, _ query: InboxQuery, _ format: WatchFormat, on connection: ConnectionID,
        in loop: NodeLoop
    ) {
        (self.inbox, self.query, self.format) = (inbox, query, format)
        (self.connection, self.loop) = (connection, loop)
        topic = .inbox(inbox)
    }

    func next(most: Int) -> StreamPiece {
        // Who has vanished must not be given messages that nobody else gets.
        if query.takes, loop.dropIfSilent(connection) { return StreamPiece() }
        guard loop.home(of: inbox) == loop.roster.own else {
            let gone = loop.api.inboxGone(inbox, format, context: loop.context())
            return StreamPiece(lines: gone, isLast: true)
        }
        shown = loop.next(in: inbox, query, after: place, most: min(16, most))
        var piece = StreamPiece(count: shown.items.count, isBehind: !shown.items.isEmpty)
        for item in shown.items { piece.lines += loop.api.line(of: item, format) }
        return piece
    }

    /// Messages are taken out only now: what could not be written is for somebody else.
    func wasTold() {
        guard !shown.items.isEmpty else { return }
        place.number = shown.logged.last?.number ?? place.number
        place.order = shown.others.last?.order ?? place.order
        if query.takes { loop.take(shown, from: inbox) }
        shown = NextMessages()
    }

    func signOfLife() -> [UInt8] { loop.api.signOfLife(format) }
}

extension NodeLoop {
    /// Begins a stream of an inbox here.
    func follow(
        _ query: InboxQuery, _ stream: InboxStream, _ traits: RequestTraits, on connection: ConnectionID
    ) {
        let source = InboxSource(
            inboxName(query.participant), query, stream.format, on: connection, in: self)
        begin(
            source, api.inboxStream(stream, traits: traits, context: context()), most: stream.most,
            wait: stream.wait, traits, on: connection)
    }
}
