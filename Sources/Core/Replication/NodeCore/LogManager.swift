// Write-ahead log I/O, independent of the thread that runs it. It uses group commit: all pending commands are
// written and synced together, and those that arrive during a sync form the next group.
public import Consensus
public import Primitives
public import WAL

/// A command from a node to its ``LogManager``.
public enum LogCommand: Sendable {
    /// Make this Raft state durable, then report completion along with the messages that waited for it.
    case persist(Persist)
    /// Read entries from disk for a follower that lags.
    case read(Replicate)
    /// Read entries for a client that inspects the log.
    case inspect(token: UInt64, Range<LogIndex>)
    /// A checkpoint is durable, so the entries below `below` are no longer needed.
    case compact(below: LogIndex, SnapshotReference)
    /// Use segments of this size from now on, and free the space that larger ones have preallocated.
    case resize(segmentBytes: Int)
    /// Finish the pending writes, then shut down.
    case stop
}

/// A result reported by the ``LogManager``.
public enum LogReport: Sendable {
    /// Everything up to this sequence number is durable, and these messages may be sent.
    case persisted(sequence: UInt64, thenSend: [Message])
    /// The requested entries; empty if the log no longer has them.
    case read(Replicate, [Entry])
    /// Entries for a client that inspects the log.
    case inspected(token: UInt64, [Entry])
    /// The log was compacted after a checkpoint.
    case compact(SnapshotReference, firstIndex: LogIndex)
    /// The log's size on disk, in bytes.
    case size(Int)
    /// Whether the disk is too full for a new log segment, so that only reserved space remains.
    case storage(isShortOfSpace: Bool)
}

/// Executes a node's log commands.
///
/// While the disk is full, writes are retried: nothing is acknowledged and nothing is lost. Any other disk
/// error is fatal, because a failed sync may have lost unknown data (Rebello et al., "Can Applications
/// Recover from fsync Failures?", ATC 2020).
public struct LogManager<D: Disk>: ~Copyable {
    /// The delay before a write to a full disk is retried.
    static var diskFullRetryDelay: Instant.TimeAmount { .milliseconds(200) }

    private var log: WriteAheadLog<D>
    /// The commands of the group commit in progress.
    private var batch: [LogCommand] = []
    /// The number of commands in `batch` that were already appended to the log.
    private var appended = 0
    /// Commands that arrived while the disk was full.
    private var backlog: [LogCommand] = []
    /// When to retry, while the disk is full.
    private var retryAt: Instant?
    /// Whether the writes in `batch` are durable, so that only its other commands remain to be executed.
    private var isWritten = false
    private var isShortOfSpace = false
    private var isSpareReady = false
    /// When to resume preallocating the spare file for the next log segment.
    private var spareAt = Instant.zero
    /// The bytes appended to the log since the last preallocation step for the spare segment file.
    private var bytesSinceSlice = 0
    private var bytesOnDisk = 0

    /// Creates a manager for an open log.
    public init(log: consuming WriteAheadLog<D>) { self.log = log }

    /// When a retry or background work is next due, even if no new command arrives.
    public var deadline: Instant {
        if let retryAt { return retryAt }
        if isWritten || !backlog.isEmpty { return .zero }
        return isSpareReady ? .never : spareAt
    }

    /// Executes and removes the reads that need none of the writes, so that a lagging follower does not wait
    /// for another sync.
    public mutating func readAhead(of commands: inout [LogCommand], into reports: inout [LogReport])
        throws(WALError)
    {
        guard batch.isEmpty, backlog.isEmpty else { return }
        var index: Int = 0
        while index < commands.count {
            switch commands[index] {
            case .read(let replicate):
                guard replicate.range.upperBound <= log.terms.lastIndex.next else { return }
                reports.append(.read(replicate, try entries(replicate.range, maxBytes: replicate.maxBytes)))
                commands.remove(at: index)
                continue
            case .persist(let persist):
                let replacesEntries: Bool =
                    persist.entries.first.map { $0.index <= log.terms.lastIndex } ?? false
                if replacesEntries || persist.resetTo != nil { return }
            case .inspect, .compact, .resize, .stop: break
            }
            index += 1
        }
    }

    /// Writes all entries and hard states in `commands` and in the backlog, and syncs once. Returns false if
    /// `stop` arrives while the disk is full.
    ///
    /// ``finish(at:into:)`` executes the other commands afterwards.
    public mutating func write(
        _ commands: [LogCommand], at now: Instant, into reports: inout [LogReport]
    ) throws(WALError) -> Bool {
        if batch.isEmpty && backlog.isEmpty { batch = commands } else { backlog += commands }
        if let retryAt {
            if (batch + backlog).contains(where: { if case .stop = $0 { true } else { false } }) {
                return false
            }
            if now < retryAt { return true }
            self.retryAt = nil
            try freeSpace()
        }
        if batch.isEmpty { swap(&batch, &backlog) }
        guard !batch.isEmpty, !isWritten else { return true }
        do throws(WALError) {
            try writeBatch(into: &reports)
            isWritten = true
            appended = 0
        } catch {
            guard case .noSpace = error else { throw error }
            retryAt = now + Self.diskFullRetryDelay
        }
        reportSpace(into: &reports)
        return true
    }

    private mutating func writeBatch(into reports: inout [LogReport]) throws(WALError) {
        while appended < batch.count {
            if case .persist(let persist) = batch[appended] { try append(persist) }
            appended += 1
        }
        var sequence: UInt64 = 0
        var messages: [Message] = []
        for command in batch {
            guard case .persist(let persist) = command else { continue }
            sequence = persist.sequence
            messages.append(contentsOf: persist.thenSend)
        }
        guard sequence > 0 else { return }
        if isPlanted(.ignoresDiskErrors) {
            try? log.sync()
            return reports.append(.persisted(sequence: sequence, thenSend: messages))
        }
        try log.sync()
        reports.append(.persisted(sequence: sequence, thenSend: messages))
    }

    private mutating func append(_ persist: Persist) throws(WALError) {
        if let position = persist.resetTo { try log.reset(to: position, hardState: persist.hardState) }
        if persist.hardState != nil || !persist.entries.isEmpty {
            try log.append(hardState: persist.hardState, entries: persist.entries)
        }
        for entry in persist.entries { bytesSinceSlice += entry.payload.count }
    }

    /// Executes the work that follows the writes: reads, compactions and, if due, one step of preallocating
    /// the next segment file. Returns false after `stop`.
    public mutating func finish(
        at now: Instant, into reports: inout [LogReport]
    ) throws(WALError) -> Bool {
        guard retryAt == nil else { return true }
        guard isWritten else {
            if batch.isEmpty, now >= deadline { try prepareSpare(at: now, into: &reports) }
            return true
        }
        isWritten = false
        let shouldContinue = try executeOtherCommands(into: &reports)
        batch.removeAll(keepingCapacity: true)
        reportSize(into: &reports)
        // Preallocate the next segment file even under continuous writes, or the log would stall when the
        // current segment fills. Preallocate twice as fast as the log grows, so that the file is ready in
        // time.
        if !isSpareReady, !isShortOfSpace, bytesSinceSlice >= 128 << 10 {
            bytesSinceSlice = 0
            try prepareSpare(at: now, into: &reports)
        } else if !isShortOfSpace {
            spareAt = max(spareAt, now + .milliseconds(2))
        }
        return shouldContinue
    }

    private mutating func executeOtherCommands(into reports: inout [LogReport]) throws(WALError) -> Bool {
        var shouldContinue = true
        for command in batch {
            switch command {
            case .persist: break
            case .read(let replicate):
                reports.append(
                    .read(replicate, try entries(replicate.range, maxBytes: replicate.maxBytes)))
            case .inspect(let token, let range):
                reports.append(.inspected(token: token, try entries(range, maxBytes: 1 << 20)))
            case .compact(let below, let reference):
                try Self.toleratingFullDisk { () throws(WALError) in try log.compact(below: below) }
                reportSpace(into: &reports)
                reports.append(.compact(reference, firstIndex: log.terms.firstIndex))
            case .resize(let bytes): try resize(to: bytes)
            case .stop: shouldContinue = false
            }
        }
        return shouldContinue
    }

    /// Reports the log's size on disk if it has changed. The size changes only when a whole segment is added
    /// or freed.
    private mutating func reportSize(into reports: inout [LogReport]) {
        guard log.bytesOnDisk != bytesOnDisk else { return }
        bytesOnDisk = log.bytesOnDisk
        isSpareReady = false
        reports.append(.size(bytesOnDisk))
    }

    /// Executes early the commands that free space, because they are queued behind a write that needs it.
    private mutating func freeSpace() throws(WALError) {
        for command in batch + backlog {
            switch command {
            case .compact(let below, _):
                try Self.toleratingFullDisk { () throws(WALError) in try log.compactWhileFull(below: below) }
            case .resize(let bytes): try resize(to: bytes)
            case .persist, .read, .inspect, .stop: break
            }
        }
    }

    private mutating func resize(to bytes: Int) throws(WALError) {
        isSpareReady = false
        spareAt = .zero
        try Self.toleratingFullDisk { () throws(WALError) in try log.resizeSegments(to: bytes) }
    }

    private static func toleratingFullDisk(_ body: () throws(WALError) -> Void) throws(WALError) {
        do throws(WALError) {
            try body()
        } catch {
            guard case .noSpace = error else { throw error }
        }
    }

    /// Returns a prefix of the entries in `range`, or none if they are no longer in the log.
    private mutating func entries(_ range: Range<LogIndex>, maxBytes: Int) throws(WALError) -> [Entry] {
        guard range.lowerBound >= log.terms.firstIndex, range.upperBound <= log.terms.lastIndex.next,
            !range.isEmpty
        else { return [] }
        do throws(WALError) {
            return try log.entries(from: range.lowerBound, to: range.upperBound, maxBytes: maxBytes)
        } catch {
            guard case .compacted = error else { throw error }
            return []
        }
    }

    private mutating func prepareSpare(
        at now: Instant, into reports: inout [LogReport]
    ) throws(WALError) {
        let isUnfinished = try log.prepareSpare()
        reportSpace(into: &reports)
        isSpareReady = !isUnfinished && !isShortOfSpace
        // Continue soon if the spare segment file is partly preallocated. Otherwise check again only
        // occasionally.
        spareAt = now + (isUnfinished ? .milliseconds(2) : .milliseconds(500))
    }

    private mutating func reportSpace(into reports: inout [LogReport]) {
        guard log.isShortOfSpace != isShortOfSpace else { return }
        isShortOfSpace = log.isShortOfSpace
        // The log notices that space is free again only when it preallocates a spare segment, so keep trying
        // even if a spare exists.
        if isShortOfSpace { isSpareReady = false }
        reports.append(.storage(isShortOfSpace: isShortOfSpace))
    }
}

extension LogManager: Sendable where D: Sendable {}
