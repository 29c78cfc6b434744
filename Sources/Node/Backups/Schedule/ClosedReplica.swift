import Consensus
import Primitives
import Replication
import Storage
package import Store
package import WAL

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

    /// Loads the committed state, which needs as much memory as the running replica did.
    func loadState() throws -> Keyspace {
        var state: Keyspace = try checkpoint.map { try checkpoints.load($0).0 } ?? Keyspace(level: .first)
        try forEachBatch(after: state.appliedIndex, upTo: committed) { state.replayInGroup($0) }
        return state
    }
}

extension WAL.CheckpointReader {
    /// Reads only the snapshot's first block. 32 KiB is too short to include the whole second block.
    package func header() throws -> CheckpointHeader {
        var reader = Store.CheckpointReader()
        try reader.receive(try read(at: 0, count: 32 << 10))
        guard let header = reader.header else { throw CheckpointError.truncated }
        return header
    }
}
