// Streams of the state of a lock or an election. Intermediate states may be skipped, but the latest is always
// sent.
import API
import NodeServices
import Store

/// Caches the encoded states of locks and elections. Within one event loop iteration, each state is encoded
/// once and shared by all streams that show it the same way.
///
/// Only the node loop uses it.
final class LockStateCache {
    private var lines: [LockView: [UInt8]] = [:]
    /// The number of states encoded, and the number sent to streams.
    private(set) var encodedCount: UInt64 = 0, sentCount: UInt64 = 0

    /// Clears the cache for a new event loop iteration, because the cached states may be out of date.
    func beginTurn() { lines.removeAll(keepingCapacity: true) }

    func line(of view: LockView, _ write: () -> [UInt8]) -> [UInt8] {
        if let line = lines[view] { return line }
        let line = write()
        encodedCount += 1
        lines[view] = line
        return line
    }

    func recordSent() { sentCount += 1 }
}

/// Streams the state of a lock or an election.
final class LockStateSource: StateSource {
    let topic: StreamTopic
    private let view: LockView
    private let states: LockStateCache
    let bookmarks: StateBookmarks
    private var lastLine: [UInt8] = []

    init(_ view: LockView, states: LockStateCache, bookmarks: StateBookmarks) {
        (self.view, self.states, self.bookmarks) = (view, states, bookmarks)
        topic = .lock(view.lock.row)
    }

    func next(limit: Int) -> StreamChunk {
        let line = states.line(of: view) {
            bookmarks.api.line(of: view, in: bookmarks.core.keyspace)
        }
        guard line != lastLine else { return StreamChunk() }
        lastLine = line
        states.recordSent()
        return StreamChunk(lines: withPosition(line), count: 1)
    }
}
