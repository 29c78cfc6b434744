// Discards the entries that a checkpoint or a snapshot covers.

public import Consensus
public import Primitives

extension WriteAheadLog {
    /// Syncs, then recycles the oldest segments that have no entry at or above `index`.
    ///
    /// Call it when a checkpoint of everything below `index` is durable. Only whole segments are removed, so
    /// the log usually still begins before `index`.
    public mutating func cut(below index: LogIndex) throws(WALError) {
        try sync()
        let kept = segments.indices.last { $0 > 0 && segments[$0].base.index < index && holdsBase(of: $0) }
        guard let kept else { return }
        view.forget(before: segments[kept].sequence, base: segments[kept].base)
        do {
            for _ in 0..<kept {
                // Make each removal durable in turn, so that a crash can't leave a gap.
                try folder.recycle(segments.removeFirst())
                if isPlanted(.recyclesUnsynced) { continue }
                try folder.disk.syncDirectory(folder.directory)
            }
        } catch {
            throw failed(error)
        }
        spareWasRecycled()
    }

    /// Whether the log still has the entry after which the segment was begun, so that it could begin there.
    private func holdsBase(of place: Int) -> Bool {
        let base = segments[place].base.index
        guard base > view.terms.base.index, let mark = view.mark(before: base) else { return true }
        return base <= view.terms.lastIndex && view.marks[mark].sequence < segments[place].sequence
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
            sequence: segments[segments.count - 1].sequence + 1, cluster: identity.cluster,
            node: identity.node,
            group: identity.group, base: snapshot, startsAnew: true, previous: 0, previousEnd: 0)
        var batch = Batch(header, capacity: limits.segmentBytes, identity: identity)
        batch.append(hardState: state)
        if isPlanted(.leavesHardStateBehind) {
            batch = Batch(header, capacity: limits.segmentBytes, identity: identity)
        }
        batch.close()
        do {
            let segment = try folder.put(batch)
            let old = segments
            segments = [segment]
            batch.becameDurable()
            tail = batch
            unwritten = []
            view = LogView(after: snapshot)
            view.hardState = state
            for segment in old { try folder.recycle(segment) }
            try folder.disk.syncDirectory(folder.directory)
        } catch {
            throw failed(error)
        }
        spareWasRecycled()
    }
}
