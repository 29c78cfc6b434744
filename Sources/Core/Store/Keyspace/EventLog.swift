import Primitives

// The revision history: a log of key changes (events) that grows at one end and is compacted at the other.
// Old versions of keys are stored only here. Each event holds the version that it superseded, and links to
// the event that wrote that version. A write therefore updates no separate version index, and compaction
// needs no search.

/// One change of one key. Within a revision, changes are in the order of the keys.
@safe struct Event {
    let revision: Revision
    var time: WallTime
    /// The version or tombstone that this change wrote. It is unretained, to avoid reference counting on
    /// every write. It is kept alive by the map of current versions, the map of tombstones or a later event,
    /// and compaction removes this event before that owner releases it.
    let record: Unmanaged<Record>
    /// The key's previous version or tombstone, or nil if none is known. The log owns this reference.
    let superseded: Unmanaged<Record>?
    /// How many log positions back the key's previous event is, or 0 if that event was already compacted. 32
    /// bits are enough, because a log with more events would need over 200 GB of memory.
    let previous: UInt32
    /// A skip link: how many log positions back a much older event of the same key is, or 0 if there is none.
    /// See `EventLog.link`.
    let jump: UInt32
    /// The exponent n such that the skip link (`jump`) spans 2^n - 1 events of this key.
    let jumpOrder: UInt8
    /// Whether the key was deleted.
    let isDelete: Bool
}

/// The revision history: the key changes that have not been compacted, oldest first.
struct EventLog: Sendable {
    /// How many events of a revision are scanned before they are searched by key.
    private static let maxScannedEvents = 128

    /// `nonisolated(unsafe)` is safe because chunks are copy-on-write: a chunk is mutated only if it is
    /// uniquely referenced.
    nonisolated(unsafe) private var chunks: [EventChunk] = []
    /// The revision of each chunk's first event. Searching here avoids a CPU cache miss at every step.
    private var chunkRevisions: [Revision] = []
    /// The number of events removed from the first chunk.
    private var removedCount = 0
    private var packedChunks: Int = 0
    private(set) var count = 0

    /// The approximate memory of the events, without their records.
    var byteCount: Int {
        let packed: Int = min(count, packedChunks * EventChunk.capacity)
        return packed * EventChunk.packedEventBytes + (count - packed) * MemoryLayout<Event>.stride
    }

    /// The oldest event.
    var first: Event? { count > 0 ? self[0] : nil }

    /// The position of the next event within its chunk.
    var nextSlot: UInt8 { UInt8((removedCount + count) % EventChunk.capacity) }

    /// The event at an index, counted from the oldest. It must not outlive the log.
    subscript(index: Int) -> Event {
        let index = index &+ removedCount
        return unsafe chunks[index / EventChunk.capacity][index % EventChunk.capacity]
    }

    /// Appends an event and takes ownership of the reference to `superseded`, the key's previous version.
    /// `guess` is the likely index of the event that wrote `superseded`.
    mutating func append(
        revision: Revision, time: WallTime, record: Unmanaged<Record>, superseded: Unmanaged<Record>?,
        isDelete: Bool, guess: Int? = nil
    ) {
        let (previous, jump, order) = unsafe link(to: superseded, guess)
        let used = (removedCount + count) % EventChunk.capacity
        if used == 0 {
            unsafe chunks.append(.make())
            chunkRevisions.append(revision)
        }
        let last = unsafe chunks.count - 1
        if unsafe !isKnownUniquelyReferenced(&chunks[last]) {
            unsafe chunks[last] = unsafe chunks[last].copy()
        }
        let event = unsafe Event(
            revision: revision, time: time, record: record, superseded: superseded, previous: previous,
            jump: jump, jumpOrder: order, isDelete: isDelete)
        unsafe chunks[last].append(event)
        if used + 1 == EventChunk.capacity, let packed = unsafe chunks[last].packed() {
            unsafe chunks[last] = packed
            packedChunks += 1
        }
        count += 1
    }

    /// Computes the links from a new event to earlier events of the same key.
    ///
    /// The event links to the key's previous event. It also gets a skip link, so that thousands of versions
    /// can be traversed in a few dozen steps (Myers, "An applicative random-access stack", 1983). If the two
    /// preceding skip links have equal length, the new one spans both plus one step.
    private func link(
        to superseded: Unmanaged<Record>?, _ guess: Int?
    ) -> (previous: UInt32, jump: UInt32, order: UInt8) {
        guard let superseded = unsafe superseded,
            let index = unsafe isChange(guess, of: superseded)
                ? guess : superseded._withUnsafeGuaranteedRef({ self.index(of: $0) })
        else { return (0, 0, 0) }
        let previous = UInt32(count - index)
        guard let (middle, near) = jump(from: index), let (end, far) = jump(from: middle), near == far else {
            return (previous, previous, 1)
        }
        return (previous, UInt32(count - end), self[index].jumpOrder + 1)
    }

    /// Returns whether the event at `index` wrote `record`. The record must not have been freed.
    private func isChange(_ index: Int?, of record: Unmanaged<Record>) -> Bool {
        guard let index, index < count else { return false }
        return unsafe self[index].record.toOpaque() == record.toOpaque()
    }

    /// The index of the previous event that changed the same key as the newest event, or nil if it was
    /// compacted.
    var previousIndexOfLast: Int? { count > 0 ? previous(of: count - 1) : nil }

    /// Removes the oldest event, which must exist.
    mutating func removeFirst() {
        count -= 1
        removedCount += 1
        if removedCount == EventChunk.capacity || count == 0 {
            if unsafe chunks.removeFirst().isPacked { packedChunks -= 1 }
            chunkRevisions.removeFirst()
            removedCount = 0
        } else if unsafe isKnownUniquelyReferenced(&chunks[0]) {
            unsafe chunks[0].releaseSuperseded(upTo: removedCount)
        }
    }

    /// Corrects the event timestamps later than `time`, which came from a clock that was `error` milliseconds
    /// ahead. The timestamps remain sorted.
    mutating func rewind(to time: WallTime, by error: Int64) {
        let start = firstIndex(after: time)
        let minimum = start > 0 ? self[start - 1].time : WallTime(milliseconds: 0)
        for index in start..<count {
            let index = index + removedCount
            let chunk = index / EventChunk.capacity
            if unsafe chunks[chunk].isPacked {
                unsafe chunks[chunk] = unsafe chunks[chunk].copy()
                packedChunks -= 1
            } else if unsafe !isKnownUniquelyReferenced(&chunks[chunk]) {
                unsafe chunks[chunk] = unsafe chunks[chunk].copy()
            }
            let slot = index % EventChunk.capacity
            let corrected = unsafe chunks[chunk][slot].time.rewound(to: time, by: error)
            unsafe chunks[chunk].setTime(max(minimum, corrected), at: slot)
        }
    }

    // MARK: Searching

    /// Returns the index of the first event with a revision above `revision`.
    func firstIndex(after revision: Revision) -> Int {
        guard count > 0, self[count - 1].revision > revision else { return count }
        var (low, high) = (0, count - 1)
        // Usually each revision has one event, which makes this guess exact.
        let guess = count - Int(min(self[count - 1].revision - revision, UInt64(count)))
        if self[guess].revision <= revision {
            low = guess + 1
        } else {
            high = guess
            if guess == 0 { return 0 }
            if self[guess - 1].revision <= revision { return guess }
        }
        while low < high {
            let middle = (low + high) / 2
            if self[middle].revision <= revision { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Looks for a record's event at its ``Record/eventSlot`` in the last two chunks that can contain it.
    private func hintedIndex(of record: Record) -> Int? {
        let revision = record.modRevision
        var (low, high) = (0, chunkRevisions.count)
        while low < high {
            let middle = (low + high) / 2
            if chunkRevisions[middle] <= revision { low = middle + 1 } else { high = middle }
        }
        for distance in 1...2 {
            let index = (low - distance) * EventChunk.capacity + Int(record.eventSlot) - removedCount
            if index >= 0, unsafe isChange(index, of: .passUnretained(record)) { return index }
        }
        return nil
    }

    /// Returns the index of the event that wrote a record, or nil if it was compacted.
    func index(of record: Record) -> Int? {
        let revision = record.modRevision
        guard count > 0, revision >= self[0].revision else { return nil }
        if let index = hintedIndex(of: record) { return index }
        var low = firstIndex(after: revision.previous)
        guard low < count, self[low].revision == revision else { return nil }
        let target = unsafe Unmanaged.passUnretained(record).toOpaque()
        // The events of a revision are adjacent. Comparing their addresses avoids loading each one's key.
        for index in low..<min(count, low + Self.maxScannedEvents) {
            let event = self[index]
            guard event.revision == revision else { return nil }
            if unsafe event.record.toOpaque() == target { return index }
        }
        var high = firstIndex(after: revision)
        while low < high {
            let middle = (low + high) / 2
            let order = unsafe self[middle].record._withUnsafeGuaranteedRef {
                unsafe SearchKey.compare($0.key, record.key)
            }
            if order == 0 { return middle }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }
}
