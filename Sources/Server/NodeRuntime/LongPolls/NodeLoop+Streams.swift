// Streams: how they begin, and how each is given what is new for it.
import API
import HTTP
import HTTPServer
import Primitives
import Store
import WatchProtocol

extension NodeLoop {
    /// Begins a stream; its first lines come at the end of the turn.
    func begin(
        _ source: any StreamSource, _ head: consuming HTTP.Response, most: Int?, wait: Instant.Span?,
        _ traits: RequestTraits, on connection: ConnectionID
    ) {
        guard opens(connection, head, traits, isFull: streams.isFull) else { return }
        let format: WatchFormat = traits.flags.contains(.events) ? .events : .lines
        streams.add(connection, source, format: format, most: most, wait: wait, at: now)
    }

    /// Sends the head of a stream. False if that is all: the client is refused, or gone, or wanted no more.
    func opens(
        _ connection: ConnectionID, _ head: consuming HTTP.Response, _ traits: RequestTraits, isFull: Bool
    ) -> Bool {
        let isStopping = drain?.handedOver == true
        if isStopping || isFull {
            refuse(connection, isStopping ? .shuttingDown : .tooManyWatchers, traits)
            return false
        }
        if traits.flags.contains(.isHead) {
            answer(connection, head)
            return false
        }
        guard mayBegin(.watch, on: connection, traits) else { return false }
        noteEnd(on: connection, head)
        dress(&head, for: connection)
        guard server.beginStream(connection, head, at: now) else { return false }
        server.expectLife(of: connection, within: .seconds(120))
        return true
    }

    /// Tells the streams what they do not know yet.
    func progressStreams() {
        if datagrams.events.takeNews() { streams.stir(.events) }
        wakeInboxReaders()
        guard streams.deadline <= now else { return }
        seatLines.beginTurn()
        for connection in streams.takeDue(at: now) {
            let step = streams.step(
                connection,
                canTake: server.outputCount(of: connection) <= Streams.unsent && mayBuffer(0, on: connection),
                isStopping: drain?.handedOver == true, at: now)
            guard let step else { continue }
            if !step.lines.isEmpty, !server.write(connection, step.lines, at: now) {
                streams.remove(connection)
                server.endStream(connection, at: now, into: &inbound)
                continue
            }
            step.source.wasTold()
            if step.isOver { server.endStream(connection, step.farewell, at: now, into: &inbound) }
        }
    }
}
