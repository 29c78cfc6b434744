import API
import Store
import WatchProtocol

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
    func heartbeat() -> [UInt8] { trailer(isStopping: false) }

    func trailer(isStopping: Bool) -> [UInt8] {
        let (revision, time) = (
            bookmarks.core.keyspace.revision, bookmarks.staleness.bookmarkTime
        )
        return isStopping
            ? bookmarks.api.lockShutdownLine(revision, at: time, bookmarks.format)
            : bookmarks.api.lockBookmark(revision, at: time, bookmarks.format)
    }
}
