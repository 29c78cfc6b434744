import Primitives

// The log of changes in revision order, appended at one end and compacted at the other. It is the only store
// of old versions: each event holds the version that it superseded and links to the event that wrote it. A
// write therefore needs no second map, and compaction needs no search.

/// One change of one key. Within a revision, changes are in the order of the keys.
@safe struct Event {
    let revision: Revision
    var time: WallTime
    /// The written version or the tombstone. It is unretained, because reference counting on every write and
    /// compaction step would be expensive. The map of current versions, the map of tombstones or a later
    /// event keeps it alive, and compaction removes this event before releasing any of those.
    let record: Unmanaged<Record>
    /// The key's previous version or tombstone, or nil if none is known. The log owns this reference.
    let superseded: Unmanaged<Record>?
    /// The distance to the key's previous event, or 0 if it was already compacted. A log that overflows 32
    /// bits would need 200 GB.
    let previous: UInt32
    /// The distance of the skip link to an older event of the key, or 0 if there is none. See
    /// `EventLog.link`.
    let jump: UInt32
    /// The skip link spans 2^n - 1 events of the key.
    let jumpOrder: UInt8
    /// Whether the key was deleted.
    let isDelete: Bool
}

/// A chunk of a few hundred consecutive events. After the keyspace is copied, the next command copies only
/// one chunk and the list of chunks.
///
/// Like a tree node, it is copy-on-write: a log mutates it only if it is uniquely referenced.
private final class EventPiece: ManagedBuffer<EventPiece.Header, Event> {
    struct Header {
        var count = 0
        /// The number of leading events whose superseded records have been released.
        var forgotten = 0
    }

    static let capacity = 256

    static func make() -> EventPiece {
        let buffer = EventPiece.create(minimumCapacity: capacity) { _ in Header() }
        return unsafe unsafeDowncast(buffer, to: EventPiece.self)
    }

    deinit { unsafe forget(upTo: counts.pointee.count) }

    func copy() -> EventPiece {
        let copy = EventPiece.make()
        let (forgotten, count) = unsafe (counts.pointee.forgotten, counts.pointee.count)
        unsafe copy.events.initialize(from: events, count: count)
        unsafe copy.counts.pointee = unsafe counts.pointee
        for place in forgotten..<count {
            if let superseded = unsafe events[place].superseded {
                unsafe Prefetch.request(superseded.toOpaque())
            }
        }
        for place in forgotten..<count { _ = unsafe events[place].superseded?.retain() }
        return copy
    }

    /// Releases the records that the events before `end` superseded.
    func forget(upTo end: Int) {
        for place in unsafe counts.pointee.forgotten..<end { unsafe events[place].superseded?.release() }
        unsafe counts.pointee.forgotten = end
    }

    /// A pointer to `header`, which avoids the exclusivity checks of a class property.
    var counts: UnsafeMutablePointer<Header> { unsafe withUnsafeMutablePointerToHeader { unsafe $0 } }

    var events: UnsafeMutablePointer<Event> {
        unsafe withUnsafeMutablePointerToElements { unsafe $0 }
    }
}

/// The changes that have not been compacted.
struct EventLog: Sendable {
    /// A chunk is mutated only if it is uniquely referenced.
    nonisolated(unsafe) private var pieces: [EventPiece] = []
    /// The number of events removed from the first chunk.
    private var gone = 0
    private(set) var count = 0

    /// The oldest event.
    var first: Event? { count > 0 ? self[0] : nil }

    /// The event at an index, counted from the oldest. It must not outlive the log.
    subscript(place: Int) -> Event {
        let place = place &+ gone
        return unsafe pieces[place / EventPiece.capacity].events[place % EventPiece.capacity]
    }

    /// Appends an event. Takes ownership of the reference to `superseded`. `guess` is the likely index of the
    /// event that wrote that version.
    mutating func append(
        revision: Revision, time: WallTime, record: Unmanaged<Record>, superseded: Unmanaged<Record>?,
        isDelete: Bool, guess: Int? = nil
    ) {
        let (previous, jump, order) = unsafe link(to: superseded, guess)
        let used = (gone + count) % EventPiece.capacity
        if used == 0 { unsafe pieces.append(.make()) }
        let last = unsafe pieces.count - 1
        if unsafe !isKnownUniquelyReferenced(&pieces[last]) {
            unsafe pieces[last] = unsafe pieces[last].copy()
        }
        let event = unsafe Event(
            revision: revision, time: time, record: record, superseded: superseded, previous: previous,
            jump: jump, jumpOrder: order, isDelete: isDelete)
        unsafe (pieces[last].events + used).initialize(to: event)
        unsafe pieces[last].counts.pointee.count = used + 1
        count += 1
    }

    /// Computes the links from a new event to earlier events of the same key.
    ///
    /// Besides the link to the previous event, it gets a skip link, so that thousands of versions can be
    /// traversed in a few dozen steps (Myers, "An applicative random-access stack", 1983). If the two
    /// preceding skip links have equal length, the new one spans both plus one step.
    private func link(
        to superseded: Unmanaged<Record>?, _ guess: Int?
    ) -> (previous: UInt32, jump: UInt32, order: UInt8) {
        guard let superseded = unsafe superseded,
            let place = unsafe isChange(guess, of: superseded)
                ? guess : superseded._withUnsafeGuaranteedRef({ self.place(of: $0) })
        else { return (0, 0, 0) }
        let previous = UInt32(count - place)
        guard let (middle, near) = jump(from: place), let (end, far) = jump(from: middle), near == far else {
            return (previous, previous, 1)
        }
        return (previous, UInt32(count - end), self[place].jumpOrder + 1)
    }

    /// Returns whether the event at `index` wrote this record, which must be alive.
    private func isChange(_ place: Int?, of record: Unmanaged<Record>) -> Bool {
        guard let place, place < count else { return false }
        return unsafe self[place].record.toOpaque() == record.toOpaque()
    }

    /// The index of the previous event for the last event's key, or nil if it was compacted.
    var placeBeforeLast: Int? { count > 0 ? previous(of: count - 1) : nil }

    /// Removes the oldest event, which must exist.
    mutating func removeFirst() {
        count -= 1
        gone += 1
        if gone == EventPiece.capacity || count == 0 {
            unsafe pieces.removeFirst()
            gone = 0
        } else if unsafe isKnownUniquelyReferenced(&pieces[0]) {
            unsafe pieces[0].forget(upTo: gone)
            // Records that will be released soon are probably not cached. Prefetch each one in full, because
            // its memory is reused for the next record and that write would stall.
            let coming = unsafe min(gone + Prefetch.distance, pieces[0].counts.pointee.count - 1)
            if let superseded = unsafe pieces[0].events[coming].superseded {
                unsafe Prefetch.request(superseded.toOpaque(), lines: Prefetch.mostLines)
            }
        }
    }

    /// Corrects event times later than `time`, which came from a clock that was `error` milliseconds ahead.
    /// The times remain sorted.
    mutating func turnBack(to time: WallTime, by error: Int64) {
        let start = firstPlace(after: time)
        let least = start > 0 ? self[start - 1].time : WallTime(milliseconds: 0)
        for place in start..<count {
            let place = place + gone
            let piece = place / EventPiece.capacity
            if unsafe !isKnownUniquelyReferenced(&pieces[piece]) {
                unsafe pieces[piece] = unsafe pieces[piece].copy()
            }
            let event = unsafe pieces[piece].events + place % EventPiece.capacity
            unsafe event.pointee.time = unsafe max(least, event.pointee.time.turnedBack(to: time, by: error))
        }
    }

    // MARK: Searching

    /// Returns the index of the first event with a revision above `revision`.
    func firstPlace(after revision: Revision) -> Int {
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

    /// Returns the index of the event that wrote a record, or nil if it was compacted.
    func place(of record: Record) -> Int? {
        let revision = record.modRevision
        guard count > 0, revision >= self[0].revision else { return nil }
        var low = firstPlace(after: revision.previous)
        guard low < count, self[low].revision == revision else { return nil }
        let wanted = unsafe Unmanaged.passUnretained(record).toOpaque()
        if unsafe self[low].record.toOpaque() == wanted { return low }
        var high = firstPlace(after: revision)
        while low < high {
            let middle = (low + high) / 2
            let order = unsafe self[middle].record._withUnsafeGuaranteedRef {
                unsafe Place.compare($0.key, record.key)
            }
            if order == 0 { return middle }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }
}
