// The shared reader, which scans each new change once and sends it to all synced (up-to-date) watch streams.

public import Primitives
public import Store

extension WatchTable {
    /// Sends new changes, catch-up data and heartbeats to the streams. One call does a bounded amount of
    /// work. If work remains, ``deadline`` is ``Instant/zero``, which asks for another call at once.
    public mutating func step(
        _ keyspace: Keyspace, at now: Instant, wall: WallTime, into effects: inout [WatchEffect]
    ) {
        freeEmptyGroups(ranges: limits.removalsPerStep)
        guard count > 0 else { return }
        if encoder.history == nil { encoder.history = keyspace.positionHistory }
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
        var pass: SharedPass = SharedPass(batches: exchange(&spareBatches, with: [:]))
        defer {
            deliverAll(&pass, at: now, into: &effects)
            spareBatches = pass.batches
        }
        while changeIndex < indices.upperBound {
            guard changeIndex - indices.lowerBound < limits.sharedChanges else {
                isLate = true
                return
            }
            let end = keyspace.endOfRevision(at: changeIndex)
            let revision = keyspace.changeRevision(at: changeIndex)
            if end - changeIndex > limits.sharedChanges {
                deliverAll(&pass, at: now, into: &effects)
                deferLargeRevision(changeIndex..<end, of: revision, in: keyspace)
            } else {
                broadcast(changeIndex..<end, of: revision, in: keyspace, &pass, at: now, into: &effects)
            }
            frontier = revision
            changeIndex = end
            if !ahead.isEmpty, let slots = ahead.removeValue(forKey: revision.next) {
                deliverAll(&pass, at: now, into: &effects)
                slots.forEach { join($0) }
            }
        }
        isLate = false
    }

    /// Marks all synced streams as unsynced and moves the shared reader to `revision`.
    private mutating func unsyncAll(upTo revision: Revision) {
        let next = frontier.next
        frontier = revision
        for groupIndex in groups.indices { unsync(group: groupIndex, at: next) }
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
                unsync(group: groupIndex, at: revision)
            }
        }
    }

    private mutating func unsync(group: Int, at revision: Revision) {
        for slot in exchange(&groups[group].synced, with: []) { fallBehind(slot, revision) }
    }

    private mutating func fallBehind(_ slot: UInt32, _ revision: Revision) {
        watchers[Int(slot)].next = revision
        watchers[Int(slot)].done = 0
        startCatchUp(slot, .unsynced)
    }

    /// Adds one revision to the batches of the matching groups. After the step's last write, the remaining
    /// streams move to catch-up readers, so that a large fan-out cannot delay the shared reader.
    private mutating func broadcast(
        _ indices: Range<Int>, of revision: Revision, in keyspace: Keyspace, _ pass: inout SharedPass,
        at now: Instant, into effects: inout [WatchEffect]
    ) {
        let found = matchingGroups(indices, in: keyspace)
        guard !found.isEmpty else { return }
        var written: [ChunkKey: [UInt8]] = [:]
        for (number, selection) in found {
            let group = groups[Int(number)]
            let mayWrite: Bool = pass.writes < limits.sharedChunks
            guard mayWrite || pass.batches[number] != nil,
                keyspace.cost(of: selection, for: group.filter) <= limits.line
            else {
                deliver(pass.batches.removeValue(forKey: number), to: number, at: now, into: &effects)
                unsync(group: Int(number), at: revision)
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
            let maxBytes: Int = batchLimit(streams: group.synced.count)
            if pass.batches[number]?.append(chunk, maxBytes: maxBytes) == true { continue }
            deliver(pass.batches.removeValue(forKey: number), to: number, at: now, into: &effects)
            guard mayWrite else {
                unsync(group: Int(number), at: revision)
                continue
            }
            pass.writes += group.synced.count
            // For a single stream, a batch would only add a copy.
            if group.synced.count > 1 {
                pass.batches[number] = RevisionBatch(chunk, of: revision)
            } else {
                deliver(RevisionBatch(chunk, of: revision), to: number, at: now, into: &effects)
            }
        }
    }

    /// A batch fits beside the half of a stream's buffer that may be used without a report.
    private func batchLimit(streams: Int) -> Int { min(unsentLimit / 4, limits.batchBytes / streams) }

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
        return encoder.lines(selection, of: revision, for: filter, in: keyspace)
    }

    private mutating func deliverAll(
        _ pass: inout SharedPass, at now: Instant, into effects: inout [WatchEffect]
    ) {
        guard !pass.batches.isEmpty else { return }
        for number in pass.batches.keys.sorted() {
            deliver(pass.batches.removeValue(forKey: number), to: number, at: now, into: &effects)
        }
    }

    private mutating func deliver(
        _ batch: RevisionBatch?, to number: UInt32, at now: Instant, into effects: inout [WatchEffect]
    ) {
        guard let batch else { return }
        let slots = groups[Int(number)].synced
        var slow: [UInt32] = []
        // The streams whose revision limit ends them within the batch.
        var ending: [UInt32] = []
        for slot in slots {
            if watchers[Int(slot)].remainingRevisions < batch.count {
                ending.append(slot)
            } else if canSend(slot, batch.bytes.count) {
                send(batch.bytes, to: slot, at: now, into: &effects)
                counters.chunks += UInt64(batch.count)
                _ = countSent(revisions: batch.count, to: slot, into: &effects)
            } else {
                slow.append(slot)
            }
        }
        guard !slow.isEmpty || !ending.isEmpty else { return }
        let skipped: Set<UInt32> = Set(slow + ending)
        groups[Int(number)].synced.removeAll { skipped.contains($0) }
        for slot in ending { fallBehind(slot, batch.first) }
        for slot in slow {
            watchers[Int(slot)].next = batch.first
            if isPlanted(.watchLosesWhenSlow) { watchers[Int(slot)].next = batch.first.next }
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
