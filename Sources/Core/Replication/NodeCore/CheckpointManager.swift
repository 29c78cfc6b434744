// Checkpoint I/O, independent of the thread that runs it: writes immutable copies of the state at a limited
// rate, serves checkpoints to peers, and receives them from the leader. All work is done in small chunks.
public import Consensus
public import Primitives
public import Store
public import WAL

/// A command from a node to its ``CheckpointManager``.
public enum CheckpointCommand: Sendable {
    /// Write a checkpoint of this immutable copy of the state.
    indirect case write(Keyspace, SnapshotReference)
    /// Abort the checkpoint being written, because much of its data has since been deleted.
    case abort
    /// The disk is full: remove the checkpoints before this one, and keep only the next one that is written.
    case dropFallback(newest: LogPosition)
    /// Turn the rate limit for writing on or off.
    case throttle(Bool)
    /// Read a part of a checkpoint for a peer.
    case serve(PeerRequestID, LogPosition, offset: UInt64, count: UInt64)
    /// Prepare to receive the leader's snapshot.
    case beginReceiving(SnapshotReference)
    /// Store a part of the leader's snapshot.
    case receive(SnapshotReference, offset: UInt64, bytes: [UInt8], isLast: Bool)
    /// Shut down.
    case stop
}

/// A result reported by the ``CheckpointManager``.
public enum CheckpointReport: Sendable {
    /// A checkpoint is durable. The log may be compacted up to the oldest retained checkpoint.
    case written(SnapshotReference, compactBelow: LogIndex, bytes: Int, duration: Instant.TimeAmount)
    /// A checkpoint could not be written.
    case failed(String)
    /// A part of a checkpoint for a peer; nil bytes if there is no such checkpoint.
    case part(PeerRequestID, offset: UInt64, bytes: [UInt8]?, total: UInt64)
    /// A checkpoint read for a peer is corrupt, and is not served until a new one replaces it. The report is
    /// repeated with exponential backoff until then.
    case damaged(LogPosition, String)
    /// The leader's snapshot is durable and loaded.
    indirect case snapshotLoaded(Keyspace, SnapshotReference)
    /// The leader's snapshot is durable, but there was not enough memory to load it alongside the current
    /// state. The caller must drop that state and load the snapshot.
    case snapshotStored(SnapshotReference)
    /// The leader's snapshot could not be received.
    case snapshotFailed(SnapshotReference, String)
}

/// Executes a node's checkpoint commands.
public struct CheckpointManager<D: Disk>: ~Copyable {
    /// The rate limit for writing checkpoints, so that they don't delay the log's syncs.
    static var bytesPerSecond: Int { 32 << 20 }

    private let store: CheckpointStore<D>
    private let cluster: ClusterID
    private let storeLimits: Store.Limits
    private let hasMemory: @Sendable (_ receivedBytes: UInt64) -> Bool
    private var writing: Writing?
    private var receiving: Receiving?
    private var served = ServedCheckpoints()
    /// Whether the previous checkpoint and its log stay after the next checkpoint, in case that is damaged.
    private var keepsFallback: Bool = true
    private var isThrottled: Bool = true

    /// A checkpoint being written.
    private struct Writing: ~Copyable {
        var source: Store.CheckpointWriter
        var file: WAL.CheckpointWriter<D>
        var reference: SnapshotReference
        var started: Instant
    }

    /// A snapshot being received.
    private struct Receiving: ~Copyable {
        var file: WAL.CheckpointWriter<D>
        /// Loads the snapshot into memory as its parts arrive; nil if there is not enough memory.
        var reader: Store.CheckpointReader?
        var reference: SnapshotReference
        var offset: UInt64
    }

    /// Creates a manager for a checkpoint directory. `storeLimits` must match the limits of the Raft group's
    /// store. `hasMemory` returns whether there is memory to load more of a snapshot.
    public init(
        store: CheckpointStore<D>, cluster: ClusterID, storeLimits: Store.Limits = Store.Limits(),
        hasMemory: @escaping @Sendable (_ receivedBytes: UInt64) -> Bool = { _ in true }
    ) {
        self.hasMemory = hasMemory
        self.store = store
        self.cluster = cluster
        self.storeLimits = storeLimits
    }

    /// When ``write(at:into:)`` is next due.
    public private(set) var deadline = Instant.never

    /// Executes commands. Returns false after `stop`.
    public mutating func handle(
        _ commands: [CheckpointCommand], at now: Instant, into reports: inout [CheckpointReport]
    ) -> Bool {
        for command in commands {
            switch command {
            case .write(let keyspace, let reference): begin(keyspace, reference, at: now, into: &reports)
            case .abort:
                abortWriting(
                    "most of the data in the unfinished checkpoint has since been deleted", into: &reports)
            case .dropFallback(let newest):
                keepsFallback = false
                // After a failure, the next checkpoint removes them or reports the error.
                if !served.isDamaged(newest) { try? removeCheckpoints(before: newest) }
            case .throttle(let isOn): isThrottled = isOn
            case .serve(let request, let position, let offset, let count):
                let isServed = serve(request, position, offset, count, into: &reports)
                if !isServed, let reason = served.report(position, at: now) {
                    reports.append(.damaged(position, reason))
                }
            case .beginReceiving(let reference): beginReceiving(reference, into: &reports)
            case .receive(let reference, let offset, let bytes, let isLast):
                receive(reference, offset, bytes, isLast, into: &reports)
            case .stop: return false
            }
        }
        return true
    }

    // MARK: Writing

    private mutating func begin(
        _ keyspace: Keyspace, _ reference: SnapshotReference, at now: Instant,
        into reports: inout [CheckpointReport]
    ) {
        do throws(DiskError) {
            let file = try store.write(reference.position, from: .own)
            let source = Store.CheckpointWriter(
                keyspace, cluster: cluster, configuration: reference.configuration.encode())
            writing = Writing(source: source, file: file, reference: reference, started: now)
            deadline = now
        } catch {
            reports.append(.failed("\(error)"))
        }
    }

    /// Writes the next chunk of the current checkpoint, if one is due.
    public mutating func write(at now: Instant, into reports: inout [CheckpointReport]) {
        guard now >= deadline, var current = writing.take() else { return }
        deadline = .never
        do throws(DiskError) {
            guard let chunk = current.source.next() else {
                let written = try current.file.finish()
                try removeDamaged(besides: written.position)
                try store.prune()
                if !keepsFallback { try removeCheckpoints(before: written.position) }
                let below: LogIndex = keepsFallback ? try compactBelow() : written.position.index.next
                keepsFallback = true
                reports.append(
                    .written(
                        current.reference, compactBelow: below, bytes: written.bytes,
                        duration: now - current.started))
                return
            }
            try current.file.append(chunk)
            deadline = isThrottled ? max(now, current.started + Self.time(for: current.file.bytes)) : now
            writing = consume current
        } catch {
            try? current.file.abandon()
            reports.append(.failed("\(error)"))
        }
    }

    /// Removes corrupt checkpoints once a new one is durable, so that log compaction relies only on
    /// checkpoints not known to be corrupt.
    private mutating func removeDamaged(besides new: LogPosition) throws(DiskError) {
        for old in try store.list() where old.position != new && served.isDamaged(old.position) {
            try store.remove(old.position)
        }
        served.replaced()
    }

    private func removeCheckpoints(before position: LogPosition) throws(DiskError) {
        for old in try store.list() where old.position.index < position.index {
            try store.remove(old.position)
        }
    }

    /// Returns the index below which the log may be compacted. This is the position of the oldest checkpoint,
    /// so that recovery can fall back to it if newer ones are corrupt. With only one checkpoint, the whole
    /// log is kept.
    private func compactBelow() throws(DiskError) -> LogIndex {
        let checkpoints = try store.list()
        var oldest = checkpoints.last
        if isPlanted(.cutsToNewestCheckpoint) { oldest = checkpoints.first }
        guard checkpoints.count >= store.retainedCount, let oldest else { return .zero }
        return oldest.position.index.next
    }

    private static func time(for bytes: Int) -> Instant.TimeAmount {
        .microseconds(bytes / (bytesPerSecond / 1_000_000))
    }

    // MARK: Serving and receiving

    /// Reads a part of a checkpoint for a peer. Returns false if the part is unavailable.
    private mutating func serve(
        _ request: PeerRequestID, _ position: LogPosition, _ offset: UInt64, _ count: UInt64,
        into reports: inout [CheckpointReport]
    ) -> Bool {
        var bytes: [UInt8]?
        var total: UInt64 = 0
        do throws(DiskError) {
            if !served.isDamaged(position) {
                let reader = try store.read(position)
                total = UInt64(reader.checkpoint.bytes)
                let part = offset < total ? try reader.read(at: Int(offset), count: Int(count)) : []
                if served.verify(part, of: position, at: offset, total: total) { bytes = part }
            }
        } catch {
            let isDamage = error.operation == .read || error.code == DiskError.inputOutput
            if isDamage { served.markDamaged(of: position, "\(error)") }
        }
        reports.append(.part(request, offset: offset, bytes: bytes, total: bytes == nil ? 0 : total))
        return bytes != nil
    }

    private mutating func beginReceiving(
        _ reference: SnapshotReference, into reports: inout [CheckpointReport]
    ) {
        do throws(DiskError) {
            if var old = receiving.take() { try old.file.abandon() }
            receiving = Receiving(
                file: try store.write(reference.position, from: .fetched),
                reader: Store.CheckpointReader(limits: storeLimits),
                reference: reference, offset: 0)
        } catch {
            reports.append(.snapshotFailed(reference, "\(error)"))
        }
    }

    private mutating func receive(
        _ reference: SnapshotReference, _ offset: UInt64, _ bytes: [UInt8], _ isLast: Bool,
        into reports: inout [CheckpointReport]
    ) {
        guard var current = receiving.take() else { return }
        guard current.reference == reference else {
            receiving = consume current
            return
        }
        var reason: String?
        do {
            guard offset == current.offset else { throw SnapshotError.gap }
            current.offset += UInt64(bytes.count)
            var isOverBudget = !hasMemory(current.offset)
            if isPlanted(.snapshotIgnoresBudget) { isOverBudget = false }
            if isOverBudget {
                current.reader = nil
                abortWriting(
                    "the memory held by the unfinished checkpoint is needed for the leader's snapshot",
                    into: &reports)
            }
            try current.reader?.receive(bytes)
            try current.file.append(bytes)
            guard isLast else {
                receiving = consume current
                return
            }
            guard let keyspace = try current.reader?.finish() else {
                _ = try current.file.finish()
                served.replaced(reference.position)
                try store.prune()
                return reports.append(.snapshotStored(reference))
            }
            guard keyspace.appliedIndex == reference.position.index,
                keyspace.appliedTerm == reference.position.term, current.reader?.header?.cluster == cluster
            else { throw SnapshotError.mismatch }
            if isPlanted(.installsBeforeDurable) {
                served.replaced(reference.position)
                try store.prune()
                return reports.append(.snapshotLoaded(keyspace, reference))
            }
            _ = try current.file.finish()
            served.replaced(reference.position)
            try store.prune()
            return reports.append(.snapshotLoaded(keyspace, reference))
        } catch {
            reason = "\(error)"
            try? current.file.abandon()
        }
        if let reason { reports.append(.snapshotFailed(reference, reason)) }
    }

    /// Aborts the checkpoint being written and releases its immutable copy of the state.
    private mutating func abortWriting(_ reason: String, into reports: inout [CheckpointReport]) {
        guard var current = writing.take() else { return }
        deadline = .never
        try? current.file.abandon()
        reports.append(.failed(reason))
    }

    private enum SnapshotError: Error, CustomStringConvertible {
        case gap, mismatch
        var description: String {
            switch self {
            case .gap: "a part of it is missing"
            case .mismatch: "it is not the snapshot that the leader announced"
            }
        }
    }
}
