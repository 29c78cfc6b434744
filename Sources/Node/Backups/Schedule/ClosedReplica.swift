import Consensus
import Primitives
import Replication
import Storage
import Store
import WAL

/// Reads the log and the newest checkpoint of a replica that is not running.
final class ClosedReplica {
    /// Small entries need several times their payload's size in memory.
    private static let maxBatchBytes: Int = 2 << 20

    let checkpoints: CheckpointStore<ReadOnlyDisk>
    let checkpoint: LogPosition?
    /// The entry before the log's first one.
    let logBase: LogIndex
    /// The last entry that is known to be committed.
    let committed: LogIndex
    let lastIndex: LogIndex
    private let log: WriteAheadLog<ReadOnlyDisk>

    init(_ path: String, identity: DirectoryIdentity, limits: WAL.Limits, committed known: LogIndex) throws {
        let disk: ReadOnlyDisk = ReadOnlyDisk()
        let checkpoints = CheckpointStore(disk: disk, directory: "\(path)/checkpoints")
        let newest: LogPosition? = try checkpoints.list().first?.position
        let log = try WriteAheadLog(disk: disk, directory: "\(path)/log", identity: identity, limits: limits)
        if let newest, newest.index > log.terms.base.index, log.terms.term(at: newest.index) != newest.term {
            // The replica stopped after it had stored a leader's snapshot, and before it reset its log.
            logBase = newest.index
            lastIndex = newest.index
        } else {
            logBase = log.terms.base.index
            lastIndex = log.terms.lastIndex
        }
        committed = min(lastIndex, max(known, log.hardState.commit, newest?.index ?? .zero))
        checkpoint = newest
        self.checkpoints = checkpoints
        self.log = log
    }

    func term(at index: LogIndex) -> Term { log.terms.term(at: index) ?? log.terms.base.term }

    /// Passes the entries after `start` and up to `end` to `body`, in batches that are never empty.
    func forEachBatch(after start: LogIndex, upTo end: LogIndex, _ body: ([Entry]) throws -> Void) throws {
        var last: LogIndex = start
        while last < end {
            let batch: [Entry] = try log.entries(from: last.next, to: end.next, maxBytes: Self.maxBatchBytes)
            guard let index = batch.last?.index else { throw BackupError("the log ends at entry \(last)") }
            try body(batch)
            last = index
        }
    }

    /// Returns whether the group may carry shards, or may have sealed its own store. It did neither at the
    /// entry `known`.
    func mayHaveShards(after known: LogIndex?) throws -> Bool {
        let start: LogIndex = max(known ?? .zero, checkpoint?.index ?? .zero, logBase)
        if let checkpoint, start != known {
            let file: SnapshotFile<ReadOnlyDisk> = SnapshotFile(try checkpoints.read(checkpoint))
            if try CarriedShards.areInCheckpoint(file.read) { return true }
        }
        var hasAddress: Bool = false
        try forEachBatch(after: start, upTo: lastIndex) { batch in
            hasAddress =
                hasAddress || batch.contains { $0.kind == .command && Command.address(of: $0.payload) != nil }
        }
        return hasAddress
    }

    func loadCheckpoint() throws -> Keyspace {
        try checkpoint.map { try checkpoints.load($0).0 } ?? Keyspace(level: .first)
    }

    /// Loads the committed state, which needs as much memory as the running replica did.
    func loadState() throws -> Keyspace {
        var state: Keyspace = try loadCheckpoint()
        var journals: ShardJournals = ShardJournals(of: state, maxBytes: 0)
        try advance(&state, &journals, to: committed)
        return state
    }

    /// Applies the group's entries up to `end`.
    func advance(_ state: inout Keyspace, _ journals: inout ShardJournals, to end: LogIndex) throws {
        try forEachBatch(after: state.appliedIndex, upTo: end) { journals.replay($0, in: &state) }
    }
}

extension ShardJournals {
    mutating func replay(_ entries: [Entry], in group: inout Keyspace) {
        for entry in entries {
            if entry.kind == .command { apply(entry, to: &group) } else { group.replay(entry) }
        }
    }
}

extension ClosedReplica: ClosedLog {
    func base() throws -> BaseID {
        try checkpoint.map { BaseID(try SnapshotFile(checkpoints.read($0)).header()) } ?? .empty
    }

    func snapshot(notBefore index: LogIndex, cluster: ClusterID) throws -> any SnapshotSource {
        guard let checkpoint, checkpoint.index >= index else {
            return FrozenSnapshot(try loadState(), cluster: cluster)
        }
        return SnapshotFile(try checkpoints.read(checkpoint))
    }
}
