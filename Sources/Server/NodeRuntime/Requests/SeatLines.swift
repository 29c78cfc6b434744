// Streams that tell how a lock or an election stands. States may be skipped, and the latest always comes.
import API
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol

/// How locks and elections stand, written once in a turn for all streams that show them alike.
///
/// An object of the node loop's, and of nobody else.
final class SeatLines {
    private var lines: [SeatView: [UInt8]] = [:]
    /// States that were written, and those that were given to streams.
    private(set) var written: UInt64 = 0, told: UInt64 = 0

    /// What was written may not be true any more.
    func beginTurn() { lines.removeAll(keepingCapacity: true) }

    func line(of view: SeatView, _ write: () -> [UInt8]) -> [UInt8] {
        if let line = lines[view] { return line }
        let line = write()
        written += 1
        lines[view] = line
        return line
    }

    func noteTold() { told += 1 }
}

/// A stream that tells how a lock or an election stands.
final class SeatSource: StreamSource {
    let topic: StreamTopic
    private let view: SeatView
    private unowned let loop: NodeLoop
    private var told: [UInt8] = []

    init(_ view: SeatView, in loop: NodeLoop) {
        (self.view, self.loop) = (view, loop)
        topic = .seat(view.seat.row)
    }

    func next(most: Int) -> StreamPiece {
        let line = loop.seatLines.line(of: view) { loop.api.line(of: view, in: loop.node.replica.keyspace) }
        guard line != told else { return StreamPiece() }
        told = line
        loop.seatLines.noteTold()
        return StreamPiece(lines: line, count: 1)
    }

    func signOfLife() -> [UInt8] {
        loop.api.seatBookmark(loop.node.replica.keyspace.revision, at: loop.bookmarkTime, view.format)
    }

    func farewell(isStopping: Bool) -> [UInt8] {
        guard isStopping else { return signOfLife() }
        return loop.api.seatBye(loop.node.replica.keyspace.revision, at: loop.bookmarkTime, view.format)
    }
}
