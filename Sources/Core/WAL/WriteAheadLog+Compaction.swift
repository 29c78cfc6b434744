// Discards the entries that a checkpoint or a snapshot covers.

public import Consensus
public import Primitives

extension WriteAheadLog {
    /// Syncs, then recycles the oldest segments that have no entry at or above `index`.
    ///
    /// Call it when a checkpoint of everything below `index` is durable. Only whole segments are removed, so
    /// the log usually still begins before `index`.
    public mutating func compact(below index: LogIndex) throws(WALError) {
        try sync()
        try removeSegments(below: index)
    }

    /// Compacts without a sync, for a log whose pending data waits for the space that this frees.
    public mutating func compactWhileFull(below index: LogIndex) throws(WALError) {
        try checkUsable()
        // Later appends may still replace uncommitted entries.
        try removeSegments(below: min(index, hardState.commit.next))
    }

    private mutating func removeSegments(below index: LogIndex) throws(WALError) {
        let firstRetained = files.segments.indices.last {
            $0 > 0 && files.segments[$0].base.index < index && containsBase(of: $0)
        }
        guard let firstRetained else { return }
        metadata.removeSegments(
            before: files.segments[firstRetained].sequence, base: files.segments[firstRetained].base)
        do {
            for _ in 0..<firstRetained {
                // Make each removal durable in turn, so that a crash can't leave a gap.
                try files.directory.recycle(files.segments.removeFirst())
                if isPlanted(.recyclesUnsynced) { continue }
                try files.directory.disk.syncDirectory(files.directory.directory)
            }
        } catch {
            throw failed(error)
        }
        spareWasRecycled()
    }

    /// Whether the log still contains the entry just before the segment at `position`. Only then can the
    /// older segments be removed.
    private func containsBase(of position: Int) -> Bool {
        let base = files.segments[position].base.index
        guard base > metadata.terms.base.index, let mark = metadata.mark(before: base) else { return true }
        return base <= metadata.terms.lastIndex
            && metadata.marks[mark].sequence < files.segments[position].sequence
    }

    /// Atomically restarts the log after an installed snapshot: a crash leaves either the old log or the new
    /// one.
    ///
    /// All entries are discarded, including pending ones. The hard state is kept unless a new one is given.
    /// The snapshot must already be durable. The reset is durable on return.
    public mutating func reset(to snapshot: LogPosition, hardState: HardState? = nil) throws(WALError) {
        try checkUsable()
        var state = hardState ?? self.hardState
        state.commit = min(state.commit, snapshot.index)
        let header = SegmentHeader(
            sequence: files.segments[files.segments.count - 1].sequence + 1, cluster: identity.cluster,
            node: identity.node,
            group: identity.group, base: snapshot, isReset: true, previous: 0, previousEnd: 0)
        var batch = Batch(header, capacity: limits.segmentBytes, identity: identity)
        batch.append(hardState: state)
        if isPlanted(.leavesHardStateBehind) {
            batch = Batch(header, capacity: limits.segmentBytes, identity: identity)
        }
        batch.close()
        let lostTail: LogPosition? = lostTail.flatMap { snapshot.isAtLeastAsUpToDate(as: $0) ? nil : $0 }
        batch.promise = Promise(last: lostTail ?? snapshot, term: state.term, vote: state.vote)
        do {
            let segment = try files.directory.createSegment(batch)
            let old = files.segments
            files.segments = [segment]
            batch.becameDurable()
            tail = batch
            unwritten = []
            metadata = LogMetadata(after: snapshot)
            metadata.hardState = state
            self.lostTail = lostTail
            for segment in old { try files.directory.recycle(segment) }
            try files.directory.disk.syncDirectory(files.directory.directory)
        } catch {
            throw failed(error)
        }
        spareWasRecycled()
    }
}
