public import Consensus
import Primitives

/// The write-ahead log of one consensus group: entries and hard state, durable after ``sync()``.
///
/// Use it from one thread. Any call may block on the disk. <doc:LogFormat> describes the format and recovery.
public struct WriteAheadLog<D: Disk>: ~Copyable {
    /// The result of recovery when the log was opened.
    public let recovered: Recovered
    /// Whether the disk is too full to preallocate the next segment, so that client writes should be
    /// rejected. The rest of the current segment is then reserved for Raft. ``prepareSpare()`` detects when
    /// space is free again.
    public private(set) var isShortOfSpace = false

    let identity: DirectoryIdentity
    /// Never assigned again, but with `let` Swift 6.3 crashes when it compiles for ThreadSanitizer.
    var files: LogFiles<D>
    var limits: Limits { files.directory.limits }
    /// The unwritten records of segments that are now full, one batch per segment, oldest first.
    var unwritten: [Batch] = []
    /// The write buffer that receives the next record.
    var tail: Batch
    var metadata: LogMetadata
    /// Stays in the trailers until the log has passed it, so that a restart does not forget it.
    var lostTail: LogPosition?
    private var isUsable = true

    /// Creates the first segment of a new log in a directory that has none. It is durable on return.
    public static func create(
        disk: D, directory: String, identity: DirectoryIdentity, limits: Limits = Limits()
    ) throws(WALError) {
        let extents: ExtentWriter = ExtentWriter(
            directory: directory, salt: identity.salt, recorded: nil, trailer: nil)
        let files: LogFiles<D> = LogFiles(
            [], in: SegmentDirectory(disk: disk, directory: directory, limits: limits, extents: extents))
        let names = try withWALError { () throws(DiskError) in try disk.list(directory) }
        guard !names.contains(where: { SegmentDirectory<D>.number(in: $0, suffix: ".log") != nil }) else {
            throw .alreadyExists(directory: directory)
        }
        let header = SegmentHeader(
            sequence: 1, cluster: identity.cluster, node: identity.node, group: identity.group, base: .origin,
            isReset: true, previous: 0, previousEnd: 0)
        let batch = Batch(header, capacity: limits.segmentBytes, identity: identity)
        try withWALError { () throws(DiskError) in
            try files.directory.cleanUp(names)
            while try !files.directory.prepareSlice() {}
            files.segments = [try files.directory.createSegment(batch)]
        }
    }

    /// Reads the log without changing it.
    public static func recover(
        disk: D, directory: String, identity: DirectoryIdentity, limits: Limits = Limits()
    ) throws(WALError) -> Recovered {
        let recovery = try LogRecovery(disk: disk, directory: directory, identity: identity, limits: limits)
        recovery.close()
        return recovery.recovered
    }

    /// Recovers the log and makes it ready for appending. Throws ``WALError/absent(directory:)`` if there is
    /// none, ``WALError/corrupt(file:offset:reason:)`` if something that was durable is missing.
    public init(
        disk: D, directory: String, identity: DirectoryIdentity, limits: Limits = Limits()
    ) throws(WALError) {
        let recovery = try LogRecovery(disk: disk, directory: directory, identity: identity, limits: limits)
        let extents: ExtentWriter = ExtentWriter(
            directory: directory, salt: identity.salt, recorded: recovery.recorded, trailer: recovery.trailer)
        let files: LogFiles<D> = LogFiles(
            recovery.segments,
            in: SegmentDirectory(disk: disk, directory: directory, limits: limits, extents: extents))
        var tail = Self.continuation(of: recovery, identity: identity, limits: limits)
        try withWALError { () throws(DiskError) in
            try files.directory.cleanUp(recovery.names)
            if !tail.isNew { try Self.writeRestart(&tail, after: recovery, to: files) }
            for segment in recovery.obsolete { try files.directory.recycle(segment) }
            if !recovery.obsolete.isEmpty { try disk.syncDirectory(directory) }
        }
        self.identity = identity
        self.tail = tail
        self.files = files
        metadata = recovery.metadata
        lostTail = recovery.lostTail
        recovered = recovery.recovered
    }

    private static func writeRestart(
        _ batch: inout Batch, after recovery: LogRecovery<D>, to files: LogFiles<D>
    )
        throws(DiskError)
    {
        batch.close()
        batch.promise = recovery.metadata.promise(lostTail: recovery.lostTail)
        let file: DiskFile = files.segments[files.segments.count - 1].file
        do {
            try files.directory.write(batch, to: file)
            try files.directory.disk.sync(file)
            batch.becameDurable()
            try files.directory.recordDurable(batch.sequence, end: batch.end)
        } catch {
            // A node must start on a full disk, even if it has no extent file yet. The next sync retries.
            guard error.isNoSpace else { throw error }
        }
    }

    /// Returns the write buffer to use after recovery. It continues the newest segment with a restart record,
    /// which marks where writing resumed, or starts a new segment if that record doesn't fit.
    private static func continuation(
        of recovery: LogRecovery<D>, identity: DirectoryIdentity, limits: Limits
    ) -> Batch {
        let newest = recovery.segments[recovery.segments.count - 1]
        let start = aligned(recovery.end, to: SegmentHeader.byteCount)
        // After a loss, start a new segment. Otherwise every later startup would detect the same loss again.
        guard start < newest.size - LogExtent.trailerBytes, recovery.loss == nil else {
            // A small segment shows that the disk had no space for one of the usual size.
            var limits: Limits = limits
            if recovery.loss == nil { limits.segmentBytes = min(limits.segmentBytes, newest.size) }
            return successor(
                of: newest.sequence, end: recovery.end, chain: recovery.chain, metadata: recovery.metadata,
                needing: 0,
                identity: identity, limits: limits)
        }
        var batch = Batch(
            sequence: newest.sequence, capacity: newest.size, base: newest.base, identity: identity,
            offset: start, chain: recovery.chain)
        batch.durableEnd = recovery.end
        batch.appendRestart()
        // The term and the vote may have come from the trailer.
        if let state = recovery.metadata.hardState { batch.append(hardState: state) }
        return batch
    }

    /// Closes the log's files. Pending data is discarded.
    public consuming func close() {}

    /// The terms of the log's entries, pending ones included.
    public var terms: LogTerms { metadata.terms }
    /// The hard state last appended.
    public var hardState: HardState { metadata.hardState ?? HardState() }
    /// The size of the log's segments on disk, in bytes.
    public var bytesOnDisk: Int { files.segments.reduce(0) { $0 + $1.size } }
    /// The number of bytes appended since the last sync.
    public var bytesPending: Int { unwritten.reduce(tail.bytes.count) { $0 + $1.bytes.count } }

    /// Buffers entries and a hard state for the next ``sync()``, without disk I/O.
    ///
    /// An entry replaces those at its index and above. Traps if the entries leave a gap or replace committed
    /// ones. A commit index beyond the log's end is clamped to it.
    public mutating func append(hardState: HardState? = nil, entries: [Entry] = []) throws(WALError) {
        try checkUsable()
        for entry in entries {
            precondition(
                entry.index <= metadata.terms.lastIndex.next && entry.index > self.hardState.commit,
                "can't append entry \(entry.index): it would leave a gap or replace a committed entry "
                    + "(last position \(metadata.terms.last), commit index \(self.hardState.commit))"
            )
            let size = RecordHeader.recordBytes(payload: entry.payload.count)
            if size > tail.remainingCapacity { rollOver(needing: size) }
            let mark = LogMetadata.Mark(
                index: entry.index, sequence: tail.sequence, offset: tail.end, chain: tail.chain)
            tail.append(entry: entry)
            metadata.add(
                index: entry.index, term: entry.term, at: mark, bytes: size, spacing: limits.markSpacing)
        }
        if let lostTail, !entries.isEmpty, metadata.terms.last.isAtLeastAsUpToDate(as: lostTail) {
            self.lostTail = nil
        }
        guard var state = hardState else { return }
        state.commit = min(state.commit, metadata.terms.lastIndex)
        guard state != metadata.hardState else { return }
        if RecordHeader.recordBytes(payload: 8) > tail.remainingCapacity { rollOver(needing: 0) }
        tail.append(hardState: state)
        metadata.hardState = state
    }

    /// Makes all appended data durable, with one sync, or more at a segment boundary.
    ///
    /// Throws ``WALError/noSpace(_:)`` if there is no space for a needed segment. The pending data must then
    /// not be acknowledged, and the call may be retried. After any other error the log is unusable.
    public mutating func sync() throws(WALError) {
        try checkUsable()
        closeTail()
        do {
            while let batch = unwritten.first {
                try write(batch)
                unwritten.removeFirst()
            }
            if tail.isNew {
                try addSegment(tail)
            } else if !tail.bytes.isEmpty {
                let file = files.segments[files.segments.count - 1].file
                try files.directory.write(tail, to: file)
                if isPlanted(.doesNotSync) { return tail.becameDurable() }
                if isPlanted(.doesNotSyncHardState), tail.bytes.count <= SegmentHeader.byteCount {
                    return tail.becameDurable()
                }
                try files.directory.disk.sync(file)
            }
            tail.becameDurable()
            try files.directory.recordDurable(tail.sequence, end: tail.end)
        } catch {
            if isPlanted(.believesFailedSync), error.operation == .sync, unwritten.isEmpty, !tail.isNew {
                return tail.becameDurable()
            }
            throw failed(error)
        }
    }

    private mutating func write(_ batch: Batch) throws(DiskError) {
        if batch.isNew { return try addSegment(batch) }
        let file = files.segments[files.segments.count - 1].file
        try files.directory.write(batch, to: file)
        try files.directory.disk.sync(file)
    }

    private mutating func closeTail() {
        tail.close()
        tail.promise = metadata.promise(lostTail: lostTail)
    }

    /// Preallocates one chunk of the next segment file (the spare), so that appends never wait long for a new
    /// segment. Call it when idle. Returns whether more work remains.
    ///
    /// If the disk is full, it returns false and sets ``isShortOfSpace``, and the next call starts over.
    public mutating func prepareSpare() throws(WALError) -> Bool {
        try checkUsable()
        do {
            let isReady = try files.directory.prepareSlice()
            if isPlanted(.staysShortOfSpace) { return !isReady }
            if isReady { isShortOfSpace = false }
            return !isReady
        } catch {
            if error.isNoSpace { try? files.directory.abandonPreparing() }
            let failure = failed(error)
            guard case .noSpace = failure else { throw failure }
            return false
        }
    }

    // MARK: - Segments

    /// Changes the size of future segments, which frees the spares. A larger current segment ends early if
    /// there is space for the next one, which frees its unused part too.
    public mutating func resizeSegments(to bytes: Int) throws(WALError) {
        try checkUsable()
        do {
            try files.directory.setSegmentBytes(bytes)
        } catch {
            throw failed(error)
        }
        guard tail.capacity > bytes, bytesPending == 0 else { return }
        while try prepareSpare() {}
        guard !files.directory.spares.isEmpty else { return }
        let end: Int = aligned(tail.end, to: SegmentHeader.byteCount)
        rollOver(needing: 0)
        try sync()
        do {
            try files.segments[files.segments.count - 2].truncate(to: end, on: files.directory.disk)
        } catch {
            throw failed(error)
        }
    }

    private mutating func addSegment(_ batch: Batch) throws(DiskError) {
        let segment: Segment = try files.directory.createSegment(batch)
        files.segments[files.segments.count - 1].close(on: files.directory.disk)
        files.segments.append(segment)
    }

    private mutating func rollOver(needing size: Int) {
        closeTail()
        var end = tail.end
        if isPlanted(.wrongEndOfSegment) { end = tail.offset }
        let next = Self.successor(
            of: tail.sequence, end: end, chain: tail.chain, metadata: metadata, needing: size,
            identity: identity,
            limits: limits)
        if !tail.bytes.isEmpty { unwritten.append(tail) }
        tail = next
    }

    private static func successor(
        of sequence: UInt64, end: Int, chain: UInt32, metadata: LogMetadata, needing size: Int,
        identity: DirectoryIdentity,
        limits: Limits
    ) -> Batch {
        let header = SegmentHeader(
            sequence: sequence + 1, cluster: identity.cluster, node: identity.node, group: identity.group,
            base: metadata.terms.last, isReset: false, previous: chain, previousEnd: end)
        let minimumSize =
            SegmentHeader.byteCount + RecordHeader.recordBytes(payload: 8) + size + LogExtent.trailerBytes
        let capacity = max(limits.segmentBytes, aligned(minimumSize, to: SegmentHeader.byteCount))
        var batch = Batch(header, capacity: capacity, identity: identity)
        if isPlanted(.leavesHardStateBehind) { return batch }
        if let state = metadata.hardState { batch.append(hardState: state) }
        return batch
    }

    func checkUsable() throws(WALError) {
        guard isUsable else { throw .unusable }
    }

    /// Converts a disk error and updates the log's state. Only a full disk is recoverable.
    mutating func failed(_ error: DiskError) -> WALError {
        if error.isNoSpace {
            isShortOfSpace = true
            return .noSpace(error)
        }
        isUsable = false
        return .disk(error)
    }

    mutating func spareWasRecycled() {
        if isPlanted(.staysShortOfSpace) { return }
        if !files.directory.spares.isEmpty { isShortOfSpace = false }
    }
}

/// The log has no shared mutable state, so it may be created on one thread and used on another.
extension WriteAheadLog: Sendable where D: Sendable {}
