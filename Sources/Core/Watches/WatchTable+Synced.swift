// The shared reader, which scans each new change once and sends it to all synced (up-to-date) watch streams.

public import Primitives
public import Store
import WatchProtocol

extension WatchTable {
    /// Sends new changes, catch-up data and heartbeats to the streams. One call does a bounded amount of
    /// work. If work remains, ``deadline`` is ``Instant/zero``, which asks for another call at once.
    public mutating func step(
        _ keyspace: Keyspace, at now: Instant, wall: WallTime, into effects: inout [WatchEffect]
    ) {
        freeEmptyGroups(ranges: limits.removalsPerStep)
        guard count > 0 else { return }
        if frontier < keyspace.revision { advanceSharedReader(keyspace, at: now, into: &effects) }
        if !queue.isEmpty { runCatchUpReaders(keyspace, at: now, wall: wall, into: &effects) }
        if wheel.deadline <= now { handleDeadlines(at: now, wall: wall, into: &effects) }
    }

    /// Sends new revisions to the synced streams.
    private mutating func advanceSharedReader(
        _ keyspace: Keyspace, at now: Instant, into effects: inout [WatchEffect]
    ) {
        guard case .success(let indices) = keyspace.changeIndices(from: frontier.next) else {
            // The revision that the shared reader needs next was compacted, because a Raft snapshot replaced
            // the store. Hand all streams to catch-up readers, which detect whether their own next revision
            // was compacted.
            isLate = false
            return unsyncAll(upTo: keyspace.revision)
        }
        var changeIndex = indices.lowerBound
        let limit = counters.chunks + UInt64(limits.sharedChunks)
        while changeIndex < indices.upperBound {
            guard changeIndex - indices.lowerBound < limits.sharedChanges else {
                isLate = true
                return
            }
            let end = keyspace.endOfRevision(at: changeIndex)
            let revision = keyspace.changeRevision(at: changeIndex)
            if end - changeIndex > limits.sharedChanges {
                deferLargeRevision(changeIndex..<end, of: revision, in: keyspace)
            } else {
                broadcast(changeIndex..<end, of: revision, in: keyspace, upTo: limit, at: now, into: &effects)
            }
            frontier = revision
            changeIndex = end
            if !ahead.isEmpty, let slots = ahead.removeValue(forKey: revision.next) {
                slots.forEach { join($0) }
            }
        }
        isLate = false
    }

    /// Marks all synced streams as unsynced and moves the shared reader to `revision`.
    private mutating func unsyncAll(upTo revision: Revision) {
        let next = frontier.next
        frontier = revision
        for groupIndex in groups.indices {
            let slots = groups[groupIndex].synced
            groups[groupIndex].synced = []
            for slot in slots {
                watchers[Int(slot)].next = next
                watchers[Int(slot)].done = 0
                startCatchUp(slot, .unsynced)
            }
        }
        for begin in ahead.keys.sorted() where begin <= revision.next {
            ahead.removeValue(forKey: begin)?.forEach { join($0) }
        }
    }

    /// Makes the shared reader skip a revision with very many changes. Each stream that the revision may
    /// affect reads it gradually with its own catch-up reader instead.
    private mutating func deferLargeRevision(
        _ indices: Range<Int>, of revision: Revision, in keyspace: Keyspace
    ) {
        for groupIndex in groups.indices where !groups[groupIndex].synced.isEmpty {
            let parts = groups[groupIndex].filter.parts
            if parts.contains(where: { keyspace.hasChange(in: $0.range, indices) }) {
                let slots = groups[groupIndex].synced
                groups[groupIndex].synced = []
                for slot in slots { fallBehind(slot, revision, isSlow: false) }
            }
        }
    }

    private mutating func fallBehind(_ slot: UInt32, _ revision: Revision, isSlow: Bool) {
        watchers[Int(slot)].next = revision
        watchers[Int(slot)].done = 0
        if isSlow { counters.fellBehind += 1 }
        startCatchUp(slot, .unsynced)
    }

    /// Sends one revision to the matching up-to-date streams. After `limit` chunks in total, the remaining
    /// streams move to catch-up readers, so that a large fan-out cannot delay the shared reader.
    private mutating func broadcast(
        _ indices: Range<Int>, of revision: Revision, in keyspace: Keyspace, upTo limit: UInt64,
        at now: Instant, into effects: inout [WatchEffect]
    ) {
        let found = matchingGroups(indices, in: keyspace)
        guard !found.isEmpty else { return }
        var written: [ChunkKey: [UInt8]] = [:]
        for (number, selection) in found {
            let group = groups[Int(number)]
            guard counters.chunks < limit, keyspace.cost(of: selection, for: group.filter) <= limits.line
            else {
                // Either this step has sent its maximum number of chunks, or the changes need more than one
                // chunk. Move the group's streams to catch-up readers.
                groups[Int(number)].synced = []
                for slot in group.synced { fallBehind(slot, revision, isSlow: false) }
                continue
            }
            let chunk: [UInt8]
            if found.count == 1 {
                chunk = write(selection, revision, group.filter, keyspace)
            } else {
                let name = ChunkKey(selection, group.filter)
                chunk = written[name] ?? write(selection, revision, group.filter, keyspace)
                written[name] = chunk
            }
            if group.count > 1 {
                chunkCache.insert(
                    chunk, ChunkCache.Key(group: group.serial, revision: revision), limit: limits.chunkCache)
            }
            deliver(chunk, of: revision, to: number, at: now, into: &effects)
        }
    }

    /// Returns the groups (streams with the same filter) that are up to date and match some of these changes,
    /// each with its matching changes.
    private func matchingGroups(
        _ indices: Range<Int>, in keyspace: Keyspace
    ) -> [(audience: UInt32, selection: Selection)] {
        var hits: [(watch: RangeIndex.Watch, place: Int)] = []
        for changeIndex in indices {
            let change = keyspace.change(at: changeIndex)
            index.forEach(change.key) { watch in
                let group = groups[Int(watch.group)]
                guard !group.synced.isEmpty, group.filter.parts[Int(watch.part)].matches(change) else {
                    return
                }
                hits.append((watch, changeIndex))
            }
        }
        if hits.count > 1 {
            hits.sort { a, b in
                if a.watch.group != b.watch.group { return a.watch.group < b.watch.group }
                if a.watch.part != b.watch.part { return a.watch.part < b.watch.part }
                return a.place < b.place
            }
        }
        var found: [(audience: UInt32, selection: Selection)] = []
        for (watch, changeIndex) in hits {
            if found.last?.audience != watch.group { found.append((watch.group, Selection())) }
            found[found.count - 1].selection.hits.append(
                .init(part: Int(watch.part), changeIndex: changeIndex))
        }
        return found
    }

    mutating func write(
        _ selection: Selection, _ revision: Revision, _ filter: WatchFilter, _ keyspace: Keyspace
    ) -> [UInt8] {
        counters.written += 1
        return WatchEncoder.lines(selection, of: revision, for: filter, in: keyspace)
    }

    private mutating func deliver(
        _ chunk: [UInt8], of revision: Revision, to number: UInt32, at now: Instant,
        into effects: inout [WatchEffect]
    ) {
        let slots = groups[Int(number)].synced
        var slow: [UInt32] = []
        for slot in slots {
            guard canSend(slot, chunk.count) else {
                slow.append(slot)
                continue
            }
            send(chunk, to: slot, at: now, into: &effects)
            counters.chunks += 1
            _ = countSentRevision(to: slot, into: &effects)
        }
        guard !slow.isEmpty else { return }
        let slowSlots = Set(slow)
        groups[Int(number)].synced.removeAll { slowSlots.contains($0) }
        for slot in slow {
            watchers[Int(slot)].next = revision
            if isPlanted(.watchLosesWhenSlow) { watchers[Int(slot)].next = revision.next }
            watchers[Int(slot)].done = 0
            watchers[Int(slot)].state = .unsynced
            unsyncedCount += 1
            counters.fellBehind += 1
            requestReport(for: slot)
        }
    }
}

/// A cache key for an encoded chunk: everything that determines the bytes sent for one revision.
private struct ChunkKey: Hashable {
    struct Part: Hashable {
        var id: String?
        var isKeysOnly: Bool
        var withPrevious: Bool
        var indices: [Int]
    }

    var format: WatchFormat
    var parts: [Part] = []

    init(_ selection: Selection, _ filter: WatchFilter) {
        format = filter.format
        var last: Int?
        for hit in selection.hits {
            if hit.part != last {
                let part = filter.parts[hit.part]
                parts.append(
                    Part(
                        id: part.id, isKeysOnly: part.isKeysOnly, withPrevious: part.withPrevious, indices: []
                    )
                )
                last = hit.part
            }
            parts[parts.count - 1].indices.append(hit.changeIndex)
        }
    }
}

extension Keyspace {
    /// Returns the approximate encoded size of some changes.
    func cost(of selection: Selection, for filter: WatchFilter) -> Int {
        selection.hits.reduce(0) { $0 + cost(of: $1, for: filter) }
    }

    func cost(of hit: Selection.Hit, for filter: WatchFilter) -> Int {
        let part = filter.parts[hit.part]
        let row = change(at: hit.changeIndex).row
        var cost = 100 + row.keyCount
        if !part.isKeysOnly { cost += row.valueCount }
        if part.withPrevious, let previous = previousRow(at: hit.changeIndex) {
            cost += 100 + previous.keyCount + (part.isKeysOnly ? 0 : previous.valueCount)
        }
        return cost
    }

    /// Returns whether any change of one revision is in the range. The changes are sorted by key.
    func hasChange(in range: KeyRange, _ indices: Range<Int>) -> Bool {
        var (low, high) = (indices.lowerBound, indices.upperBound)
        while low < high {
            let middle = (low + high) / 2
            if change(at: middle).key.lexicographicallyPrecedes(range.start) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low < indices.upperBound && range.contains(change(at: low).key)
    }
}
