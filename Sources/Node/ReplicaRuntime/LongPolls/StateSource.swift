import API
import Store
import Watches

/// What a stream of states needs to report how current it is.
struct StateBookmarks {
    let format: WatchFormat
    let core: ReplicaCore
    let staleness: StalenessPolicy
    let api: HTTPAPI
}

/// A stream of the states of one resource, such as a lock or a service.
protocol StateSource: StreamSource {
    var bookmarks: StateBookmarks { get }
}

extension StateSource {
    /// Adds the current position to a state or a bookmark. A browser needs no event ID for states.
    func withPosition(_ line: [UInt8]) -> [UInt8] {
        var line: [UInt8] = line
        bookmarks.core.keyspace.position.add(toLastItemOf: &line, bookmarks.format)
        return line
    }

    func heartbeat() -> [UInt8] { trailer(isStopping: false) }

    func trailer(isStopping: Bool) -> [UInt8] {
        let (revision, time) = (
            bookmarks.core.keyspace.revision, bookmarks.staleness.bookmarkTime
        )
        if isStopping { return bookmarks.api.lockShutdownLine(revision, at: time, bookmarks.format) }
        let line: [UInt8] = bookmarks.api.lockBookmark(revision, at: time, bookmarks.format)
        return bookmarks.format == .lines ? withPosition(line) : line
    }
}
