// Streams of the state of a lock or an election. Intermediate states may be skipped, but the latest is always
// sent.
import API
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol

/// Caches the encoded states of locks and elections, so that each is encoded once per turn for all streams
/// with the same view.
///
/// Only the node loop uses it.
final class SeatLines {
    private var lines: [SeatView: [UInt8]] = [:]
    /// The number of states encoded, and the number sent to streams.
    private(set) var written: UInt64 = 0, told: UInt64 = 0

    /// Clears the cache, whose states may be out of date.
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

/// Streams the state of a lock or an election.
final class SeatSource: StreamSource {
    let topic: StreamTopic
    private let view: SeatView
    private let states: SeatLines
    private let core: ReplicaCore
    private let staleness: StalenessPolicy
    private let api: NativeAPI
    private var told: [UInt8] = []

    init(_ view: SeatView, states: SeatLines, core: ReplicaCore, staleness: StalenessPolicy, api: NativeAPI) {
        (self.view, self.states, self.core) = (view, states, core)
        (self.staleness, self.api) = (staleness, api)
        topic = .seat(view.seat.row)
    }

    func next(most: Int) -> StreamPiece {
        let line = states.line(of: view) { api.line(of: view, in: core.node.replica.keyspace) }
        guard line != told else { return StreamPiece() }
        told = line
        states.noteTold()
        return StreamPiece(lines: line, count: 1)
    }

    func signOfLife() -> [UInt8] {
        api.seatBookmark(core.node.replica.keyspace.revision, at: staleness.bookmarkTime, view.format)
    }

    func farewell(isStopping: Bool) -> [UInt8] {
        guard isStopping else { return signOfLife() }
        return api.seatBye(core.node.replica.keyspace.revision, at: staleness.bookmarkTime, view.format)
    }
}
