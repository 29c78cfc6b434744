// Streams of changes: what the watches decide, carried out on connections.
import API
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

extension NodeLoop {
    /// Begins a stream.
    func beginWatch(
        _ connection: ConnectionID, _ head: consuming Response, _ request: WatchRequest, _ plan: ReadPlan
    ) {
        guard opens(connection, head, plan.traits, isFull: watches.isFull) else { return }
        staleness.set(maxLag: plan.freshness.maxLag, on: connection)
        server.limitUnsent(connection, to: Self.unsentInKernel)
        var request = request
        limit(&request, on: connection)
        watches.add(
            connection.number, request, in: state(on: connection), at: now, wall: bookmarkTime,
            into: &watchEffects)
        carryOutWatchEffects()
        // The response's head is still in the buffer, so a large first line has to wait for it.
        tellUnsent(on: connection)
    }

    /// Gives all streams what they are due. They go by the history, and wait until that is complete.
    func progressWatches() {
        guard !watches.isEmpty, node.replica.keyspace.isHistoryComplete else { return }
        for token in watches.asking() { tellUnsent(on: ConnectionID(number: token)) }
        watches.step(node.replica.keyspace, at: now, wall: bookmarkTime, into: &watchEffects)
        carryOutWatchEffects()
    }

    /// Tells the watches how much waits to be written to a connection. If that is too much, they hear of it
    /// again when all of it is written.
    func tellUnsent(on connection: ConnectionID) {
        if watches.report(connection.number, unsent: server.outputCount(of: connection)) {
            server.reportDrain(of: connection)
        }
    }

    /// Bytes of a stream that the kernel may hold without having sent them. By itself it would take megabytes
    /// for each client that does not read, all of which would have to be written first.
    private static var unsentInKernel: Int32 { 32 << 10 }

    /// Ends all streams: the node stops.
    func endWatches() {
        watches.endAll(at: now, wall: bookmarkTime, into: &watchEffects)
        carryOutWatchEffects()
    }

    private func carryOutWatchEffects() {
        for effect in watchEffects {
            switch effect {
            case .send(let token, let piece):
                let connection = ConnectionID(number: token)
                if !mayBuffer(piece.count, on: connection) || !server.write(connection, piece, at: now) {
                    giveUp(connection)
                }
            case .end(let token):
                server.endStream(ConnectionID(number: token), at: now, into: &inbound)
            case .compacted(let token, let format, let compact, let current):
                let line = api.compactedLine(compact, current, format, context: context())
                server.endStream(ConnectionID(number: token), line, at: now, into: &inbound)
            }
        }
        watchEffects.removeAll(keepingCapacity: true)
    }

    /// Ends a stream whose piece was not written: the connection is gone, or too much is unsent.
    private func giveUp(_ connection: ConnectionID) {
        guard let format = watches.format(of: connection.number) else {
            // The table has finished with the stream, whose clean end would hide the missing piece.
            guard server.isStreaming(connection) else { return }
            server.close(connection)
            return forget(connection)
        }
        watches.remove(connection.number)
        let line = api.slowConsumerLine(format, context: context())
        server.endStream(connection, line, at: now, into: &inbound)
    }
}

extension ConnectionID {
    /// Slot and generation as one number.
    var number: UInt64 { UInt64(slot) << 32 | UInt64(generation) }

    /// The connection with this number.
    init(number: UInt64) {
        self.init(slot: UInt32(number >> 32), generation: UInt32(truncatingIfNeeded: number))
    }
}
