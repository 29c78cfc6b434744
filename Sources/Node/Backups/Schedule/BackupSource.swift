package import Platform
package import Primitives
package import Storage
package import Store

/// What a final backup needs to know about a replica, besides its log and checkpoints.
///
/// A namespace's replica keeps it in the file `backup-source`, because the catalogue forgets a deleted
/// namespace. An outdated file is still true, since its index and time are lower bounds.
package struct BackupSource: Equatable, Sendable {
    private static let fileName: String = "backup-source"

    /// The name of the namespace or shard; nil for the root replica.
    package var namespace: String?
    package var history: HistoryID?
    /// An entry that is known to be committed. The commit index in the log may be lower.
    var committed: LogIndex
    /// No entry after ``committed`` was committed before this time.
    var completeUntil: WallTime
    /// The last entry that this process has backed up, after a complete full backup. It is not saved.
    var copied: LogIndex?
    /// The age of the oldest write that the backups lack; nil unless the replica has just run. It is not
    /// saved.
    package var lag: Instant.TimeAmount?
    /// Nil unless the replica has just run. It is not saved.
    package var manifest: BackupManifest?
    /// The chain up to ``committed``; empty unless the replica has just run. It is not saved.
    package var chain: LogChain = LogChain()
    /// An earlier checkpoint belongs to the history before. It is not saved.
    package var historyStart: LogIndex = .zero
    /// Why the history must not be continued. It is not saved.
    package var conflict: String?
    /// Whether the replica has just run, so that ``shards`` is nil only if it had none. It is not saved.
    package var hasRun: Bool = false
    package var shards: RunningShards?

    package init(
        namespace: String? = nil, history: HistoryID? = nil, committed: LogIndex = .zero,
        completeUntil: WallTime = WallTime(milliseconds: 0), copied: LogIndex? = nil,
        lag: Instant.TimeAmount? = nil
    ) {
        self.namespace = namespace
        self.history = history
        self.committed = committed
        self.completeUntil = completeUntil
        self.copied = copied
        self.lag = lag
    }

    /// Returns nil if the file is missing or damaged.
    package static func read(from directory: String) -> BackupSource? {
        RecordFile(directory: directory, name: fileName).read { body in
            let namespace: String = String(decoding: try body.sized(), as: UTF8.self)
            let history: HistoryID = try body.counter()
            return BackupSource(
                namespace: namespace, history: history == .zero ? nil : history,
                committed: try body.counter(), completeUntil: WallTime(milliseconds: try body.signed()))
        }
    }

    package func write(to directory: String) throws(SystemError) {
        guard let namespace else { return }
        try RecordFile(directory: directory, name: Self.fileName).write(isDurable: true) { body in
            body.sized(Array(namespace.utf8))
            body.counter(history ?? .zero)
            body.counter(committed)
            body.signed(completeUntil.milliseconds)
        }
    }
}
