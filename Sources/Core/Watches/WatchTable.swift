// Tracks each watch's filter, its progress, and the data to send next.

public import Primitives
import Store

/// An action for the table's owner to perform. Effects must be performed in order.
public enum WatchEffect: Sendable, Equatable {
    /// Append these bytes to the stream. Streams with the same output share one array.
    case send(UInt64, [UInt8])
    /// End the stream, because it reached its limit or the node is shutting down.
    case end(UInt64)
    /// End the stream with an error, because the changes that it needs next were compacted.
    case compacted(UInt64, WatchFormat, compact: Revision, current: Revision)
}

/// All watches of one node, as a value without I/O or clocks.
///
/// One shared reader scans the store's changes for all synced (up-to-date) streams. A stream that starts in
/// the past, or whose client is slow, is unsynced: its own catch-up reader scans the changes a little at a
/// time until the stream is synced. No events are queued. Unsent changes stay in the store's revision
/// history, and if they are compacted, the stream ends with an error.
///
/// Streams with equal filters form a group. Changes are matched and encoded once per group, and groups that
/// select the same changes in the same format share the encoding.
///
/// The caller runs ``step(_:at:wall:into:)`` whenever commands may have been applied, and at ``deadline``.
/// Before each step, it reports the send buffer size of every stream in ``takeReportRequests()``. A stalled
/// stream costs nothing until the caller reports that its buffer has drained.
public struct WatchTable: Sendable {
    /// Limits on streams, bytes, changes and time.
    public struct Limits: Sendable {
        /// The maximum number of streams per node.
        public var watchers = 20_000
        /// The maximum number of unsent bytes buffered per stream. Further changes stay in the store's
        /// revision history, so the buffer only needs to be large enough for an efficient socket write.
        public var unsent = 32 << 10
        /// The budget for the unsent bytes of all streams, which is divided equally among them.
        public var totalUnsent = 256 << 20
        /// The lower bound of the per-stream limit on unsent bytes.
        public var minUnsent = 16 << 10
        /// The maximum size in bytes of the keys and values in one output line. A line with a single change
        /// may be larger.
        public var line = 256 << 10
        /// The maximum bytes that one catch-up reader sends per step.
        public var slice = 64 << 10
        /// The maximum changes that one catch-up reader scans per step.
        public var sliceChanges = 1024
        /// The maximum bytes that all catch-up readers send per step.
        public var catchUpBytes = 512 << 10
        /// The maximum changes that all catch-up readers scan per step.
        public var catchUpChanges = 8192
        /// The maximum number of changes that the shared reader (for up-to-date streams) scans per call of
        /// `step`. A revision with more changes is left to per-stream catch-up readers.
        public var sharedChanges = 4096
        /// The maximum number of chunks that the shared reader (for up-to-date streams) sends per call of
        /// `step`. Further matching streams move to their own catch-up readers.
        public var sharedChunks = 4096
        /// The maximum bytes of a chunk with several revisions, summed over its streams.
        public var batchBytes: Int = 16 << 20
        /// The number of ranges of closed streams after which a step stops removing them from the index.
        public var removalsPerStep: Int = 512
        /// The size in bytes of the cache of encoded chunks for catch-up readers.
        public var chunkCache = 4 << 20
        /// The idle time after which a stream gets a heartbeat.
        public var heartbeat = Instant.TimeAmount.seconds(10)

        /// Creates the default limits.
        public init() {}
    }

    /// Cumulative statistics.
    public struct Counters: Sendable, Equatable {
        /// The number of chunks with changes that were sent.
        public var chunks: UInt64 = 0
        /// The number of chunks with changes that were encoded. One encoded chunk can be sent to many
        /// streams.
        public var written: UInt64 = 0
        /// The number of times that a stream fell behind because its client was slow.
        public var fellBehind: UInt64 = 0
        /// The number of streams that ended because of compaction.
        public var compacted: UInt64 = 0
        /// The number of streams opened.
        public var opened: UInt64 = 0
    }

    /// The table's limits.
    public let limits: Limits
    /// The table's cumulative statistics.
    public internal(set) var counters = Counters()
    /// The number of open streams.
    public internal(set) var count = 0
    /// The number of streams that have a catch-up reader.
    public internal(set) var unsyncedCount = 0

    var watchers: [Watcher] = []
    var free: [UInt32] = []
    var byToken: [UInt64: UInt32] = [:]
    var groups: [WatcherGroup] = []
    var freeGroups: [UInt32] = []
    /// The groups without streams whose ranges are still in the index.
    var emptyGroups: [UInt32] = []
    var lastSerial: UInt64 = 0
    var byFilter: [WatchFilter: UInt32] = [:]
    var index = RangeIndex()
    /// The last revision that was sent to the synced streams.
    var frontier = Revision.zero
    /// Whether the shared reader hit its work limit before it had sent all new changes.
    var isLate = false
    /// The streams that start at a future revision, keyed by that revision.
    var ahead: [Revision: [UInt32]] = [:]
    /// The streams whose catch-up readers can continue, in round-robin order.
    var queue = FIFO<UInt32>()
    /// The streams for which the table has asked its caller how many bytes are still unsent.
    var reportRequests: [UInt32] = []
    var snapshots: [UInt32: SnapshotReader] = [:]
    var chunkCache = ChunkCache()
    var encoder: WatchEncoder
    var wheel: TimerWheel
    var due: [(slot: UInt32, tick: Int64)] = []
    /// Empty between steps, and kept for its memory.
    var spareBatches: [UInt32: RevisionBatch] = [:]
    private let addressOnly = AddressOnlyMarker()

    /// Creates an empty table. `isShard` is whether the store is a shard of a namespace.
    public init(limits: Limits = Limits(), isShard: Bool = false, at now: Instant) {
        self.limits = limits
        encoder = WatchEncoder(isShard: isShard)
        wheel = TimerWheel(at: now)
    }

    /// Whether there are no open streams.
    public var isEmpty: Bool { count == 0 }
    /// Whether there are no open streams, and no closed ones to clean up.
    public var isIdle: Bool { count == 0 && emptyGroups.isEmpty }
    /// Whether the maximum number of streams is open.
    public var isFull: Bool { count >= limits.watchers }

    /// The latest time to call ``step(_:at:wall:into:)``, or ``Instant/zero`` if there is work now.
    public var deadline: Instant {
        guard !isIdle else { return .never }
        if isLate || !queue.isEmpty || !reportRequests.isEmpty || !emptyGroups.isEmpty { return .zero }
        return wheel.deadline
    }

    /// Whether a step has anything to do, with the store at `revision`.
    package func hasWork(upTo revision: Revision, at now: Instant) -> Bool {
        count > 0 && frontier < revision || deadline <= now
    }

    /// The current limit on one stream's unsent bytes.
    var unsentLimit: Int { max(limits.minUnsent, min(limits.unsent, limits.totalUnsent / max(1, count))) }
}

/// The state of one watch stream.
struct Watcher: Sendable {
    enum State: UInt8, Sendable {
        /// The slot is unused.
        case free
        /// The stream is up to date and served by the shared reader.
        case synced
        /// The stream starts at a revision that the shared reader has not reached.
        case ahead
        /// The stream is behind and has its own catch-up reader.
        case unsynced
        /// The stream is sending its initial snapshot of keys and values.
        case snapshot
    }

    var state = State.free
    /// Whether only part of revision `next` has been sent, so that the client expects more lines for that
    /// revision.
    var isMidRevision = false
    /// Whether the stream is in the catch-up queue.
    var isQueued = false
    /// Whether the stream is in `reportRequests`, the list of streams whose send buffer size the table has
    /// asked for.
    var isReportRequested = false
    /// Whether the table's owner will report when the stream's send buffer has drained. If so, the table need
    /// not request a report.
    var isAwaitingDrain = false
    var group: UInt32 = 0
    var token: UInt64 = 0
    /// The first revision that has not been sent. Unused while the stream is synced.
    var next = Revision.zero
    /// The number of changes of revision `next` that have already been processed.
    var done = 0
    /// An upper bound on the bytes in the stream's send buffer.
    var unsent = 0
    /// The size of the chunk that last did not fit in the send buffer, or zero if the last chunk fit.
    var blockedBytes = 0
    /// The number of revisions that may still be sent before the stream ends.
    var remainingRevisions = Int.max
    /// The time at which data was last sent.
    var lastSent = Instant.zero
    /// The time at which a bookmark was last sent.
    var lastBookmark = Instant.zero
    var bookmarkInterval: Instant.TimeAmount?
    var end = Instant.never
    /// The tick of the stream's current entry in the timer wheel.
    var scheduled = TimerWheel.none
}

/// The streams that share one filter.
struct WatcherGroup: Sendable {
    /// A unique number that is never reused on this node.
    let serial: UInt64
    let filter: WatchFilter
    /// The group's synced streams.
    var synced: [UInt32] = []
    /// The number of streams in the group, synced or not.
    var count = 0
}

/// A cache of recently encoded chunks, for streams that reach the same revision slightly later. When the
/// cache is full, it drops its older half.
struct ChunkCache: Sendable {
    struct Key: Hashable, Sendable {
        /// The serial number of the group.
        var group: UInt64
        var revision: Revision
    }

    private var recent: [Key: [UInt8]] = [:]
    private var old: [Key: [UInt8]] = [:]
    private var bytes = 0

    subscript(name: Key) -> [UInt8]? { recent[name] ?? old[name] }

    mutating func insert(_ chunk: [UInt8], _ name: Key, limit: Int) {
        recent[name] = chunk
        bytes += chunk.count + 100
        if bytes > limit / 2 {
            old = recent
            recent = [:]
            bytes = 0
        }
    }
}
