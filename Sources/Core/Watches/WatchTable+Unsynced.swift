// A catch-up reader serves one watch stream that starts at a past revision, starts with a snapshot, or fell
// behind. The readers run round-robin, each doing a bounded amount of work (a slice) at a time. A stream ends
// if the changes that it needs have been compacted.

import Primitives
import Store

/// Reads a stream's initial items incrementally from a copy of the keyspace.
struct SnapshotReader: Sendable {
    let keyspace: Keyspace
    /// The index of the range that is being read.
    var part = 0
    /// The last key sent from the range at index `part`.
    var last: [UInt8]?
}

/// The bytes and changes that catch-up readers may still process in the current call of `step`.
private struct Budget {
    var bytes: Int
    var changes: Int
    var isSpent: Bool { bytes <= 0 || changes <= 0 }
}

/// The reason that a catch-up reader stopped sending.
private enum SliceEnd {
    /// The reader used up its work budget, and more data remains.
    case more
    /// The stream's send buffer is full, so the client must read some data first.
    case full
    /// The stream has ended, or no longer needs this catch-up reader.
    case finished
}

extension WatchTable {
    /// Runs the catch-up readers of the queued streams round-robin, until the byte and change limits of this
    /// step are reached.
    mutating func runCatchUpReaders(
        _ keyspace: Keyspace, at now: Instant, wall: WallTime, into effects: inout [WatchEffect]
    ) {
        var budget = Budget(bytes: limits.catchUpBytes, changes: limits.catchUpChanges)
        for _ in 0..<queue.count {
            guard !budget.isSpent, let slot = queue.next() else { return }
            watchers[Int(slot)].isQueued = false
            var slice = Budget(
                bytes: min(limits.slice, budget.bytes), changes: min(limits.sliceChanges, budget.changes))
            let before = slice
            let end: SliceEnd
            switch watchers[Int(slot)].state {
            case .unsynced: end = readChanges(slot, keyspace, &slice, at: now, into: &effects)
            case .snapshot: end = readItems(slot, &slice, at: now, wall: wall, into: &effects)
            case .free, .synced, .ahead: end = .finished
            }
            budget.bytes -= before.bytes - slice.bytes
            // Charge one extra change per stream, so that visiting streams uses up the budget even when
            // nothing is read.
            budget.changes -= before.changes - slice.changes + 1
            switch end {
            case .more: enqueue(slot)
            case .full: requestReport(for: slot)
            case .finished: break
            }
        }
    }

    // MARK: Items

    private mutating func readItems(
        _ slot: UInt32, _ slice: inout Budget, at now: Instant, wall: WallTime,
        into effects: inout [WatchEffect]
    ) -> SliceEnd {
        guard var reader = snapshots[slot] else {
            preconditionFailure("a watch stream that is sending its initial snapshot has no snapshot reader")
        }
        let filter = filter(of: slot)
        while reader.part < filter.parts.count {
            if slice.isSpent { return .more }
            let part = filter.parts[reader.part]
            var rows: [Row] = []
            var (bytes, more) = (0, false)
            _ = reader.keyspace.forEach(
                in: part.range, after: reader.last, withValues: !part.isKeysOnly
            ) { row in
                guard bytes < limits.slice, rows.count < limits.sliceChanges else {
                    more = true
                    return false
                }
                bytes += 100 + row.keyCount + (part.isKeysOnly ? 0 : row.valueCount)
                rows.append(row)
                return true
            }
            slice.changes -= rows.count
            if !rows.isEmpty {
                let chunk = encoder.items(rows, at: reader.keyspace.revision, of: part, filter.format)
                slice.bytes -= chunk.count
                guard checkCapacity(slot, chunk.count) else { return .full }
                send(chunk, to: slot, at: now, into: &effects)
            }
            reader.last = more ? rows.last?.key : nil
            if !more { reader.part += 1 }
            snapshots[slot] = reader
        }
        let bookmark = encoder.bookmark(
            reader.keyspace.revision, at: wall, filter.format, endsSnapshot: true)
        guard checkCapacity(slot, bookmark.count) else { return .full }
        send(bookmark, to: slot, at: now, into: &effects)
        snapshots[slot] = nil
        unsyncedCount -= 1
        watchers[Int(slot)].lastBookmark = now
        join(slot)
        return .finished
    }

    // MARK: Changes

    private mutating func readChanges(
        _ slot: UInt32, _ keyspace: Keyspace, _ slice: inout Budget, at now: Instant,
        into effects: inout [WatchEffect]
    ) -> SliceEnd {
        let from = watchers[Int(slot)].next
        guard case .success(let indices) = keyspace.changeIndices(from: from) else {
            counters.compacted += 1
            effects.append(
                .compacted(
                    watchers[Int(slot)].token, filter(of: slot).format, compact: keyspace.compactRevision,
                    current: keyspace.revision))
            remove(slot: slot)
            return .finished
        }
        if indices.count > limits.sliceChanges, from <= frontier { skipIfUnchanged(slot, keyspace, &slice) }
        var changeIndex = indices.lowerBound
        while changeIndex < indices.upperBound {
            if watchers[Int(slot)].next == frontier.next, !watchers[Int(slot)].isMidRevision { break }
            if slice.isSpent { return .more }
            let end = keyspace.endOfRevision(at: changeIndex)
            guard let chunk = nextChunk(slot, changeIndex..<end, keyspace, &slice) else {
                finishRevision(slot, keyspace.changeRevision(at: changeIndex))
                changeIndex = end
                continue
            }
            guard checkCapacity(slot, chunk.bytes.count) else { return .full }
            if !chunk.bytes.isEmpty {
                send(chunk.bytes, to: slot, at: now, into: &effects)
                counters.chunks += 1
            }
            guard chunk.isLast else {
                watchers[Int(slot)].isMidRevision = watchers[Int(slot)].isMidRevision || !chunk.bytes.isEmpty
                watchers[Int(slot)].done = chunk.end - changeIndex
                continue
            }
            finishRevision(slot, keyspace.changeRevision(at: changeIndex))
            guard countSent(revisions: 1, to: slot, into: &effects) else { return .finished }
            changeIndex = end
        }
        // A store's first revision has no change. Without this the stream would be queued again forever.
        if watchers[Int(slot)].next <= frontier { finishRevision(slot, frontier) }
        unsyncedCount -= 1
        join(slot)
        return .finished
    }

    /// Advances a stream to the frontier if none of its keys has changed.
    private mutating func skipIfUnchanged(_ slot: UInt32, _ keyspace: Keyspace, _ slice: inout Budget) {
        let ranges: [KeyRange] = filter(of: slot).parts.map(\.range)
        guard keyspace.isKnownUnchanged(ranges, from: watchers[Int(slot)].next) else { return }
        slice.changes -= ranges.count * Keyspace.unchangedCheckCost
        finishRevision(slot, frontier)
    }

    private mutating func finishRevision(_ slot: UInt32, _ revision: Revision) {
        watchers[Int(slot)].next = revision.next
        watchers[Int(slot)].done = 0
        watchers[Int(slot)].isMidRevision = false
    }

    /// A part of one revision, encoded for one stream.
    private struct Chunk {
        /// The encoded changes. Empty if none of the examined changes matches the stream.
        var bytes: [UInt8]
        /// The index after the last change that was examined.
        var end: Int
        /// Whether this is the last chunk of the revision.
        var isLast: Bool
    }

    /// Returns the next chunk of a revision for a stream, or nil if there is nothing more to send.
    private mutating func nextChunk(
        _ slot: UInt32, _ indices: Range<Int>, _ keyspace: Keyspace, _ slice: inout Budget
    ) -> Chunk? {
        let watcher = watchers[Int(slot)]
        let group = groups[Int(watcher.group)]
        let revision = keyspace.changeRevision(at: indices.lowerBound)
        let name = ChunkCache.Key(group: group.serial, revision: revision)
        if watcher.done == 0, let bytes = chunkCache[name] {
            slice.changes -= 1
            slice.bytes -= bytes.count
            return bytes.isEmpty ? nil : Chunk(bytes: bytes, end: indices.upperBound, isLast: true)
        }
        var selection = Selection()
        let end = select(
            indices.lowerBound + watcher.done..<indices.upperBound, group.filter, keyspace, &selection)
        slice.changes -= end - indices.lowerBound - watcher.done
        let isLast = end == indices.upperBound
        selection.more = !isLast
        if isPlanted(.watchSplitsRevision) { selection.more = false }
        var bytes: [UInt8] = []
        if !selection.hits.isEmpty {
            bytes = write(selection, revision, group.filter, keyspace)
        } else if isLast {
            bytes = watcher.isMidRevision ? encoder.end(of: revision, for: group.filter) : []
        }
        slice.bytes -= bytes.count
        if watcher.done == 0, isLast, group.count > 1 {
            chunkCache.insert(bytes, name, limit: limits.chunkCache)
        }
        if isLast, bytes.isEmpty { return nil }
        return Chunk(bytes: bytes, end: end, isLast: isLast)
    }

    /// Adds the matching changes of one revision to `selection`, until they fill one output line or the scan
    /// limit is reached. Returns the index at which the scan stopped.
    private func select(
        _ indices: Range<Int>, _ filter: WatchFilter, _ keyspace: Keyspace, _ selection: inout Selection
    ) -> Int {
        var cost = 0
        var end = indices.upperBound
        for changeIndex in indices {
            guard changeIndex - indices.lowerBound < limits.sharedChanges else {
                end = changeIndex
                break
            }
            let change = keyspace.change(at: changeIndex)
            let key = change.key
            var hits: [Selection.Hit] = []
            for (number, part) in filter.parts.enumerated()
            where part.matches(change) && part.range.contains(key) {
                hits.append(.init(part: number, changeIndex: changeIndex))
            }
            let added = hits.reduce(0) { $0 + keyspace.cost(of: $1, for: filter) }
            guard hits.isEmpty || cost == 0 || cost + added <= limits.line else {
                end = changeIndex
                break
            }
            cost += added
            selection.hits += hits
        }
        if filter.parts.count > 1 {
            selection.hits.sort { ($0.part, $0.changeIndex) < ($1.part, $1.changeIndex) }
        }
        return end
    }
}
