package import Primitives
package import Store
import Synchronization

/// The settings of a node that follows a location until it is promoted.
package struct StandbySettings: Sendable {
    /// The files with the keys of encrypted backups.
    package var identityFiles: [String] = []
    /// The history to follow, if several share the location.
    package var history: HistoryID?

    package init() {}
}

/// The states that a promoted standby passes to its replicas, by data directory. Writing and reading their
/// checkpoints first would make a promotion as slow as the data is large.
package final class PromotedStates: Sendable {
    private let states: Mutex<[String: Keyspace]> = Mutex([:])
    private let time: Mutex<Instant?> = Mutex(nil)

    package init() {}

    /// When this process was promoted.
    package var promotedAt: Instant? {
        get { time.withLock { $0 } }
        set { time.withLock { $0 = newValue } }
    }

    package subscript(directory: String) -> Keyspace? {
        get { states.withLock { $0[directory] } }
        set { states.withLock { $0[directory] = newValue } }
    }
}
