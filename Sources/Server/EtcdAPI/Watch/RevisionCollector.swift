import Primitives
import Store

/// Collects a watcher's events of one large revision in several steps. Equal watchers share them.
final class RevisionCollector {
    private let owner: Watcher
    private let revision: Revision
    /// The remaining changes, relative to the revision's first, because a compaction shifts their indices.
    private var offsets: ArraySlice<Int>
    private var events: [WatchEvent] = []

    init(_ changes: Range<Int>, for watcher: Watcher, in keyspace: Keyspace) {
        let part: Range<Int> = keyspace.changeIndices(in: watcher.range, among: changes)
        owner = watcher
        revision = keyspace.changeRevision(at: changes.lowerBound)
        offsets = (keyspace.writeOrder(of: part) ?? Array(part)).map { $0 - changes.lowerBound }[...]
        events.reserveCapacity(part.count)
    }

    var isInUse: Bool {
        !offsets.isEmpty && !owner.isRemoved && owner.next <= revision && owner.call.hasCapacity
    }

    func serves(_ watcher: Watcher, at revision: Revision) -> Bool {
        revision == self.revision && watcher.range == owner.range && watcher.omitsPuts == owner.omitsPuts
            && watcher.omitsDeletes == owner.omitsDeletes && watcher.wantsPrevious == owner.wantsPrevious
    }

    /// Returns the events once they are complete.
    func advance(_ changes: Range<Int>, for watcher: Watcher, in keyspace: Keyspace, _ budget: inout Int)
        -> [WatchEvent]?
    {
        while budget > 0, let offset = offsets.popFirst() {
            budget -= 1
            let position: Int = changes.lowerBound + offset
            let change: Change = keyspace.change(at: position)
            guard watcher.accepts(change) else { continue }
            events.append(
                WatchEvent(change, at: position, in: keyspace, wantsPrevious: watcher.wantsPrevious))
        }
        guard offsets.isEmpty else { return nil }
        budget -= events.count
        return events
    }
}
