import Consensus
import Primitives
import Replication
import Storage
import Store

/// The entries and the state of one store that no longer runs here.
protocol ClosedLog {
    /// The entry before the first one.
    var logBase: LogIndex { get }
    /// The last entry that is known to be committed.
    var committed: LogIndex { get }
    var lastIndex: LogIndex { get }

    func term(at index: LogIndex) -> Term
    /// Passes the entries after `start` and up to `end` to `body`, in batches that are never empty.
    func forEachBatch(after start: LogIndex, upTo end: LogIndex, _ body: ([Entry]) throws -> Void) throws
    /// The full backup that the incremental files name.
    func base() throws -> BaseID
    /// Returns a committed state that includes the entry `index`.
    func snapshot(notBefore index: LogIndex, cluster: ClusterID) throws -> any SnapshotSource
}

/// A closed store whose group's checkpoints have more than that store.
protocol LoadedLog: ClosedLog {
    /// The committed state.
    var state: Keyspace { get }
}

extension LoadedLog {
    var committed: LogIndex { state.appliedIndex }

    func base() -> BaseID { BaseID(of: state) }

    func snapshot(notBefore _: LogIndex, cluster: ClusterID) -> any SnapshotSource {
        FrozenSnapshot(state, cluster: cluster)
    }
}

/// The own store of a group that has begun a move. If it is sealed, the group's later entries are not its.
struct ClosedOwnStore: LoadedLog {
    let replica: ClosedReplica
    let state: Keyspace
    let lastIndex: LogIndex

    var logBase: LogIndex { min(replica.logBase, committed) }

    func term(at index: LogIndex) -> Term { replica.term(at: index) }

    func forEachBatch(after start: LogIndex, upTo end: LogIndex, _ body: ([Entry]) throws -> Void) throws {
        try replica.forEachBatch(after: start, upTo: end, body)
    }
}

/// A carried shard, with the entries that its journal has.
struct ClosedShard: LoadedLog, Sendable {
    private static let maxBatchBytes: Int = 8 << 20

    let state: Keyspace
    private let journal: ShardJournal
    /// The entries that are not known to be committed.
    private let tail: [Entry]

    init(state: Keyspace, journal: ShardJournal?, tail: [Entry] = []) {
        self.state = state
        self.journal = journal.flatMap { $0.lastIndex == state.appliedIndex ? $0 : nil } ?? ShardJournal()
        self.tail = tail
    }

    var logBase: LogIndex { journal.start?.index ?? committed }
    var lastIndex: LogIndex { tail.last?.index ?? committed }

    func term(at index: LogIndex) -> Term { journal.term(at: index) ?? state.appliedTerm }

    func forEachBatch(after start: LogIndex, upTo end: LogIndex, _ body: ([Entry]) throws -> Void) throws {
        var last: LogIndex = start
        while last < end {
            let batch: [Entry] =
                last < committed ? journal.entries(after: last, maxBytes: Self.maxBatchBytes) ?? [] : tail
            guard let index = batch.last?.index else { throw BackupError("the log ends at entry \(last)") }
            try body(batch)
            last = index
        }
    }
}
